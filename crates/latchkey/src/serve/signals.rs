//! The signals that the server handles.

use tokio::signal::unix::{Signal, SignalKind, signal};

use super::background::files;

/// SIGTERM and SIGINT (Ctrl-C) stop the server. SIGHUP and SIGUSR1, which logrotate sends, do not.
pub(super) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
}

impl Signals {
    pub(super) fn new() -> std::io::Result<Self> {
        let terminate = signal(SignalKind::terminate())?;
        let interrupt = signal(SignalKind::interrupt())?;
        let hangup = signal(SignalKind::hangup())?;
        // Tokio keeps the handler after the drop, so the signal no longer ends the process.
        drop(signal(SignalKind::user_defined1())?);
        Ok(Self { terminate, interrupt, hangup })
    }

    /// Waits for a signal that stops the server.
    pub(super) async fn next(&mut self) {
        loop {
            tokio::select! {
                _ = self.terminate.recv() => return,
                _ = self.interrupt.recv() => return,
                _ = self.hangup.recv() => files::reload(),
            }
        }
    }
}
