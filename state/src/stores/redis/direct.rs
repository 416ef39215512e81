//! A connection for one command at a time, without a task of its own.
//!
//! A caller that finds the connection free saves two changes of task and the library's general parser.

use std::sync::Mutex;

use futures_util::FutureExt as _;
use redis::{Cmd, RedisResult, Value};
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader,
};

/// TCP, TLS or a Unix socket.
pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

type Wire = BufReader<Box<dyn Stream>>;

/// A caller that gives up closes the connection, so that the late reply cannot answer another command. The next
/// renewal opens a new connection.
#[derive(Default)]
pub(super) struct Direct(Mutex<Option<Wire>>);

/// The next part of a reply from Redis.
enum Part {
    /// A whole value, such as a number, a text or an error.
    Value(Value),
    /// The start of an array. The next `length` parts are its values.
    Array { length: u32 },
}

impl Direct {
    pub(super) fn new(stream: Box<dyn Stream>) -> Self {
        Self(Mutex::new(Some(BufReader::new(stream))))
    }

    /// Sends a command whose reply has no array inside an array. `None` if it was not sent.
    pub(super) async fn send(&self, command: &Cmd) -> Option<RedisResult<Value>> {
        let mut wire = self.0.lock().ok()?.take()?;
        // No task reads while it is idle, so Redis may have closed it unnoticed.
        if wire.fill_buf().now_or_never().is_some() {
            return None;
        }
        let reply = exchange(&mut wire, command.get_packed_command()).await;
        if let (Ok(_), Ok(mut free)) = (&reply, self.0.lock()) {
            *free = Some(wire);
        }
        Some(reply)
    }
}

async fn exchange(wire: &mut Wire, command: Vec<u8>) -> RedisResult<Value> {
    wire.write_all(&command).await?;
    wire.flush().await?;
    let mut line = command;
    let length = match next(wire, &mut line).await? {
        Part::Value(value) => return Ok(value),
        Part::Array { length } => length,
    };
    let mut values = Vec::new();
    for _ in 0..length {
        let Part::Value(value) = next(wire, &mut line).await? else { return Err(invalid()) };
        values.push(value);
    }
    Ok(Value::Array(values))
}

/// Reads the protocol RESP2.
async fn next(wire: &mut Wire, line: &mut Vec<u8>) -> RedisResult<Part> {
    line.clear();
    wire.read_until(b'\n', line).await?;
    let [kind, text @ .., b'\r', b'\n'] = &line[..] else { return Err(invalid()) };
    let number = std::str::from_utf8(text).ok().and_then(|it| it.parse::<u32>().ok());
    Ok(match (kind, number) {
        (b'*', Some(length)) => Part::Array { length },
        (b'$', None) if text == b"-1" => Part::Value(Value::Nil),
        (b':', Some(number)) => Part::Value(Value::Int(number.into())),
        (b'$', Some(length)) => {
            let mut bytes = vec![0; length as usize];
            wire.read_exact(&mut bytes).await?;
            wire.read_u16().await?;
            Part::Value(Value::BulkString(bytes))
        }
        _ => Part::Value(redis::parse_redis_value(line)?),
    })
}

fn invalid() -> redis::RedisError {
    std::io::Error::other("the reply broke off, or is not one of Redis").into()
}

#[cfg(test)]
mod tests {
    use tokio::io::duplex;

    use super::*;

    #[tokio::test]
    async fn a_late_reply_does_not_answer_the_next_command() {
        let (stream, _redis) = duplex(1024);
        let direct = Direct::new(Box::new(stream));
        assert!(direct.send(&redis::cmd("TIME")).now_or_never().is_none());
        assert!(matches!(direct.send(&redis::cmd("TIME")).now_or_never(), Some(None)));
    }

    #[tokio::test]
    async fn nothing_is_sent_after_redis_has_closed_the_connection() {
        let direct = Direct::new(Box::new(duplex(1024).0));
        assert!(direct.send(&redis::cmd("TIME")).await.is_none());
    }
}
