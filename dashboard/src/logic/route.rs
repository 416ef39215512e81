//! Each page's path, title, place in the navigation, and link to the manual.

use latchkey_api::keys::is_identity;

/// A page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route {
    /// How things stand.
    Overview,
    /// The keys whose outcome is open.
    InFlight,
    /// One key, by its identity.
    Key(String),
    /// Requests that may have run twice.
    Duplicates,
    /// Settles stuck keys from a file.
    Settle,
    /// Rejected requests, and their causes.
    Conflicts,
    /// Stored errors that clients keep getting.
    StoredErrors,
    /// What happened to requests, for each rule.
    Traffic,
    /// Requests that no rule has guarded.
    Missed,
    /// Times in which a service was down.
    Outages,
    /// Reports for the developers of clients.
    Clients,
    /// Retry budgets.
    Budgets,
    /// The gateways.
    Gateways,
    /// The audit log.
    Audit,
    /// Tokens and their roles.
    Access,
    /// An unknown address.
    Unknown,
}

/// An entry of the menu. Its pages are tabs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Section {
    /// Whether you must act.
    Overview,
    /// Keys, and decisions about them.
    Keys,
    /// What clients got.
    Traffic,
    /// Gateways, the audit log and access.
    Admin,
}

/// An address below the base path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// The page.
    pub route: Route,
    /// Its query, with its `?`, or empty.
    pub query: String,
}

/// Where a line or a number leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Link {
    /// A page with this query.
    Fixed(Route, &'static str),
    /// A page with charts, which shows the same time as the open page.
    Window(Route),
}

// === impl Section ===

impl Section {
    /// The menu.
    pub const ALL: [Self; 4] = [Self::Overview, Self::Keys, Self::Traffic, Self::Admin];

    /// What it is called.
    #[must_use]
    pub const fn title(self) -> &'static str {
        match self {
            Self::Overview => "Overview",
            Self::Keys => "Keys",
            Self::Traffic => "Traffic",
            Self::Admin => "Admin",
        }
    }

    /// Its tabs. The menu leads to the first.
    #[must_use]
    pub const fn pages(self) -> &'static [Route] {
        match self {
            Self::Overview => &[Route::Overview],
            Self::Keys => &[Route::InFlight, Route::Duplicates, Route::Settle, Route::StoredErrors],
            Self::Traffic => {
                &[Route::Traffic, Route::Conflicts, Route::Missed, Route::Budgets, Route::Outages]
            }
            Self::Admin => &[Route::Gateways, Route::Audit, Route::Access],
        }
    }
}

// === impl Route ===

impl Route {
    /// The pages that the menu and its tabs lead to.
    fn all() -> impl Iterator<Item = Self> {
        Section::ALL.into_iter().flat_map(Section::pages).cloned()
    }

    /// Its entry in the menu.
    #[must_use]
    pub fn section(&self) -> Option<Section> {
        if matches!(self, Self::Key(_)) {
            return Some(Section::Keys);
        }
        if *self == Self::Clients {
            return Some(Section::Traffic);
        }
        Section::ALL.into_iter().find(|section| section.pages().contains(self))
    }

    /// The page at `path`, which begins with the base path.
    #[must_use]
    pub fn at(base: &str, path: &str) -> Self {
        let below = path.strip_prefix(base).unwrap_or(path).trim_matches('/');
        match below.strip_prefix("keys/") {
            Some(identity) if is_identity(identity) => Self::Key(identity.to_owned()),
            _ => Self::all()
                .chain([Self::Clients])
                .find(|route| route.names().0 == below)
                .unwrap_or(Self::Unknown),
        }
    }

    /// Its path and its title. For a key, the caller appends the identity to both.
    const fn names(&self) -> (&'static str, &'static str) {
        match self {
            Self::Overview => ("", "Overview"),
            Self::InFlight => ("in-flight", "Open keys"),
            Self::Key(_) => ("keys/", "Key "),
            Self::Duplicates => ("duplicates", "May have run twice"),
            Self::Settle => ("settle", "Settle from file"),
            Self::Conflicts => ("conflicts", "Rejections"),
            Self::Traffic => ("traffic", "Requests"),
            Self::Missed => ("missed", "Missed"),
            Self::Outages => ("outages", "Outages"),
            Self::StoredErrors => ("stored-errors", "Stored errors"),
            Self::Clients => ("clients", "Client report"),
            Self::Budgets => ("budgets", "Retry budgets"),
            Self::Gateways => ("gateways", "Gateways"),
            Self::Audit => ("audit", "Audit log"),
            Self::Access => ("access", "Access"),
            Self::Unknown => ("", "Page not found"),
        }
    }

    /// The page of the manual that explains it, below `/docs/`.
    #[must_use]
    pub const fn manual_page(&self) -> &'static str {
        match self {
            Self::Overview | Self::Clients | Self::Gateways => "status.md#the-dashboard",
            Self::Conflicts => "status.md#the-dashboard",
            Self::InFlight | Self::Key(_) => "stuck-keys.md",
            Self::Duplicates => "stuck-keys.md#requests-that-may-have-run-twice",
            Self::Settle => "settling.md",
            Self::Missed => "status.md#unguarded-requests",
            Self::StoredErrors => "stuck-keys.md#stored-errors",
            Self::Traffic => "status.md#the-dashboard",
            Self::Outages => "status.md#the-dashboard",
            Self::Budgets => "rules.md#retry-budgets",
            Self::Audit => "security.md#the-audit-log",
            Self::Access => "access.md",
            Self::Unknown => "introduction.md",
        }
    }

    /// The identity (the server's id) of the key that this page shows. Empty for other pages.
    fn identity(&self) -> &str {
        if let Self::Key(identity) = self { identity } else { "" }
    }

    /// Its path, below the base path.
    #[must_use]
    pub fn path(&self) -> String {
        let (path, _title) = self.names();
        format!("/{path}{}", self.identity())
    }

    /// What it is called.
    #[must_use]
    pub fn title(&self) -> String {
        let (_path, title) = self.names();
        format!("{title}{}", start(self.identity()))
    }
}

/// The first digits of an identity, enough to recognise it.
#[must_use]
pub fn start(identity: &str) -> &str {
    identity.get(..8).unwrap_or(identity)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_of_each_page_leads_to_it() {
        for base in ["", "/ops/latchkey"] {
            let key = Route::Key("0a".repeat(32));
            for route in Route::all().chain([key]) {
                assert_eq!(Route::at(base, &format!("{base}{}", route.path())), route);
            }
        }
    }

    #[test]
    fn each_page_belongs_to_its_section_of_the_menu() {
        for (section, paths) in [
            (Section::Keys, &["/in-flight", "/duplicates", "/settle", "/stored-errors"][..]),
            (Section::Traffic, &["/traffic", "/conflicts", "/missed", "/budgets", "/outages"]),
            (Section::Admin, &["/gateways", "/audit", "/access"]),
        ] {
            for path in paths {
                assert_eq!(Route::at("", path).section(), Some(section), "{path}");
            }
        }
    }

    #[test]
    fn each_page_links_to_a_heading_of_the_manual() {
        for route in Route::all().chain([Route::Unknown]) {
            let link = route.manual_page();
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let path = format!("{}/../docs/{file}", env!("CARGO_MANIFEST_DIR"));
            let text = std::fs::read_to_string(path).expect(link).to_lowercase().replace(' ', "-");
            assert!(heading.is_empty() || text.contains(&format!("#-{heading}\n")), "{link}");
        }
    }

    #[test]
    fn a_slash_at_the_end_changes_nothing() {
        assert_eq!(Route::at("/ops", "/ops"), Route::Overview);
        assert_eq!(Route::at("/ops", "/ops/"), Route::Overview);
        assert_eq!(Route::at("", "/in-flight/"), Route::InFlight);
    }

    #[test]
    fn unknown_addresses_are_not_found() {
        assert_eq!(Route::at("", "/keys/short"), Route::Unknown);
        assert_eq!(Route::at("", "/nowhere"), Route::Unknown);
    }
}
