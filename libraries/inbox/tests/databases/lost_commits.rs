//! The connection to Postgres breaks during a commit.

use latchkey_inbox::{Attempt, BoxError, Error, Inbox};
use sqlx::PgPool;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::{SERVER, create_database};

/// Where the first commit is lost.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Lost {
    Request,
    Answer,
}

/// A proxy in front of Postgres that breaks one connection at its first commit. Returns its port.
async fn break_first_commit(lost: Lost) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        let (mut client, _) = listener.accept().await.unwrap();
        let mut postgres = TcpStream::connect(("127.0.0.1", SERVER.port)).await.unwrap();
        pass_until_commit(&mut client, &mut postgres, lost).await.unwrap();
        drop((client, postgres));
        loop {
            let (mut client, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let mut postgres = TcpStream::connect(("127.0.0.1", SERVER.port)).await?;
                tokio::io::copy_bidirectional(&mut client, &mut postgres).await
            });
        }
    });
    port
}

async fn pass_until_commit(
    client: &mut TcpStream,
    postgres: &mut TcpStream,
    lost: Lost,
) -> std::io::Result<()> {
    let (mut request, mut answer) = ([0; 8192], [0; 8192]);
    loop {
        tokio::select! {
            length = client.read(&mut request) => {
                let request = &request[..length?];
                let commits = request.windows(6).any(|word| word == b"COMMIT");
                if commits && lost == Lost::Request {
                    return Ok(());
                }
                postgres.write_all(request).await?;
                if commits {
                    // Postgres has committed before it answers.
                    return postgres.read(&mut answer).await.map(drop);
                }
            }
            length = postgres.read(&mut answer) => client.write_all(&answer[..length?]).await?,
        }
    }
}

async fn pay_once(lost: Lost) -> (Result<i64, Error>, Result<i64, Error>) {
    let direct = create_database("read committed").await;
    let port = break_first_commit(lost).await;
    let url = direct.replace(&format!(":{}/", SERVER.port), &format!(":{port}/"));
    let inbox = Inbox::new(PgPool::connect(&url).await.unwrap());
    let pay = async |tx: &mut sqlx::PgConnection| -> Result<i64, BoxError> {
        sqlx::query("INSERT INTO payments VALUES ('rent', 100)").execute(&mut *tx).await?;
        Ok(sqlx::query_scalar("SELECT count(*) FROM payments").fetch_one(tx).await?)
    };
    let attempt = |number: u32| Attempt { key: "key".to_owned(), number, fence: number.into() };
    let first = inbox.once(&attempt(1), pay).await;
    (first, inbox.once(&attempt(2), pay).await)
}

#[tokio::test]
async fn a_commit_whose_answer_is_lost_returns_its_result() {
    let (first, retry) = pay_once(Lost::Answer).await;
    assert_eq!((first.unwrap(), retry.unwrap()), (1, 1));
}

#[tokio::test]
async fn a_commit_that_is_lost_was_rolled_back_and_a_retry_pays() {
    let (first, retry) = pay_once(Lost::Request).await;
    assert!(matches!(first, Err(Error::RolledBack(_))), "{first:?}");
    assert_eq!(retry.unwrap(), 1);
}

#[tokio::test]
async fn an_effect_that_ignores_a_database_error_has_no_result() {
    let inbox =
        Inbox::new(PgPool::connect(&create_database("read committed").await).await.unwrap());
    let ignored = inbox
        .once(&Attempt::event("1"), async |tx| {
            // Postgres rolls back everything, although the effect continues.
            let _ = sqlx::query("INSERT INTO missing VALUES (1)").execute(tx).await;
            Ok(())
        })
        .await;
    assert!(matches!(ignored, Err(Error::RolledBack(_))), "{ignored:?}");
}
