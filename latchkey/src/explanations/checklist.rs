//! The readiness checklist of `latchkey check --production`: each item's requirement and remedy.
//! The last five items are questions to the user, because no program can verify them.

use clap::ValueEnum;
use latchkey_envoy_files::drain_and_restart;
use serde::Serialize;

/// Its table has the texts. A test demands a row for each item.
const PAGE: &str = include_str!("../../../docs/production.md");

const APPLY_RULES: &str = concat!(
    " Run `latchkey envoy-config --into FILE --config rules.json --write`. Then ",
    drain_and_restart!(),
    "."
);

/// An item of the checklist. Its id is its name in kebab case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Item {
    Routes,
    Clients,
    Orders,
    Retention,
    Timeout,
    UnknownOutcomes,
    DurableStore,
    StoreMustExist,
    TwoServers,
    Room,
    Backup,
    StoreLoss,
    StateFailure,
    Access,
    Changes,
    ClientKeys,
    Alerts,
    OnCall,
    Enforced,
    Statuses,
    Proxies,
    Drain,
    Restarts,
    Shedding,
}

impl Item {
    pub(crate) fn id(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// What must hold, and what to do if it does not.
    pub(crate) fn explained(self) -> (&'static str, String) {
        let start = format!("| `{}` | ", self.id());
        let row = PAGE.lines().find_map(|line| line.strip_prefix(&start)?.strip_suffix(" |"));
        let (requirement, remedy) = row.and_then(|row| row.split_once(" | ")).unwrap_or_default();
        let last_step = if remedy.contains("rules.json") { APPLY_RULES } else { "" };
        (requirement, format!("{remedy}{last_step}"))
    }
}
