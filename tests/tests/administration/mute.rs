//! A connection to the store stays open but silent, as when a firewall drops it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use latchkey_harness::postgres::PostgresServer;
use latchkey_harness::redis::RedisServer;
use latchkey_tests::wait::until;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::site::{CONTINUES, on};

/// A proxy that lets connections go mute.
#[derive(Default)]
struct Firewall {
    /// How many answers the next connection gets. With 0, all.
    answers: AtomicUsize,
    /// Connections of earlier generations get none.
    generation: AtomicUsize,
}

impl Firewall {
    async fn before(store: u16) -> (Arc<Self>, u16) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (this, port) = (Arc::new(Self::default()), listener.local_addr().unwrap().port());
        let firewall = Arc::clone(&this);
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                tokio::spawn(Arc::clone(&firewall).pass(near, store));
            }
        });
        (this, port)
    }

    async fn pass(self: Arc<Self>, mut near: TcpStream, store: u16) -> std::io::Result<()> {
        let (most, generation) = (self.answers.swap(0, SeqCst), self.generation.load(SeqCst));
        let mut far = TcpStream::connect(("127.0.0.1", store)).await?;
        let ((mut asks, mut hears), (mut answers, mut is_asked)) = (near.split(), far.split());
        let back = async {
            let (mut piece, mut count) = (vec![0; 1 << 16], 0);
            while let length @ 1.. = answers.read(&mut piece).await? {
                count += 1;
                if (most == 0 || count <= most) && generation == self.generation.load(SeqCst) {
                    hears.write_all(&piece[..length]).await?;
                }
            }
            Ok(())
        };
        tokio::select! {
            ended = back => ended,
            ended = tokio::io::copy(&mut asks, &mut is_asked) => ended.map(drop),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_to_redis_is_replaced_after_any_answer_and_during_the_start() {
    let redis = RedisServer::start(&[]).await;
    let (firewall, port) = Firewall::before(redis.port).await;
    on(&format!("redis://127.0.0.1:{port}"), async |site| {
        let paid = site.pay(CONTINUES, "order", 1).await?;
        for answers in 1..4 {
            firewall.answers.store(answers, SeqCst);
            redis.tell("CLIENT KILL TYPE normal").await;
            until("it connects", async || Ok((firewall.answers.load(SeqCst) == 0).then_some(())))
                .await?;
            site.keeps(&paid).await?;
        }
        for answers in 3..10 {
            site.stage.server.kill();
            firewall.answers.store(answers, SeqCst);
            site.stage.server.start_again().await?;
        }
        site.paid_once(0).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_to_postgres_are_replaced() {
    let postgres = PostgresServer::start();
    let (firewall, port) = Firewall::before(postgres.port).await;
    let url =
        format!("postgres://postgres@127.0.0.1:{port}/postgres?sslmode=disable&connections=1");
    on(&url, async |site| {
        let paid = site.pay(CONTINUES, "order", 5).await?;
        firewall.generation.fetch_add(1, SeqCst);
        site.keeps(&paid).await?;
        site.paid_once(0).await
    })
    .await;
}
