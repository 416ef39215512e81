//! Free ports that no other test gets, even while the program behind one is down.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::ops::Range;

use anyhow::Context as _;
use parking_lot::Mutex;
use tokio::net::TcpSocket;

/// Below the ports of outgoing connections, which start at 32768, even with [`CLUSTER_BUS`] added.
const RANGE: Range<u16> = 12_000..22_000;

/// A node of a Redis cluster also listens this far above its port.
const CLUSTER_BUS: u16 = 10_000;

const BLOCK_SIZE: u16 = 50;

/// Ports that belong to one process until it ends.
struct Block {
    unused: Range<u16>,
    /// Only one process can bind the block's first port for UDP, and TCP stays free.
    _lock: UdpSocket,
}

/// A loopback address that nothing listens on.
///
/// # Errors
/// If all ports are in use.
pub fn free() -> anyhow::Result<SocketAddr> {
    static BLOCKS: Mutex<Vec<Block>> = Mutex::new(Vec::new());
    let mut blocks = BLOCKS.lock();
    loop {
        if let Some(port) = blocks.last_mut().and_then(Block::take) {
            return Ok(loopback(port));
        }
        let mut starts: Vec<_> = RANGE.step_by(BLOCK_SIZE.into()).collect();
        fastrand::shuffle(&mut starts);
        let block = starts.into_iter().find_map(Block::reserve);
        blocks.push(block.with_context(|| format!("no free port in {RANGE:?}"))?);
    }
}

impl Block {
    fn reserve(start: u16) -> Option<Self> {
        let lock = UdpSocket::bind(loopback(start)).ok()?;
        Some(Self { unused: start..start + BLOCK_SIZE, _lock: lock })
    }

    fn take(&mut self) -> Option<u16> {
        self.unused.find(|port| probe(*port).is_ok() && probe(port + CLUSTER_BUS).is_ok())
    }
}

/// Binds without listening. A child that another thread is starting could keep a listener open.
fn probe(port: u16) -> std::io::Result<()> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(loopback(port))
}

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

#[cfg(test)]
mod tests {
    use super::{BLOCK_SIZE, Block, free, loopback};

    #[test]
    fn a_block_has_one_owner_and_skips_ports_in_use() {
        let port = free().unwrap().port();
        assert!(Block::reserve(port - port % BLOCK_SIZE).is_none());
        let _in_use = std::net::TcpListener::bind(loopback(port + 1));
        for _ in 0..2 * BLOCK_SIZE {
            assert!(![port, port + 1].contains(&free().unwrap().port()));
        }
    }
}
