//! Prints the route list of `latchkey check`, as text or JSON: Envoy's routes, each with the rules
//! that cover it.

use std::fmt;

use serde::Serialize;

/// The most routes in JSON. A service mesh has tens of thousands.
const JSON_ROUTES_MAX: usize = 2_000;

/// The most routes in text.
const TEXT_ROUTES_MAX: usize = 100;

/// The most domains of a route, and paths of a rule, in text.
const TEXT_NAMES_MAX: usize = 3;

/// A longer cell does not widen its column.
const COLUMN_CHARACTERS_MAX: usize = 40;

/// The routes of all listeners for clients, in Envoy's order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct RouteList {
    routes: Vec<ListedRoute>,
    /// How many routes did not fit.
    routes_omitted: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ListedRoute {
    pub(crate) listener: String,
    /// Its field in the document, as in a finding.
    pub(crate) path: String,
    pub(crate) line: Option<u64>,
    pub(crate) name: Option<String>,
    pub(crate) domains: Vec<String>,
    /// Its requests, as `POST /payments*`.
    #[serde(rename = "match")]
    pub(crate) requests: String,
    pub(crate) coverage: Coverage,
    pub(crate) rules: Vec<ListedRule>,
    /// Whether `on_unmatched` rejects the unsafe requests that have no rule.
    pub(crate) rejects_unmatched: bool,
}

/// What a rule does on one route.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ListedRule {
    pub(crate) name: String,
    /// `enforce` or `observe`.
    pub(crate) mode: &'static str,
    /// `direct`, `cluster` or `attached`.
    pub(crate) execute: &'static str,
    pub(crate) methods: Vec<String>,
    /// Empty if the rule has all paths of the route.
    pub(crate) only_paths: Vec<String>,
    /// Empty if the rule has all hosts of the route.
    pub(crate) only_hosts: Vec<String>,
    /// The parts in its `match.when`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) depends_on: Vec<String>,
}

/// How much of a route has a rule. The most important come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Coverage {
    PartlyGuarded,
    Guarded,
    PartlyObserved,
    Observed,
    Unguarded,
    /// Earlier routes take all its requests.
    Shadowed,
    NotJudged,
}

impl RouteList {
    pub(crate) fn new(all: Vec<ListedRoute>) -> Self {
        let count = all.len();
        let routes = most_important(all, JSON_ROUTES_MAX, |route| route.coverage);
        Self { routes_omitted: count - routes.len(), routes }
    }

    /// Marks all guarded and observed routes as not judged. Call it if the running Envoy may not
    /// apply its rules, for example because the filter has not loaded.
    pub(crate) fn doubt(&mut self) {
        // The variants before `Unguarded` are those with a rule.
        for route in self.routes.iter_mut().filter(|route| route.coverage < Coverage::Unguarded) {
            route.coverage = Coverage::NotJudged;
        }
    }
}

/// The `max` routes with the most important `coverage`, in their original order.
fn most_important<T>(routes: Vec<T>, max: usize, coverage: fn(&T) -> Coverage) -> Vec<T> {
    let mut routes: Vec<_> = routes.into_iter().enumerate().collect();
    routes.sort_by_key(|(_, route)| coverage(route));
    routes.truncate(max);
    routes.sort_by_key(|(index, _)| *index);
    routes.into_iter().map(|(_, route)| route).collect()
}

/// The alternate form is for people. A route for `/` with a rule for `/payments` is the usual
/// setup, and no flaw, so that form says what is guarded in place of "partly".
impl fmt::Display for RouteList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown =
            most_important(self.routes.iter().collect(), TEXT_ROUTES_MAX, |route| route.coverage);
        for routes in shown.chunk_by(|one, other| one.listener == other.listener) {
            match routes[0].listener.as_str() {
                "" => writeln!(f, "Routes of a listener without a name:")?,
                name => writeln!(f, "Routes of the listener `{name}`:")?,
            }
            let mut rows = vec![["HOSTS", "REQUESTS", "COVERAGE", "RULE"].map(str::to_owned)];
            rows.extend(routes.iter().map(|route| route.cells()));
            let widths = [0, 1, 2].map(|column| {
                let widths = rows.iter().map(|row| row[column].chars().count());
                widths.max().unwrap_or_default().min(COLUMN_CHARACTERS_MAX)
            });
            for [hosts, requests, coverage, rules] in rows {
                let [first, second, third] = widths;
                let row =
                    format!("  {hosts:first$}  {requests:second$}  {coverage:third$}  {rules}");
                writeln!(f, "{}", row.trim_end())?;
            }
            writeln!(f)?;
        }

        match self.routes.len() - shown.len() + self.routes_omitted {
            0 => Ok(()),
            more => {
                writeln!(f, "Routes not shown: {more}. `--json` lists up to {JSON_ROUTES_MAX}.\n")
            }
        }
    }
}

impl ListedRoute {
    fn cells(&self) -> [String; 4] {
        let coverage = match self.coverage {
            Coverage::PartlyGuarded => "guarded as listed",
            Coverage::PartlyObserved => "observed as listed",
            Coverage::Guarded => "guarded",
            Coverage::Observed => "observed",
            Coverage::Unguarded => "unguarded",
            Coverage::Shadowed => "shadowed",
            Coverage::NotJudged => "not judged",
        };
        let mut rules: Vec<String> = self.rules.iter().map(ListedRule::to_string).collect();
        if self.rejects_unmatched {
            rules.push("unsafe requests without a rule are rejected".to_owned());
        }
        [some_of(&self.domains), self.requests.clone(), coverage.to_owned(), rules.join("; ")]
    }
}

impl fmt::Display for ListedRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.mode == "observe" { "observes" } else { "guards" };
        write!(f, "{} {verb} {}", self.name, self.methods.join(", "))?;
        if !self.only_paths.is_empty() {
            write!(f, " {}", some_of(&self.only_paths))?;
        }
        if !self.only_hosts.is_empty() {
            write!(f, " at {}", some_of(&self.only_hosts))?;
        }
        if !self.depends_on.is_empty() {
            write!(f, ", depending on {}", some_of(&self.depends_on))?;
        }
        Ok(())
    }
}

fn some_of(names: &[String]) -> String {
    match names.split_at_checked(TEXT_NAMES_MAX) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        Some(_) | None => names.join(", "),
    }
}
