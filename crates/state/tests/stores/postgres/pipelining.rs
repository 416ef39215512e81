//! Pipelining: requests that share a round trip.

use latchkey_state::{Addition, Collection, Kept, Store as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::support::postgres::{SHARED, connect, new_schema};
use crate::support::{EVER, name, put, value};

#[tokio::test]
async fn inserts_that_depend_on_a_compare_and_swap_are_sent_without_waiting_for_its_answer() {
    // A proxy that delays Postgres' answer to the compare-and-swap until the client sends the dependent inserts.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay_until_additions(client));
        }
    });
    let url = SHARED
        .url("postgres", &new_schema())
        .replace(&format!(":{}/", SHARED.port), &format!(":{port}/"));
    let store = connect(&url).await.unwrap();
    let (collection, writes) = (Collection::Labels, vec![put(1, None, &value("1"), Kept::Listed)]);
    let addition = Addition { write: 0, collection, name: name(2), value: value("2"), end: EVER };
    assert_eq!(store.swap_and_add(Collection::Records, writes, &[addition]).await.added, [true]);
}

async fn relay_until_additions(mut client: TcpStream) -> std::io::Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", SHARED.port)).await?;
    let (mut sent, mut answer) = (Vec::new(), Vec::new());
    loop {
        let text = String::from_utf8_lossy(&sent);
        let holds = text.contains("CALL test_") && !text.contains("RETURNING version");
        let before = sent.len();
        let read = tokio::select! {
            read = client.read_buf(&mut sent) => read?,
            read = server.read_buf(&mut answer), if !holds => read?,
        };
        if read == 0 {
            return Ok(());
        }
        server.write_all(&sent[before..]).await?;
        client.write_all(&std::mem::take(&mut answer)).await?;
    }
}
