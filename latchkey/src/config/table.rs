//! The settings of `latchkey serve`. Each one is a flag, a variable and a field of the file.

/// The name, the kind of value, the default and the help of each setting.
pub(super) const SETTINGS: [(&str, &str, &str, &str); 30] = [
    ("only", "PART", "", "Run only the `state` endpoint or only the `admin` API [default: both]"),
    (
        "listen",
        "ADDRESS",
        "127.0.0.1:7070",
        "IP address and port for filters. Port 0 is any free port",
    ),
    ("metrics_listen", "ADDRESS", "127.0.0.1:7071", "IP address and port for metrics, or `off`"),
    (
        "admin_listen",
        "ADDRESS",
        "127.0.0.1:7072",
        "IP address and port for the admin API, or `off`",
    ),
    (
        "admin_base_path",
        "PATH",
        "",
        "Prefix of the admin API's paths behind a proxy, for example `/latchkey`",
    ),
    (
        "admin_hosts",
        "HOSTS",
        "",
        "Host names of the admin API or of a proxy in front, separated by commas",
    ),
    (
        "admin_trusted_proxies",
        "NETWORKS",
        "",
        "Proxies whose X-Forwarded-For names the client: addresses or networks, separated by commas",
    ),
    ("admin_read_only", "BOOLEAN", "false", "Reject all changes in the admin API"),
    ("admin_environment", "NAME", "", "Name of this deployment, for example `production`"),
    ("admin_stuck_after_s", "SECONDS", "300", "Requests that run for longer count as stuck"),
    (
        "admin_links",
        "LINKS",
        "",
        "Links from a key, for example `Logs=https://logs.example/?q={identity}`, separated by spaces",
    ),
    (
        "admin_redact",
        "NAMES",
        latchkey_admin_api::REDACTED,
        "Fields of stored bodies that the admin API never shows, separated by commas",
    ),
    ("admin_oidc_issuer", "URL", "", "OpenID provider for single sign-on in the dashboard"),
    ("admin_oidc_client_id", "ID", "", "This server's client id at the OpenID provider"),
    ("admin_oidc_client_secret_file", "FILE", "", "File with the client secret"),
    (
        "admin_oidc_groups",
        "GROUPS",
        "",
        "Groups that may sign in, for example `payments-oncall=operator+bodies,sre=viewer@cards`",
    ),
    ("audit_retention_days", "DAYS", "400", "How long the audit log is kept"),
    ("statistics", "BOOLEAN", "true", "Keep statistics by rule and client for a day"),
    (
        "store",
        "STORE",
        "",
        "The store: sqlite:<file>, postgres://<host>/<database> or redis://<host> [default: a SQLite \
         file in the data directory]",
    ),
    (
        "data_dir",
        "DIRECTORY",
        "",
        "Directory of the SQLite file [default: $XDG_DATA_HOME/latchkey or ~/.local/share/latchkey]",
    ),
    (
        "store_wait_s",
        "SECONDS",
        "30",
        "How long to wait at the start for a store that is unavailable",
    ),
    ("store_must_exist", "BOOLEAN", "false", "Do not start with a store that is new or empty"),
    ("token_file", "FILE", "", "File with the token that filters must send"),
    ("secret_file", "FILE", "", "File with the gateways' secret, to read and record responses"),
    ("tls_cert_file", "FILE", "", "Certificate of all listeners, PEM. Turns on TLS"),
    ("tls_key_file", "FILE", "", "Private key of the certificate, PEM"),
    (
        "gateway_ca_file",
        "FILE",
        "",
        "Authority of the gateways' certificates, PEM. Only gateways with one can connect",
    ),
    ("log", "FILTER", "info", "Log level, or directives such as `info,latchkey_state=debug`"),
    ("log_format", "FORMAT", "text", "`text`, or `json` for a JSON object per line"),
    (
        "output_format",
        "FORMAT",
        "auto",
        "The addresses on standard output: `text`, `json`, or `auto` for the logs' format if both go to one place",
    ),
];

/// Settings of earlier versions, without help. The module `deprecated` applies them.
pub(super) const DEPRECATED: [(&str, &str, &str, &str); 1] =
    [("sqlite_synchronous", "MODE", "", "")];
