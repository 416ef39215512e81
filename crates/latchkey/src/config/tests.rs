use clap::Parser as _;
use latchkey_api::access::Role;

use super::settings::{flag, variable};
use super::table::SETTINGS;
use super::*;
use crate::cli::{Cli, Command};
use latchkey_admin_api::Rights;

/// The configuration from flags, variables and a file.
fn config(
    flags: &[&str],
    variables: &[(&str, &str)],
    file: Option<&str>,
) -> Result<Config, String> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("latchkey.toml");
    let path = path.to_str().unwrap();
    std::fs::write(path, file.unwrap_or_default()).unwrap();
    let mut line = vec!["latchkey", "serve"];
    line.extend(flags);
    if file.is_some() {
        line.extend(["--config", path]);
    }
    let Command::Serve(arguments) = Cli::try_parse_from(line).unwrap().command else {
        panic!("another command")
    };
    let all = [("HOME", "/home/ada")].iter().chain(variables);
    let variables = all.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let resolved = resolve(arguments.config.as_deref(), &arguments.flags, &variables);
    resolved.map_err(|error| error.to_string().replace(path, "/etc/latchkey.toml"))
}

fn error(flags: &[&str], variables: &[(&str, &str)], file: Option<&str>) -> String {
    config(flags, variables, file).unwrap_err()
}

const TOKEN: (&str, &str) = ("LATCHKEY_TOKEN", "0123456789abcdef");

#[test]
fn defaults_use_a_file_in_the_home_directory() {
    let config = config(&[], &[], None).unwrap();
    insta::assert_debug_snapshot!(config, @r#"
    Config {
        listen: Some(
            127.0.0.1:7070,
        ),
        metrics_listen: Some(
            127.0.0.1:7071,
        ),
        admin: Some(
            AdminConfig {
                listen: 127.0.0.1:7072,
                settings: AdminSettings {
                    base_path: "",
                    read_only: false,
                    hosts: [
                        "127.0.0.1",
                    ],
                    trusted_proxies: [],
                    environment: "",
                    stuck_after: 300s,
                    tool_links: [],
                    secrets: no secrets,
                    redact: [
                        "account_number",
                        "authorization",
                        "card",
                        "card_number",
                        "cvc",
                        "cvv",
                        "iban",
                        "number",
                        "othr",
                        "pan",
                        "password",
                        "secret",
                        "token",
                    ],
                    dashboard: Dashboard { .. },
                    secure: false,
                    sso: None,
                    webhooks: WebhookSettings { .. },
                },
            },
        ),
        secrets: no secrets,
        webhooks: WebhookSettings { .. },
        audit_retention: 34560000s,
        statistics: true,
        store: /home/ada/.local/share/latchkey/state.sqlite,
        store_wait: 30s,
        store_must_exist: false,
        prepared: None,
        tokens: Tokens(0),
        token_file: None,
        tls: None,
        logs: Logs {
            filter: "info",
            json: false,
            json_output: None,
        },
    }
    "#);
}

#[test]
fn the_data_directory_follows_the_xdg_specification() {
    let path = |variables: &[(&str, &str)]| config(&[], variables, None).unwrap().store.to_string();
    assert_eq!(path(&[("XDG_DATA_HOME", "/data")]), "/data/latchkey/state.sqlite");
    assert_eq!(
        path(&[("XDG_DATA_HOME", "relative")]),
        "/home/ada/.local/share/latchkey/state.sqlite",
        "the specification ignores relative paths"
    );
    assert_eq!(path(&[("LATCHKEY_DATA_DIR", "here")]), "here/state.sqlite");
}

#[test]
fn flags_override_variables_and_variables_override_the_file() {
    let file = Some("listen = '127.0.0.1:1'\nlog = 'debug'\nstore_wait_s = 1\n");
    let variables = [
        ("LATCHKEY_LISTEN", "127.0.0.1:2"),
        ("LATCHKEY_LOG", "warn"),
        ("LATCHKEY_LOG_FORMAT", "json"),
    ];
    let variables = [&variables[..], &[("LATCHKEY_CONFIG", "/nowhere")]].concat();
    let config = config(&["--listen", "127.0.0.1:3"], &variables, file).unwrap();
    assert_eq!(config.listen.unwrap().port(), 3, "flag before environment");
    assert_eq!(config.logs.filter, "warn", "environment before file");
    assert!(config.logs.json, "environment before default");
    assert_eq!(config.store_wait, Duration::from_secs(1), "file before default");
}

#[test]
fn every_setting_is_a_flag_a_variable_and_a_field() {
    let directory = tempfile::tempdir().unwrap();
    let tokens = directory.path().join("tokens");
    std::fs::write(&tokens, "0123456789abcdef").unwrap();
    let values = [
        ("admin_base_path", "/ops"),
        ("admin_environment", "production"),
        ("admin_hosts", "ops.example"),
        ("admin_links", "Logs=https://logs.example/?q={identity}"),
        ("admin_listen", "off"),
        ("admin_read_only", "true"),
        ("admin_redact", "iban"),
        ("admin_stuck_after_s", "7"),
        ("admin_trusted_proxies", "10.0.0.5"),
        ("audit_retention_days", "30"),
        ("data_dir", "/d"),
        ("listen", "127.0.0.1:9"),
        ("log", "debug"),
        ("log_format", "json"),
        ("metrics_listen", "off"),
        ("only", "admin"),
        ("output_format", "json"),
        ("secret_file", tokens.to_str().unwrap()),
        ("statistics", "false"),
        ("store", "sqlite:/s"),
        ("store_wait_s", "7"),
        ("store_must_exist", "true"),
        ("token_file", tokens.to_str().unwrap()),
    ];
    let mut names = values.map(|(name, _)| name).to_vec();
    names.extend(TLS_SETTINGS);
    names.extend(SSO_SETTINGS);
    names.extend(WEBHOOK_SETTINGS);
    names.sort();
    assert_eq!(fields(), names, "all of them");
    let default = format!("{:?}", config(&[], &[], None).unwrap());
    for (name, value) in values {
        let by_flag = config(&[&flag(name), value], &[], None).unwrap();
        let by_variable = config(&[], &[(&variable(name), value)], None).unwrap();
        let bare = ["admin_read_only", "statistics"].contains(&name)
            || name.ends_with("_s")
            || name.ends_with("_days");
        let quoted = if bare { value.into() } else { format!("{value:?}") };
        let by_file = config(&[], &[], Some(&format!("{name} = {quoted}"))).unwrap();
        let by_flag = format!("{by_flag:?}");
        assert_ne!(by_flag, default, "{name} has an effect");
        assert_eq!(by_flag, format!("{by_variable:?}"), "{name}");
        assert_eq!(by_flag, format!("{by_file:?}"), "{name}");
    }
}

/// They only work together.
const TLS_SETTINGS: [&str; 3] = ["gateway_ca_file", "tls_cert_file", "tls_key_file"];

/// A certificate that is its own authority, and its key, in a directory.
fn certificate() -> (tempfile::TempDir, [String; 3]) {
    let directory = tempfile::tempdir().unwrap();
    let made = rcgen::generate_simple_self_signed(["latchkey.internal".to_owned()]).unwrap();
    let file = |name: &str, text: String| {
        let path = directory.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let certificate = file("cert.pem", made.cert.pem());
    let key = file("key.pem", made.signing_key.serialize_pem());
    let files = [certificate.clone(), certificate, key];
    (directory, files)
}

#[test]
fn tls_needs_a_certificate_with_its_key() {
    let (_directory, files) = certificate();
    let settings = || TLS_SETTINGS.into_iter().zip(&files);
    let flags: Vec<_> = settings().map(|(name, file)| format!("{}={file}", flag(name))).collect();
    let flags: Vec<_> = flags.iter().map(String::as_str).collect();
    let by_flag = config(&flags, &[], None).unwrap();
    assert!(by_flag.tls.is_some() && by_flag.admin.is_some_and(|it| it.settings.secure));
    let variables: Vec<_> = settings().map(|(name, file)| (variable(name), file)).collect();
    let variables: Vec<_> = variables.iter().map(|it| (it.0.as_str(), it.1.as_str())).collect();
    assert_eq!(config(&[], &variables, None).unwrap().tls, by_flag.tls);
    let file: String = settings().map(|(name, file)| format!("{name} = {file:?}\n")).collect();
    assert_eq!(config(&[], &[], Some(&file)).unwrap().tls, by_flag.tls);

    let (_other_directory, [_, other, _]) = certificate();
    let wrong = [
        error(&["--tls-cert-file", &files[1]], &[], None),
        error(&["--gateway-ca-file", &files[0]], &[], None),
        error(&["--tls-cert-file", "/nowhere", "--tls-key-file", &files[2]], &[], None),
        error(&["--tls-cert-file", &files[1], "--tls-key-file", &files[1]], &[], None),
        error(&["--tls-cert-file", &other, "--tls-key-file", &files[2]], &[], None),
    ];
    let wrong = wrong.join("\n").replace(&other, "other.pem");
    let wrong = wrong.replace(&files[1], "cert.pem").replace(&files[2], "key.pem");
    insta::assert_snapshot!(wrong, @r"
    tls_key_file: not set. TLS needs both tls_cert_file and tls_key_file.
    tls_cert_file: not set. TLS needs both tls_cert_file and tls_key_file.
    tls_cert_file: cannot use /nowhere: No such file or directory (os error 2). Check the file.
    tls_key_file: cannot use cert.pem: it contains no PEM private key. Check the file.
    tls_key_file: cannot use key.pem with other.pem: keys may not be consistent: KeyMismatch. Check both files.
    ");
}

#[test]
fn each_part_can_run_alone() {
    let parts = |flags: &[&str]| {
        let config = config(flags, &[], None).unwrap();
        [config.listen.is_some(), config.metrics_listen.is_some(), config.admin.is_some()]
    };
    assert_eq!(parts(&["--only", "state"]), [true, true, false]);
    assert_eq!(parts(&["--only", "admin"]), [false, false, true], "both on one machine");
    assert_eq!(parts(&["--only=admin", "--metrics-listen=127.0.0.1:1"]), [false, true, true]);
    let wrong = error(&["--only", "admin", "--admin-listen", "off"], &[], None);
    assert!(wrong.contains("Set admin_listen"), "{wrong}");
    assert!(error(&["--only", "gateways"], &[], None).contains("state or admin"));
}

#[test]
fn names_of_certificates_need_an_authority() {
    let certificate = ("LATCHKEY_TOKEN", "certificate=gateway.internal");
    assert!(error(&[], &[certificate], None).contains("Set gateway_ca_file"));
}

#[test]
fn gateways_with_certificates_need_no_token() {
    let (_directory, [authority, certificate, key]) = certificate();
    let flags =
        ["--listen", "0.0.0.0:7070", "--tls-cert-file", &certificate, "--tls-key-file", &key];
    assert!(error(&flags, &[], None).contains("there is no token"));
    let flags = [&flags[..], &["--gateway-ca-file", &authority]].concat();
    assert!(config(&flags, &[], None).is_ok());
}

/// The names of all settings, in alphabetical order.
fn fields() -> Vec<&'static str> {
    let mut names: Vec<_> = SETTINGS.iter().map(|row| row.name).collect();
    names.sort();
    names
}

#[test]
fn errors_name_the_setting_its_origin_and_the_solution() {
    let wrong = [
        error(&["--listen", "0.0.0.0:7070"], &[], None),
        error(&[], &[("LATCHKEY_LISTEN", "localhost:7070")], None),
        error(&["--metrics-listen", "none"], &[], None),
        error(&[], &[], Some("store = 'mysql://ada:hunter2@db/latchkey'")),
        error(&["--store", "redis://:hunter2@cache:6379"], &[], None),
        error(&["--store-wait-s", "3601"], &[], None),
        error(&[], &[("LATCHKEY_STORE_WAIT_S", "30s")], None),
        error(&["--log", "latchkey=loud"], &[], None),
        error(&["--log-format", "xml"], &[], None),
        error(&[], &[("HOME", "")], None),
        error(&["--token-file", "/nowhere"], &[TOKEN], None),
        error(&["--token-file", "/nowhere"], &[], None),
        error(&[], &[("LATCHKEY_TOKEN", "hunter2")], None),
    ];
    insta::assert_snapshot!(wrong.join("\n"), @r#"
    listen (from --listen): other machines can reach 0.0.0.0:7070, and there is no token. Set LATCHKEY_TOKEN, token_file or gateway_ca_file, or listen on 127.0.0.1.
    listen (from LATCHKEY_LISTEN): "localhost:7070" is not an IP address and a port. Write for example 127.0.0.1:7070, [::1]:7070, or 127.0.0.1:0 for any free port.
    metrics_listen (from --metrics-listen): "none" is not an IP address and a port. Write for example 127.0.0.1:7070, [::1]:7070, or 127.0.0.1:0 for any free port. `off` turns it off.
    store (from /etc/latchkey.toml:1): unknown store `mysql:`. Use sqlite:<file>, postgres://<host>/<database> or rediss://<host>:<port>.
    store (from --store): the URL contains a password, and other users can read flags. Set LATCHKEY_STORE, use the configuration file, or add ?password_file= to the URL.
    store_wait_s (from --store-wait-s): invalid value "3601". Write a number of seconds from 0 to 3600.
    store_wait_s (from LATCHKEY_STORE_WAIT_S): invalid value "30s". Write a number of seconds from 0 to 3600.
    log (from --log): error parsing level filter: expected one of "off", "error", "warn", "info", "debug", "trace", or a number 0-5. Write off, error, warn, info, debug or trace, or directives such as info,latchkey_state=debug.
    log_format (from --log-format): invalid value "xml". Write text or json.
    data_dir (from the default): neither XDG_DATA_HOME nor HOME is an absolute path. Set data_dir to a directory for the SQLite file, or set store.
    token_file (from --token-file): LATCHKEY_TOKEN is set too. Remove one of them.
    token_file (from --token-file): cannot read /nowhere: No such file or directory (os error 2). Check the path.
    token (from LATCHKEY_TOKEN): a token in line 1 is shorter than 16 characters. A token has at least 16 visible ASCII characters, for example from `openssl rand -hex 32`.
    "#);
}

/// They only work together.
const SSO_SETTINGS: [&str; 5] = [
    "admin_oidc_ca_file",
    "admin_oidc_client_id",
    "admin_oidc_client_secret_file",
    "admin_oidc_groups",
    "admin_oidc_issuer",
];

#[test]
fn single_sign_on_needs_a_provider_a_client_and_groups() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let secret = ("LATCHKEY_ADMIN_OIDC_CLIENT_SECRET_FILE", file.path().to_str().unwrap());
    let id = ("LATCHKEY_ADMIN_OIDC_CLIENT_ID", "latchkey");
    let groups = ("LATCHKEY_ADMIN_OIDC_GROUPS", "sre=viewer,cn=dba=operator+bodies@cards");
    let issuer = ["--admin-oidc-issuer", "https://login.example"];
    let sso = config(&issuer, &[id, secret, groups], None).unwrap().admin.unwrap().settings.sso;
    let rights = Rights::everywhere;
    let wanted = [
        ("sre", rights(Role::Viewer, false)),
        ("cn=dba", Rights { namespaces: vec!["cards".to_owned()], ..rights(Role::Operator, true) }),
    ];
    assert_eq!(sso.unwrap().groups, wanted.map(|(name, rights)| (name.to_owned(), rights)));
    let error = |issuer: &str, variables: &[(&str, &str)]| {
        error(&["--admin-oidc-issuer", issuer], variables, None)
    };
    let wrong = [
        config(&[], &[groups], None).unwrap_err(),
        error("https://login.example", &[id, secret]),
        error("http://login.example", &[id, secret, groups]),
        error("https://login.example", &[id, secret, (groups.0, "sre=viewer,dba=admin")]),
        error("https://login.example", &[id, secret, (groups.0, "sre=viewer+all")]),
    ];
    insta::assert_snapshot!(wrong.join("\n"), @r#"
    admin_oidc_groups (from LATCHKEY_ADMIN_OIDC_GROUPS): set admin_oidc_issuer, too.
    admin_oidc_issuer (from --admin-oidc-issuer): set admin_oidc_groups, too.
    admin_oidc_issuer (from --admin-oidc-issuer): invalid address "http://login.example". Write its issuer, for example https://login.example/realms/bank.
    admin_oidc_groups (from LATCHKEY_ADMIN_OIDC_GROUPS): invalid group "dba=admin". Write GROUP=viewer or GROUP=operator, then +bodies and @NAMESPACE if needed.
    admin_oidc_groups (from LATCHKEY_ADMIN_OIDC_GROUPS): invalid group "sre=viewer+all". Write GROUP=viewer or GROUP=operator, then +bodies and @NAMESPACE if needed.
    "#);
}

#[test]
fn errors_in_the_file_name_the_line() {
    let wrong = [
        error(&[], &[], Some("log = 'info'\nlisen = '127.0.0.1:1'\n")),
        error(&[], &[], Some("token = '0123456789abcdef'")),
        error(&[], &[], Some("store_wait_s = 4000\n")),
        error(&[], &[], Some("admin_redact = ['iban', 'card']\n")),
        error(&[], &[], Some("\nstore = 'redis://:hunter2@cache\n")),
        error(&[], &[("LATCHKEY_CONFIG", "/nowhere/latchkey.toml")], None),
    ];
    insta::assert_snapshot!(wrong.join("\n"), @r#"
    /etc/latchkey.toml:2: unknown field `lisen`. Use only, listen, metrics_listen, admin_listen, admin_base_path, admin_hosts, admin_trusted_proxies, admin_read_only, admin_environment, admin_stuck_after_s, admin_links, admin_redact, admin_oidc_issuer, admin_oidc_client_id, admin_oidc_client_secret_file, admin_oidc_groups, admin_oidc_ca_file, ask, ask_trial, lookup, ask_rate, ask_ca_file, notify_url, notify_ca_file, dashboard_url, webhook_secret_file, audit_retention_days, statistics, store, data_dir, store_wait_s, store_must_exist, token_file, secret_file, tls_cert_file, tls_key_file, gateway_ca_file, log, log_format, output_format.
    /etc/latchkey.toml:1: unknown field `token`. Use only, listen, metrics_listen, admin_listen, admin_base_path, admin_hosts, admin_trusted_proxies, admin_read_only, admin_environment, admin_stuck_after_s, admin_links, admin_redact, admin_oidc_issuer, admin_oidc_client_id, admin_oidc_client_secret_file, admin_oidc_groups, admin_oidc_ca_file, ask, ask_trial, lookup, ask_rate, ask_ca_file, notify_url, notify_ca_file, dashboard_url, webhook_secret_file, audit_retention_days, statistics, store, data_dir, store_wait_s, store_must_exist, token_file, secret_file, tls_cert_file, tls_key_file, gateway_ca_file, log, log_format, output_format.
    store_wait_s (from /etc/latchkey.toml:1): invalid value "4000". Write a number of seconds from 0 to 3600.
    /etc/latchkey.toml:1: `admin_redact` must be a string in quotes.
    /etc/latchkey.toml:2: invalid literal string, expected `'`
    cannot read /nowhere/latchkey.toml: No such file or directory (os error 2). Check the path.
    "#);
}

#[test]
fn errors_contain_no_secrets() {
    let wrong = [
        error(&[], &[], Some("store = 'mysql://ada:hunter2@db'")),
        error(&[], &[], Some("store = redis://:hunter2@cache")),
        error(&["--store", "redis://:hunter2@cache"], &[], None),
        error(&[], &[("LATCHKEY_STORE", "http://:hunter2@cache")], None),
        error(&[], &[("LATCHKEY_TOKEN", "hunter2")], None),
        error(&[], &[("LATCHKEY_TOKEN", "hunter2 hunter2\u{e9}0123456789")], None),
    ];
    for message in wrong {
        assert!(!message.contains("hunter2"), "{message}");
    }
}

#[test]
fn with_a_token_the_server_can_listen_on_any_address() {
    let opened = config(&["--listen", "0.0.0.0:7070"], &[TOKEN], None).unwrap();
    assert!(!opened.tokens.is_none());
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("token");
    std::fs::write(&path, "0123456789abcdef\n").unwrap();
    let flags = ["--listen", "[::]:7070", "--token-file", path.to_str().unwrap()];
    let opened = config(&flags, &[], None).unwrap();
    assert!(!opened.tokens.is_none() && opened.token_file.is_some());
}

#[test]
fn ignores_the_variables_of_kubernetes() {
    let kubernetes =
        [("LATCHKEY_PORT", "tcp://10.0.0.1:7070"), ("LATCHKEY_SERVICE_HOST", "10.0.0.1")];
    assert!(config(&[], &kubernetes, None).is_ok());
}

#[test]
fn the_manual_explains_flags_and_variables() {
    let page = include_str!("../../../../docs/settings.md");
    let (flag, variable) = (flag("log_format"), variable("log_format"));
    for name in [flag.as_str(), &variable, "LATCHKEY_CONFIG", "--config", "LATCHKEY_TOKEN"] {
        assert!(page.contains(&format!("`{name}`")), "the manual does not mention {name}");
    }
}

#[test]
fn sqlite_synchronous_is_an_error_that_says_what_to_write_instead() {
    let url = "sqlite:/path/to/state.sqlite?synchronous=normal";
    for (origin, message) in [
        ("--sqlite-synchronous", error(&["--sqlite-synchronous", "normal"], &[], None)),
        (
            "LATCHKEY_SQLITE_SYNCHRONOUS",
            error(&[], &[("LATCHKEY_SQLITE_SYNCHRONOUS", "full")], None),
        ),
        (
            "/etc/latchkey.toml:1",
            error(&["--store", url], &[], Some("sqlite_synchronous = 'full'")),
        ),
    ] {
        assert!(message.starts_with(&format!("sqlite_synchronous (from {origin}): ")), "{message}");
        assert!(message.contains("was removed") && message.contains(url), "{message}");
    }

    let store = config(&["--store", url], &[], None).unwrap().store;
    assert_eq!(store.option("synchronous"), Some("normal"));
}

/// `Debug` hides their values, so they have their own tests.
const WEBHOOK_SETTINGS: [&str; 9] = [
    "ask",
    "ask_ca_file",
    "ask_rate",
    "ask_trial",
    "dashboard_url",
    "lookup",
    "notify_ca_file",
    "notify_url",
    "webhook_secret_file",
];

const WEBHOOK_SECRET: (&str, &str) =
    ("LATCHKEY_WEBHOOK_SECRET", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw");

#[test]
fn webhook_settings_are_flags_variables_and_fields() {
    let secret = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&secret, format!("{}\n", WEBHOOK_SECRET.1)).unwrap();
    let (pay, refund) = ("pay=http://127.0.0.1:1/a?b=c", "eu/refund=https://127.0.0.2/");
    let others = [
        ("ask_trial", "order=http://127.0.0.3/"),
        ("ask_rate", "7"),
        ("notify_url", "https://127.0.0.4/hunter2"),
        ("dashboard_url", "https://127.0.0.5/ops/"),
        ("webhook_secret_file", secret.path().to_str().unwrap()),
    ];
    let mut flags = vec![format!("--ask={pay}"), format!("--ask={refund}")];
    let mut variables = vec![(variable("ask"), format!("{pay} {refund}"))];
    let mut file = format!("ask = [{pay:?}, {refund:?}]\n");
    for (name, value) in others {
        flags.push(format!("{}={value}", flag(name)));
        variables.push((variable(name), value.to_owned()));
        let quote = if name == "ask_rate" { "" } else { "'" };
        file += &format!("{name} = {quote}{value}{quote}\n");
    }
    let flags: Vec<_> = flags.iter().map(String::as_str).collect();
    let variables: Vec<_> =
        variables.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    for config in
        [config(&flags, &[], None), config(&[], &variables, None), config(&[], &[], Some(&file))]
    {
        let config = config.unwrap();
        assert!(!format!("{config:?}").contains("hunter2"));
        for webhooks in [config.webhooks, config.admin.unwrap().settings.webhooks] {
            assert_eq!(webhooks.asked.find("us", "pay").unwrap().url, "http://127.0.0.1:1/a?b=c");
            assert!(webhooks.asked.decides("eu", "refund"));
            assert!(webhooks.asked.find("us", "order").unwrap().is_trial);
            assert_eq!(webhooks.ask_rate, 7);
            assert_eq!(webhooks.notify_url.unwrap().expose(), "https://127.0.0.4/hunter2");
            assert_eq!(webhooks.dashboard_url.unwrap(), "https://127.0.0.5/ops");
            assert!(!webhooks.secrets.is_empty());
        }
    }
}

#[test]
fn webhook_errors_say_what_to_do_and_quote_no_url_or_secret() {
    let ask = "--ask=pay=http://127.0.0.1/hunter2";
    let notify = "--notify-url=http://127.0.0.1/hunter2";
    let signed = |flags: &[&str]| error(flags, &[WEBHOOK_SECRET], None);
    for (message, wanted) in [
        (
            error(&[ask], &[], None),
            "ask (from --ask): questions are signed, and there is no secret.",
        ),
        (error(&[ask], &[(WEBHOOK_SECRET.0, "hunter2")], None), "invalid secret"),
        (error(&[ask, "--webhook-secret-file=/nowhere"], &[], None), "cannot read /nowhere"),
        (signed(&["--webhook-secret-file=/nowhere"]), "Remove one of them."),
        (signed(&["--ask=http://127.0.0.1/?hunter2=a"]), "RULE=URL"),
        (signed(&["--ask=pay=127.0.0.1/hunter2"]), "`pay`"),
        (signed(&["--ask=pay=http://127.0.0.1:99999/hunter2"]), "invalid"),
        (signed(&[ask, ask]), "two addresses"),
        (signed(&[ask, "--ask-trial=pay=http://127.0.0.1/hunter2"]), "(from --ask-trial)"),
        (signed(&[ask, "--admin-read-only"]), "Turn off admin_read_only"),
        (signed(&[ask, "--admin-listen=off"]), "Set admin_listen"),
        (signed(&[notify, "--admin-listen=off"]), "Set admin_listen"),
        (signed(&["--ask-ca-file=/missing.pem"]), "cannot use /missing.pem"),
        (signed(&["--notify-ca-file=/dev/null"]), "contains no PEM certificate"),
        (signed(&["--notify-url=127.0.0.1/hunter2"]), "does not begin with http"),
        (signed(&["--dashboard-url=http://ada:hunter2@127.0.0.1"]), "more than a host and a path"),
        (signed(&["--ask-rate=0"]), "from 1 to 1000"),
    ] {
        assert!(message.contains(wanted) && !message.contains("hunter2"), "{message}");
    }
}

#[test]
fn only_a_process_that_asks_needs_the_webhook_secret() {
    let state = config(&["--only=state", "--ask=pay=http://127.0.0.1/"], &[], None).unwrap();
    assert!(state.admin.is_none() && state.webhooks.asked.decides("default", "pay"));
    assert!(config(&["--notify-url=http://127.0.0.1/"], &[], None).is_ok());
}
