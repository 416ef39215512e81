//! Settings of earlier versions that still work. `--help` leaves them out, and `docs/upgrading.md` lists them.

use latchkey_state::StoreUrl;

use super::settings::Settings;
use super::{ConfigError, table};

/// Adds `sqlite_synchronous` to the URL of a SQLite file, unless the URL has this option.
pub(super) fn with_synchronous(
    url: StoreUrl,
    settings: &Settings,
) -> Result<StoreUrl, ConfigError> {
    let setting = settings.get(table::SQLITE_SYNCHRONOUS);
    if !setting.is_set() || url.file().is_none() || url.option("synchronous").is_some() {
        return Ok(url);
    }
    let mut with_option: StoreUrl = setting.parse(|mode| match mode {
        "full" | "normal" => format!("sqlite:?synchronous={mode}").parse().map_err(str::to_owned),
        _ => Err(format!("unknown mode {mode:?}. Write full or normal.")),
    })?;
    with_option.path = url.path;
    Ok(with_option)
}

/// Modules as 0.2.0 named them in `log`, and their names now. The first match counts.
const MODULES: [(&str, &str); 5] = [
    ("latchkey_admin_api::admin", "latchkey_admin_api"),
    ("latchkey_admin_api::client", "latchkey::commands"),
    ("latchkey_admin_api::", "latchkey::"),
    ("latchkey_admin_api", "latchkey::"),
    ("latchkey_state::router", "latchkey_state::endpoint"),
];

/// Adds a directive with the new name for each one with an old name.
pub(super) fn with_new_modules(filter: &str) -> String {
    let renamed = filter.split(',').filter_map(|directive| {
        MODULES
            .iter()
            .find_map(|(old, new)| Some(format!(",{new}{}", directive.strip_prefix(old)?)))
    });
    filter.to_owned() + &renamed.collect::<String>()
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    #[test]
    fn old_module_names_select_the_same_logs() {
        for (old, selected) in [
            ("latchkey_admin_api::serve", [true, false, false]),
            ("latchkey_admin_api::admin", [false, true, false]),
            ("latchkey_admin_api", [true, true, false]),
            ("latchkey_state::router", [false, false, true]),
        ] {
            let filter = super::with_new_modules(&format!("info,{old}=debug"));
            let filter: tracing_subscriber::filter::Targets = filter.parse().unwrap();
            let modules = [
                "latchkey::serve::listeners",
                "latchkey_admin_api::audit",
                "latchkey_state::endpoint",
            ];
            assert_eq!(modules.map(|it| filter.would_enable(it, &Level::DEBUG)), selected, "{old}");
        }
    }
}
