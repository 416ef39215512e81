//! CPU time of processes, from Linux.

use std::time::Duration;

use rustix::param::clock_ticks_per_second;

/// What each process has used so far, if the system reports it.
pub(super) struct CpuTime(Vec<(&'static str, Duration)>);

// === impl CpuTime ===

impl CpuTime {
    pub(super) fn of(processes: &[(&'static str, u32)]) -> Self {
        Self(processes.iter().filter_map(|(name, pid)| Some((*name, used(*pid)?))).collect())
    }

    /// What was used since then.
    pub(super) fn since(&self, before: &Self) -> Vec<(&'static str, Duration)> {
        let pairs = self.0.iter().zip(&before.0);
        pairs.map(|((name, now), (_, before))| (*name, now.saturating_sub(*before))).collect()
    }
}

/// User and system time of a process and its children: Postgres has one for each connection.
fn used(pid: u32) -> Option<Duration> {
    let processes = std::fs::read_dir("/proc").ok()?.flatten();
    let pids = processes.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let of_it = |it: u32| {
        let (parent, ticks) = stat(it)?;
        (it == pid || parent == pid).then_some(ticks)
    };
    let ticks: u64 = pids.filter_map(of_it).sum();
    Some(Duration::from_secs(ticks) / u32::try_from(clock_ticks_per_second()).ok()?)
}

/// The memory that a process has now, if the system reports it.
pub(super) fn resident_bytes(pid: u32) -> Option<u64> {
    memory(pid, "VmRSS:")
}

/// The most memory that a process has had.
pub(super) fn peak_bytes(pid: u32) -> Option<u64> {
    memory(pid, "VmHWM:")
}

fn memory(pid: u32, field: &str) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    Some(line.trim().strip_suffix(" kB")?.parse::<u64>().ok()? * 1024)
}

/// A process's parent, and the time that it and all its threads have used, in ticks.
fn stat(pid: u32) -> Option<(u32, u64)> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The program's name can contain `) `. Fields 4, 14 and 15 are counted with the id and the name.
    let (_, fields) = stat.rsplit_once(") ")?;
    let field = |nth: usize| fields.split(' ').nth(nth)?.parse::<u64>().ok();
    Some((u32::try_from(field(1)?).ok()?, field(11)? + field(12)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn work_uses_time() {
        let before = used(std::process::id()).unwrap();
        let started = std::time::Instant::now();
        while used(std::process::id()).unwrap() <= before {
            assert!(started.elapsed() < crate::wait::DEADLINE, "busy, and no time was used");
        }
    }
}
