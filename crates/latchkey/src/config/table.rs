//! The name, default and help of each setting of `latchkey serve`. Each is a flag, a variable and a
//! field of the file.

/// The definition of one setting.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Row {
    /// The field of the file. The names of the flag and the variable follow from it.
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    /// Empty if the setting has no default.
    pub(crate) default: &'static str,
    pub(crate) help: &'static str,
    /// A value for the manual, or empty if the help and the default say enough.
    pub(crate) example: &'static str,
}

/// The kind of a setting's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Boolean,
    Seconds,
    Days,
    /// A string, with the word that stands for it in the help, as in `--listen <ADDRESS>`.
    Text(&'static str),
    /// A number that is not a time.
    Count,
    /// Strings that are separated by white space. The flag can be repeated, and the field can be an
    /// array. Has its word for the help, like `Text`.
    List(&'static str),
}

/// Defines a constant for each row, and a list of all these rows.
macro_rules! table {
    ($(#[$comment:meta])* $list:ident; $($name:ident = $row:expr;)+) => {
        $(pub(crate) const $name: Row = $row;)+

        $(#[$comment])*
        pub(crate) const $list: &[Row] = &[$($name),+];
    };
}

table! {
    /// The settings, in the order of the help.
    SETTINGS;

    ONLY = Row {
        name: "only",
        kind: Kind::Text("PART"),
        default: "",
        help: "`only` runs just the `state` endpoint for gateways, or just the `admin` API \
               [default: both]",
        example: "state",
    };
    LISTEN = Row {
        name: "listen",
        kind: Kind::Text("ADDRESS"),
        default: "127.0.0.1:7070",
        help: "`listen` is the IP address and port that gateways call. Port 0 is any free port",
        example: "",
    };
    METRICS_LISTEN = Row {
        name: "metrics_listen",
        kind: Kind::Text("ADDRESS"),
        default: "127.0.0.1:7071",
        help: "`metrics_listen` is the IP address and port for metrics, or `off`",
        example: "",
    };
    ADMIN_LISTEN = Row {
        name: "admin_listen",
        kind: Kind::Text("ADDRESS"),
        default: "127.0.0.1:7072",
        help: "`admin_listen` is the admin API's IP address and port, or `off`",
        example: "",
    };
    ADMIN_BASE_PATH = Row {
        name: "admin_base_path",
        kind: Kind::Text("PATH"),
        default: "",
        help: "`admin_base_path` prefixes the admin API's paths behind a proxy, for example with \
               `/latchkey`",
        example: "",
    };
    ADMIN_HOSTS = Row {
        name: "admin_hosts",
        kind: Kind::Text("HOSTS"),
        default: "",
        help: "`admin_hosts` lists the host names of the admin API or its proxy, separated by \
               commas",
        example: "latchkey.bank.example,latchkey.internal",
    };
    ADMIN_TRUSTED_PROXIES = Row {
        name: "admin_trusted_proxies",
        kind: Kind::Text("NETWORKS"),
        default: "",
        help: "`admin_trusted_proxies` lists proxies whose X-Forwarded-For names the client, as \
               comma-separated addresses or networks",
        example: "127.0.0.1,127.0.1.0/24",
    };
    ADMIN_READ_ONLY = Row {
        name: "admin_read_only",
        kind: Kind::Boolean,
        default: "false",
        help: "`admin_read_only` makes the admin API reject all changes",
        example: "",
    };
    ADMIN_ENVIRONMENT = Row {
        name: "admin_environment",
        kind: Kind::Text("NAME"),
        default: "",
        help: "`admin_environment` names this deployment, for example `production`",
        example: "",
    };
    ADMIN_STUCK_AFTER_S = Row {
        name: "admin_stuck_after_s",
        kind: Kind::Seconds,
        default: "300",
        help: "Requests that run longer than `admin_stuck_after_s` count as stuck",
        example: "",
    };
    ADMIN_LINKS = Row {
        name: "admin_links",
        kind: Kind::Text("LINKS"),
        default: "",
        help: "`admin_links` adds links to your tools to each key's page. Separate links such as \
               `Logs=https://logs.example/?q={identity}` with spaces",
        example: "",
    };
    ADMIN_REDACT = Row {
        name: "admin_redact",
        kind: Kind::Text("NAMES"),
        default: latchkey_admin_api::REDACTED,
        help: "`admin_redact` lists fields of stored bodies that the admin API never shows. Your \
               comma-separated `admin_redact` replaces the default list",
        example: "account_number,authorization,card,card_number,cvc,cvv,email,iban,number,othr,pan,password,secret,token",
    };
    ADMIN_OIDC_ISSUER = Row {
        name: "admin_oidc_issuer",
        kind: Kind::Text("URL"),
        default: "",
        help: "`admin_oidc_issuer` is the OpenID provider for the dashboard's single sign-on",
        example: "https://login.bank.example/realms/staff",
    };
    ADMIN_OIDC_CLIENT_ID = Row {
        name: "admin_oidc_client_id",
        kind: Kind::Text("ID"),
        default: "",
        help: "`admin_oidc_client_id` is Latchkey's client id at the OpenID provider",
        example: "",
    };
    ADMIN_OIDC_CLIENT_SECRET_FILE = Row {
        name: "admin_oidc_client_secret_file",
        kind: Kind::Text("FILE"),
        default: "",
        help: "`admin_oidc_client_secret_file` holds Latchkey's OpenID client secret",
        example: "",
    };
    ADMIN_OIDC_GROUPS = Row {
        name: "admin_oidc_groups",
        kind: Kind::Text("GROUPS"),
        default: "",
        help: "`admin_oidc_groups` lists the groups that may sign in, for example \
               `payments-oncall=operator+bodies,sre=viewer@cards`",
        example: "",
    };
    ADMIN_OIDC_CA_FILE = Row {
        name: "admin_oidc_ca_file",
        kind: Kind::Text("FILE"),
        default: "",
        help: "`admin_oidc_ca_file` holds additional CA certificates (PEM) to trust for the OpenID \
               provider",
        example: "",
    };
    ASK = Row {
        name: "ask",
        kind: Kind::List("RULE=URL"),
        default: "",
        help: "`ask` is the URL that the server asks about a rule's unknown outcomes. The rule \
               needs `on_ambiguous: ask`. `ask` is repeatable. Write `NAMESPACE/RULE=URL` to ask \
               only about one namespace's keys",
        example: "payments=https://payments.internal/latchkey",
    };
    ASK_TRIAL = Row {
        name: "ask_trial",
        kind: Kind::List("RULE=URL"),
        default: "",
        help: "`ask_trial` works like `ask`, but only shows your service's answers, and an \
               operator decides each key. `ask_trial` is repeatable",
        example: "refunds=https://payments.internal/latchkey",
    };
    LOOKUP = Row {
        name: "lookup",
        kind: Kind::List("RULE=FILE"),
        default: "",
        help: "`lookup` names a JSON file that says how to find a rule's stuck keys in your API. \
               If your API shows that a request went through, the server resolves its key. \
               `lookup` is repeatable",
        example: "payouts=lookup.json",
    };
    ASK_RATE = Row {
        name: "ask_rate",
        kind: Kind::Count,
        default: "50",
        help: "`ask_rate` limits how often per second the server asks each URL about stuck keys",
        example: "",
    };
    ASK_CA_FILE = Row {
        name: "ask_ca_file",
        kind: Kind::Text("FILE"),
        default: "",
        help: "`ask_ca_file` holds additional CA certificates (PEM) to trust for the URLs in \
               `ask`, `ask_trial` and `lookup`",
        example: "",
    };
    NOTIFY_URL = Row {
        name: "notify_url",
        kind: Kind::Text("URL"),
        default: "",
        help: "`notify_url` receives the server's notifications, for example as a Slack incoming \
               webhook",
        example: "https://chat.example/hooks/abc",
    };
    NOTIFY_CA_FILE = Row {
        name: "notify_ca_file",
        kind: Kind::Text("FILE"),
        default: "",
        help: "`notify_ca_file` holds additional CA certificates (PEM) to trust for `notify_url`",
        example: "",
    };
    DASHBOARD_URL = Row {
        name: "dashboard_url",
        kind: Kind::Text("URL"),
        default: "",
        help: "`dashboard_url` is the dashboard's external URL, for links in notifications",
        example: "https://latchkey.bank.example",
    };
    WEBHOOK_SECRET_FILE = Row {
        name: "webhook_secret_file",
        kind: Kind::Text("FILE"),
        default: "",
        help: "`webhook_secret_file` holds the secret that signs the server's questions and \
               notifications",
        example: "",
    };
    AUDIT_RETENTION_DAYS = Row {
        name: "audit_retention_days",
        kind: Kind::Days,
        default: "400",
        help: "`audit_retention_days` is how long the server keeps the audit log",
        example: "",
    };
    STATISTICS = Row {
        name: "statistics",
        kind: Kind::Boolean,
        default: "true",
        help: "`statistics` keeps statistics by rule and client for 30 days",
        example: "",
    };
    STORE = Row {
        name: "store",
        kind: Kind::Text("STORE"),
        default: "",
        help: "`store` says where keys are kept: sqlite:<file>, postgres://<host>/<database> or \
               rediss://<host> [default: a SQLite file in the data directory]",
        example: "postgres://latchkey@db.internal/latchkey?password_file=/run/secrets/db",
    };
    DATA_DIR = Row {
        name: "data_dir",
        kind: Kind::Text("DIRECTORY"),
        default: "",
        help: "`data_dir` is the SQLite file's directory [default: $XDG_DATA_HOME/latchkey or \
               ~/.local/share/latchkey]",
        example: "",
    };
    STORE_WAIT_S = Row {
        name: "store_wait_s",
        kind: Kind::Seconds,
        default: "30",
        help: "`store_wait_s` is how long a starting server waits for an unavailable store",
        example: "",
    };
    STORE_MUST_EXIST = Row {
        name: "store_must_exist",
        kind: Kind::Boolean,
        default: "false",
        help: "`store_must_exist` keeps the server from starting with a new or empty store",
        example: "",
    };
    TOKEN_FILE = Row {
        name: "token_file",
        kind: Kind::Text("FILE"),
        default: "",
        help: "`token_file` holds the token that gateways must send. Operators have tokens of \
               their own",
        example: "/run/secrets/latchkey-token",
    };
    SECRET_FILE = Row {
        name: "secret_file",
        kind: Kind::Text("FILE"),
        default: "",
        help: "`secret_file` holds the secret with which gateways encrypt responses. The server \
               needs it to read and record responses",
        example: "",
    };
    TLS_CERT_FILE = Row {
        name: "tls_cert_file",
        kind: Kind::Text("FILE"),
        default: "",
        help: "`tls_cert_file` holds the certificate (PEM) of all listeners, and turns on TLS",
        example: "",
    };
    TLS_KEY_FILE = Row {
        name: "tls_key_file",
        kind: Kind::Text("FILE"),
        default: "",
        help: "`tls_key_file` holds the private key (PEM) of `tls_cert_file`",
        example: "",
    };
    GATEWAY_CA_FILE = Row {
        name: "gateway_ca_file",
        kind: Kind::Text("FILE"),
        default: "",
        help: "`gateway_ca_file` holds the CA (PEM) for mutual TLS, from which gateways must \
               present a client certificate",
        example: "",
    };
    LOG = Row {
        name: "log",
        kind: Kind::Text("FILTER"),
        default: "info",
        help: "`log` sets the log level, or directives such as `info,latchkey_state=debug`",
        example: "",
    };
    LOG_FORMAT = Row {
        name: "log_format",
        kind: Kind::Text("FORMAT"),
        default: "text",
        help: "`log_format` is `text`, or `json` for a JSON object per line",
        example: "",
    };
    OUTPUT_FORMAT = Row {
        name: "output_format",
        kind: Kind::Text("FORMAT"),
        default: "auto",
        help: "`output_format` formats the listen addresses on standard output as `text`, `json` \
               or `auto`. `auto` follows `log_format` if standard output ends up in the logs",
        example: "",
    };
}

table! {
    /// Settings that are errors, with what to write instead. An unknown variable only gets a
    /// warning, which is too little for a setting about durability.
    REMOVED;

    SQLITE_SYNCHRONOUS = Row {
        name: "sqlite_synchronous",
        kind: Kind::Text("MODE"),
        default: "",
        help: "Put the mode into the URL in `store` instead, as in \
               sqlite:/path/to/state.sqlite?synchronous=normal. The default is full.",
        example: "",
    };
}

/// All settings, also the removed ones.
pub(super) fn all_rows() -> impl Iterator<Item = Row> {
    SETTINGS.iter().chain(REMOVED).copied()
}

/// The variables that other commands and gateways read, or that hold secrets. Each name follows
/// `LATCHKEY_`, and has its text for the manual.
pub(crate) const OTHER_VARIABLES: [(&str, &str); 9] = [
    (
        "SECRET",
        "The gateways' secret. Gateways encrypt stored responses with it. The server needs it to \
         show and record responses, and to sign the audit log.",
    ),
    ("TOKEN", "The token that gateways send to the server. Set it for both."),
    ("WEBHOOK_SECRET", "The secret with which the server signs questions and notifications."),
    (
        "ADMIN_TOKEN",
        "Your own token, for `latchkey keys` and the other commands that call the server.",
    ),
    ("SERVER", "The address of the admin API for these commands, as `--server`."),
    ("CA_FILE", "A file with another authority that these commands trust, as `--ca-file`."),
    (
        "API_KEYS",
        "Your clients' API keys, as `CLIENT:KEY,CLIENT:KEY`. `latchkey envoy-config` writes them \
         into the configuration that it prints.",
    ),
    ("ENVOY", "The Envoy program that `latchkey up` starts, as `--envoy`."),
    ("CONFIG", "The TOML file with the server's settings, as `--config`."),
];
