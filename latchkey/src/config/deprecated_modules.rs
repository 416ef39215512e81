//! Maps module names of 0.2.0 to 0.6.0 in the `log` filter to the current ones, so that existing
//! filters keep working.
//!
//! A filter is a list of *directives*, as in `info,latchkey_state::redis=debug`. A directive's
//! *target* is the part before the level.

/// Modules as 0.2.0 named them, and their names in 0.3.0. The first match counts.
const MODULES_OF_0_2: [(&str, &str); 5] = [
    ("latchkey_admin_api::admin", "latchkey_admin_api"),
    ("latchkey_admin_api::client", "latchkey::commands"),
    ("latchkey_admin_api::", "latchkey::"),
    ("latchkey_admin_api", "latchkey::"),
    ("latchkey_state::router", "latchkey_state::endpoint"),
];

/// Modules that logged in 0.3.0, and the modules that write their lines now.
#[rustfmt::skip]
const MODULES_OF_0_3: &[(&str, &str)] = &[
    ("latchkey::serve::connection", "latchkey::serve::listeners::connection"),
    ("latchkey::serve::connections", "latchkey::serve::listeners::connections"),
    ("latchkey::serve::door", "latchkey::serve::listeners::listener"),
    ("latchkey::serve::files", "latchkey::serve::background::files"),
    ("latchkey::serve::files", "latchkey::serve::exposure"),
    ("latchkey::serve::files", "latchkey::serve::listeners::certificate"),
    ("latchkey::serve::http2", "latchkey::serve::listeners::http2"),
    ("latchkey::serve::keeper", "latchkey::serve::background"),
    ("latchkey::serve::losses", "latchkey::serve::background::data_loss"),
    ("latchkey::serve::timeouts", "latchkey::serve::background::time_limit"),
    ("latchkey_admin_api::access::sessions", "latchkey_admin_api::auth::sessions"),
    ("latchkey_admin_api::access::tokens", "latchkey_admin_api::auth::tokens"),
    ("latchkey_admin_api::access_log", "latchkey_admin_api::middleware::access_log"),
    ("latchkey_admin_api::audited", "latchkey_admin_api::audit::audited"),
    ("latchkey_admin_api::guard", "latchkey_admin_api::middleware::guard"),
    ("latchkey_admin_api::operate::run", "latchkey_admin_api::keys::operations::run"),
    ("latchkey_admin_api::session", "latchkey_admin_api::sign_in::session"),
    ("latchkey_admin_api::settle::worker", "latchkey_admin_api::settlements::run::worker"),
    ("latchkey_state::driver::clocks", "latchkey_state::clocks"),
    ("latchkey_state::driver::entries", "latchkey_state::tables"),
    ("latchkey_state::driver::recent", "latchkey_state::driver::repeated"),
    ("latchkey_state::driver::records", "latchkey_state::incidents"),
    ("latchkey_state::driver::stored", "latchkey_state::formats"),
    ("latchkey_state::link", "latchkey_state::stores::network"),
    ("latchkey_state::postgres::connection", "latchkey_state::stores::postgres::connection"),
    ("latchkey_state::postgres::old_snapshots", "latchkey_state::stores::postgres::old_snapshots"),
    ("latchkey_state::postgres::primary", "latchkey_state::stores::postgres::primary"),
    ("latchkey_state::redis::first_format", "latchkey_state::migration::redis"),
    ("latchkey_state::redis::masters", "latchkey_state::stores::redis::masters"),
    ("latchkey_state::redis::policy", "latchkey_state::stores::redis::policy"),
    ("latchkey_state::sqlite::first_format", "latchkey_state::migration::sqlite"),
    ("latchkey_state::sqlite::schema", "latchkey_state::stores::sqlite::schema"),
    ("latchkey_state::sqlite::writer", "latchkey_state::stores::sqlite::writer"),
];

/// The same for 0.5.0 and 0.6.0.
const LATER_MODULES: &[(&str, &str)] = &[
    ("latchkey_admin_api::access::session", "latchkey_admin_api::sign_in::session"),
    ("latchkey_state::labels::orders", "latchkey_state::labels::groups"),
];

/// Adds a directive with the new name for each directive that selects a module by an old name.
pub(super) fn with_new_modules(filter: &str) -> String {
    let mut directives: Vec<String> = filter.split(',').map(str::to_owned).collect();
    directives.extend(filter.split(',').filter_map(as_in_0_3));

    // Two old targets, such as `latchkey_state::redis` and `latchkey_state::redis::policy`, can add
    // directives for the same new module. The later directive then counts, so add that of the
    // longer, more specific target last.
    let mut by_specificity: Vec<_> =
        directives.iter().map(|directive| split_target(directive)).collect();
    by_specificity.sort_by_key(|(target, _)| target.len());
    let mut added = Vec::new();
    for (target, level) in by_specificity {
        for (old, new) in MODULES_OF_0_3.iter().chain(LATER_MODULES) {
            // A directive selects every module whose name begins with its target.
            if old.starts_with(target) && !new.starts_with(target) {
                added.push(format!("{new}{level}"));
            }
        }
    }
    directives.append(&mut added);
    directives.join(",")
}

/// Rewrites a directive of 0.2.0 with the module's name in 0.3.0. `None` for other directives.
fn as_in_0_3(directive: &str) -> Option<String> {
    for (old, new) in MODULES_OF_0_2 {
        if let Some(rest) = directive.strip_prefix(old) {
            return Some(format!("{new}{rest}"));
        }
    }
    None
}

/// Splits `latchkey::serve=debug` into `latchkey::serve` and `=debug`.
fn split_target(directive: &str) -> (&str, &str) {
    directive.split_at(directive.find(['[', '=']).unwrap_or(directive.len()))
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

    #[test]
    fn modules_that_have_moved_keep_their_levels() {
        let filter = "info,latchkey_state::redis::policy=off,latchkey_state::redis=debug,\
                      latchkey_admin_api::access::session=off,\
                      latchkey_admin_api::access_log=error,latchkey_admin_api::serve::door=debug";
        let filter: tracing_subscriber::filter::Targets =
            super::with_new_modules(filter).parse().unwrap();
        for (module, level, is_logged) in [
            ("latchkey_state::stores::redis::masters", Level::DEBUG, true),
            ("latchkey_state::migration::redis", Level::DEBUG, true),
            ("latchkey_state::stores::redis::policy", Level::ERROR, false),
            ("latchkey_state::stores::sqlite::writer", Level::DEBUG, false),
            ("latchkey_admin_api::middleware::access_log", Level::WARN, false),
            ("latchkey_admin_api::middleware::guard", Level::WARN, true),
            ("latchkey_admin_api::sign_in::session", Level::INFO, false),
            ("latchkey::serve::listeners::listener", Level::DEBUG, true),
        ] {
            assert_eq!(filter.would_enable(module, &level), is_logged, "{module}");
        }
    }
}
