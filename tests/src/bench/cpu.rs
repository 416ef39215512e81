//! CPU time of processes, from Linux.

use std::collections::BTreeMap;
use std::time::Duration;

/// What each process has used so far, if the system reports it.
pub(super) struct CpuTime(Vec<(&'static str, Threads)>);

/// CPU time by thread.
type Threads = BTreeMap<u32, Duration>;

// === impl CpuTime ===

impl CpuTime {
    pub(super) fn of(processes: &[(&'static str, u32)]) -> Self {
        let all = processes.iter().map(|(name, pid)| (*name, threads(*pid)));
        Self(all.filter(|(_, threads)| !threads.is_empty()).collect())
    }

    /// What was used since then, by the threads that still run.
    pub(super) fn since(&self, before: &Self) -> Vec<(&'static str, Duration)> {
        let more = |now: &Threads, before: &Threads| {
            let before = |id| before.get(id).copied().unwrap_or_default();
            now.iter().map(|(id, used)| used.saturating_sub(before(id))).sum()
        };
        let pairs = self.0.iter().zip(&before.0);
        pairs.map(|((name, now), (_, before))| (*name, more(now, before))).collect()
    }
}

/// The threads of a process and of its children: Postgres has one for each connection.
///
/// `schedstat` begins with nanoseconds on the CPU (`sched-stats.rst` in Linux). `stat` counts in steps of 10 ms,
/// which is too coarse for short rounds.
fn threads(pid: u32) -> Threads {
    let family = numbers("/proc").filter(|it| *it == pid || parent(*it) == Some(pid));
    let used = |id| {
        let text = std::fs::read_to_string(format!("/proc/{id}/task/{id}/schedstat")).ok()?;
        Some((id, Duration::from_nanos(text.split(' ').next()?.parse().ok()?)))
    };
    family.flat_map(|it| numbers(&format!("/proc/{it}/task"))).filter_map(used).collect()
}

/// The entries of a folder whose names are numbers.
fn numbers(folder: &str) -> impl Iterator<Item = u32> + use<> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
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

/// The CPU time of a process's children that have ended, such as closed connections to Postgres.
pub(super) fn ended_children(pid: u32) -> Duration {
    // `cutime` and `cstime`.
    let ticks: u32 = [16, 17].into_iter().filter_map(|field| stat(pid, field)).sum();
    Duration::from_millis(10) * ticks
}

fn parent(pid: u32) -> Option<u32> {
    stat(pid, 4)
}

/// A field of `/proc/PID/stat`, by its number in `proc_pid_stat(5)`.
fn stat(pid: u32, field: usize) -> Option<u32> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The program's name can contain `) `. It is the second field.
    stat.rsplit_once(") ")?.1.split(' ').nth(field - 3)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn work_uses_time() {
        let now = || CpuTime::of(&[("test", std::process::id())]);
        let (before, started) = (now(), std::time::Instant::now());
        while now().since(&before)[0].1.is_zero() {
            assert!(started.elapsed() < crate::wait::DEADLINE, "busy, and no time was used");
        }
    }
}
