//! The test's own record of what clients got, and the filters over it.

use std::ops::Range;
use std::time::UNIX_EPOCH;

pub(super) const RULES: [&str; 3] = ["direct", "orders", "payments"];
pub(super) const CLIENTS: [&str; 3] = ["carol", "dave", "erin"];

/// A client's key. Its name is its label too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Key {
    pub(super) name: String,
    pub(super) rule: &'static str,
    pub(super) client: &'static str,
}

/// What a client got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Got {
    Paid,
    /// The retry of a failed request ran, and paid.
    PaidOnRetry,
    Replayed,
    Declined,
    /// The service said that it has done nothing.
    Throttled,
    /// The service failed, and may have paid.
    Crashed,
    StillRunning,
    KeyReused,
}

/// One guarded request.
#[derive(Clone, Debug)]
pub(super) struct Line {
    pub(super) key: Key,
    pub(super) got: Got,
    /// When the client had its response, in s since the Unix epoch.
    pub(super) at_s: u64,
}

/// An operator's release of some keys.
pub(super) struct Decision {
    pub(super) operator: &'static str,
    pub(super) keys: Vec<Key>,
}

#[derive(Default)]
pub(super) struct Book {
    pub(super) lines: Vec<Line>,
    /// For each request that no rule has guarded, the rule that it has missed.
    pub(super) misses: Vec<&'static str>,
    pub(super) decisions: Vec<Decision>,
    /// The times in which requests were sent, in s. No span of the statistics is in two of them.
    pub(super) rounds: Vec<Range<u64>>,
}

/// What an address selects.
#[derive(Clone, Debug, Default)]
pub(super) struct Filter {
    pub(super) minutes: Option<u64>,
    pub(super) rule: Option<&'static str>,
    pub(super) client: Option<&'static str>,
    pub(super) time: Option<Range<u64>>,
}

pub(super) fn now_s() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

impl Got {
    /// The column that counts such a request.
    pub(super) const fn outcome(self) -> &'static str {
        match self {
            Self::Paid | Self::PaidOnRetry => "Succeeded",
            Self::Declined => "Declined",
            Self::Throttled | Self::KeyReused => "Not done",
            Self::Crashed => "Unknown",
            Self::Replayed | Self::StillRunning => "Duplicates stopped",
        }
    }

    /// The name of Latchkey's error, if it has rejected the request.
    pub(super) const fn error(self) -> Option<&'static str> {
        match self {
            Self::StillRunning => Some("Still running"),
            Self::KeyReused => Some("Key reused"),
            Self::Paid
            | Self::PaidOnRetry
            | Self::Replayed
            | Self::Declined
            | Self::Throttled
            | Self::Crashed => None,
        }
    }
}

impl Book {
    pub(super) fn lines(&self, filter: &Filter) -> Vec<&Line> {
        self.lines.iter().filter(|line| filter.has(line)).collect()
    }

    /// The last request of each key without a final result.
    pub(super) fn open(&self) -> Vec<&Line> {
        let was_retried = |key: &Key| {
            self.lines.iter().any(|line| line.key == *key && line.got == Got::PaidOnRetry)
        };
        let failed =
            self.lines.iter().filter(|line| matches!(line.got, Got::Throttled | Got::Crashed));
        failed.filter(|line| !was_retried(&line.key)).collect()
    }

    /// Each window, each round, and a time without traffic.
    pub(super) fn times(&self) -> Vec<Filter> {
        let mut filters = Vec::new();
        for minutes in [None, Some(60), Some(1_440), Some(10_080), Some(43_200)] {
            filters.push(Filter { minutes, ..Filter::default() });
        }
        let quiet = self.rounds[0].start - 180..self.rounds[0].start;
        for time in self.rounds.iter().cloned().chain([quiet]) {
            filters.push(Filter { time: Some(time), ..Filter::default() });
        }
        filters
    }

    /// Each of [`Self::times`], each rule and each client alone, and some of them together.
    pub(super) fn filters(&self) -> Vec<Filter> {
        let mut filters = self.times();
        filters.extend(RULES.map(|rule| Filter { rule: Some(rule), ..Filter::default() }));
        filters.extend(CLIENTS.map(|client| Filter { client: Some(client), ..Filter::default() }));

        // This key is rejected in each round.
        let reused = self.lines.iter().find(|line| line.got == Got::KeyReused).unwrap();
        let owner = Filter {
            rule: Some(reused.key.rule),
            client: Some(reused.key.client),
            ..Filter::default()
        };
        filters.push(Filter { minutes: Some(10_080), ..owner.clone() });
        filters.push(Filter { time: self.rounds.last().cloned(), ..owner });
        filters
    }
}

impl Filter {
    pub(super) fn has(&self, line: &Line) -> bool {
        let window = now_s() - self.minutes.unwrap_or(15) * 60..u64::MAX;
        self.rule.is_none_or(|rule| rule == line.key.rule)
            && self.client.is_none_or(|client| client == line.key.client)
            && self.time.as_ref().unwrap_or(&window).contains(&line.at_s)
    }

    /// The address of the page with charts at `path`, with this filter.
    pub(super) fn address(&self, path: &str) -> String {
        let parameters = [
            self.minutes.map(|minutes| format!("minutes={minutes}")),
            self.rule.map(|rule| format!("rule={rule}")),
            self.client.map(|client| format!("client={client}")),
            self.time.as_ref().map(|time| format!("from={}&to={}", time.start, time.end)),
        ];
        let query = Vec::from_iter(parameters.into_iter().flatten()).join("&");
        if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") }
    }
}
