//! `latchkey envoy-config --into`: what it prints, and what it does to the user's files.

use std::fs::{self, File, Permissions};
use std::io::Write as _;
use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use latchkey_core::http::problem::Kind;

const ENVOY: &str = r#"# Our gateway
static_resources:
  listeners:
  - name: public
    address: { socket_address: { address: 127.0.0.1, port_value: 10000 } }
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: public
          route_config:
            virtual_hosts:
            - name: api
              domains: ["*"]
              routes:
              - match: { prefix: / }
                route: { cluster: payments } # the only service
          http_filters:
          - name: envoy.filters.http.router
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
  clusters:
  - name: payments
    load_assignment:
      cluster_name: payments
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 8080 } } }
"#;

const ADD: &str = "--into envoy.yaml --path /v1/payments --client-fixed shop";

const APPLY: &str = "--into envoy.yaml --config rules.json --write";

/// A folder with the user's `envoy.yaml`.
struct Folder(tempfile::TempDir);

struct Run {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

impl Folder {
    fn new() -> Self {
        let folder = Self(tempfile::tempdir().unwrap());
        fs::write(folder.path("envoy.yaml"), ENVOY).unwrap();
        folder
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// The file of rules that `envoy.yaml` loads.
    fn rules_file(&self) -> String {
        let text = self.read("envoy.yaml");
        let start = text.find("latchkey/rules-").unwrap();
        text[start..].split_inclusive(".yaml").next().unwrap().to_owned()
    }

    fn rules(&self) -> String {
        self.read(&self.rules_file())
    }

    fn names(&self) -> Vec<String> {
        let entries = fs::read_dir(self.0.path()).unwrap();
        let mut names: Vec<_> =
            entries.map(|it| it.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_latchkey"));
        command.arg("envoy-config").args(line.split(' ')).current_dir(self.0.path());
        command.env_remove("LATCHKEY_SECRET").env_remove("LATCHKEY_TOKEN");
        command
    }

    fn run(&self, line: &str) -> Run {
        run(&mut self.command(line))
    }

    /// Writes `rules.json`, with the fields `top` above its rule.
    fn write_rules(&self, top: &str) {
        let rule =
            r#"{"name": "payments", "paths": ["/v1/payments"], "client": {"fixed": "shop"}}"#;
        fs::write(self.path("rules.json"), format!(r#"{{{top} "rules": [{rule}]}}"#)).unwrap();
    }

    /// Runs the command at a pseudo-terminal, whose screen becomes `stdout`.
    fn at_terminal(&self, line: &str, typed: &str) -> Run {
        const SPAWN: &str = "import os, pty, signal, sys; signal.alarm(300); \
                             sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))";
        let (keyboard, mut keys) = std::io::pipe().unwrap();
        keys.write_all(typed.as_bytes()).unwrap();
        drop(keys);
        let mut python = Command::new("python3");
        python.args(["-c", SPAWN, env!("CARGO_BIN_EXE_latchkey"), "envoy-config"]);
        run(python.args(line.split(' ')).current_dir(self.0.path()).stdin(Stdio::from(keyboard)))
    }

    #[track_caller]
    fn succeed(&self, line: &str) -> Run {
        let run = self.run(line);
        assert_eq!(run.code, Some(0), "{}", run.stderr);
        run
    }

    #[track_caller]
    fn assert_untouched(&self) {
        assert_eq!(self.names(), ["envoy.yaml"]);
        assert_eq!(self.read("envoy.yaml"), ENVOY);
    }
}

fn run(command: &mut Command) -> Run {
    let output = command.output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    Run { code: output.status.code(), stdout, stderr }
}

#[test]
fn printing_and_the_diff_write_nothing() {
    let folder = Folder::new();
    let printed = folder.succeed(ADD).stdout;
    assert!(printed.starts_with("# Our gateway\n") && printed.contains("# the only service\n"));
    let diff = folder.succeed(&format!("{ADD} --diff")).stdout;
    assert!(diff.starts_with("--- envoy.yaml\n+++ envoy.yaml\n@@ "), "{diff}");
    assert!(diff.lines().any(|line| line.starts_with('+') && line.contains("/v1/payments")));
    folder.assert_untouched();
}

#[test]
fn a_script_can_drop_a_protection_and_gets_the_warning_last() {
    let folder = Folder::new();
    folder.succeed(&format!("{ADD} --timeout-ms 90000 --write"));
    assert!(!folder.succeed(ADD).stderr.contains("timeout_ms"));
    folder.write_rules("");
    for line in [&APPLY.replace("--write", "--diff"), APPLY] {
        let notes = folder.succeed(line).stderr;
        assert!(notes.lines().last().unwrap().contains(r#""timeout_ms": 90000"#), "{notes}");
    }
    assert!(!folder.read("envoy.yaml").contains("90000"));
}

#[test]
fn a_terminal_asks_only_before_it_drops_a_protection_and_the_default_is_no() {
    const QUESTION: &str = "Continue? [y/N]";
    let folder = Folder::new();
    folder.write_rules("");
    assert_eq!(folder.at_terminal(APPLY, "\n").code, Some(0));
    folder.write_rules(r#""mode": "observe","#);
    let before = (folder.names(), folder.rules());
    assert!(
        !folder.at_terminal(&APPLY.replace("--write", "--diff"), "\n").stdout.contains(QUESTION)
    );
    for answer in ["\n", "n\n", "what\n", "\u{4}"] {
        let refused = folder.at_terminal(APPLY, answer);
        let (warning, _) = refused.stdout.split_once(QUESTION).unwrap();
        assert!(warning.contains(r#""mode": "enforce""#), "{warning}");
        assert_eq!(refused.code, Some(1));
        assert_eq!((folder.names(), folder.rules()), before);
    }
    assert_eq!(folder.at_terminal(APPLY, "y\n").code, Some(0));
    assert!(folder.rules().contains("observe"));
}

#[test]
fn git_takes_no_file_with_secrets() {
    let folder = Folder::new();
    fs::write(folder.path(".gitignore"), "*.wasm").unwrap();
    folder.succeed(&format!("{ADD} --write"));
    let list = folder.read(".gitignore");
    folder.succeed(&format!("{ADD} --path /v1/refunds --write"));
    assert_eq!(folder.read(".gitignore"), list);

    let mut print = folder.command("--upstream 127.0.0.1:8080");
    print.env("LATCHKEY_API_KEYS", "acme:0123456789abcdef");
    assert_eq!(run(print.stdout(File::create(folder.path("new.yaml")).unwrap())).code, Some(0));
    let git =
        |line: &str| run(Command::new("git").args(line.split(' ')).current_dir(folder.0.path()));
    git("init");
    let taken = git("ls-files --others --exclude-standard --exclude latchkey/*.yaml").stdout;
    assert_eq!(taken, ".gitignore\nenvoy.yaml\n");
}

#[test]
fn a_second_secret_is_added_and_servers_are_told_their_own_variable() {
    let folder = Folder::new();
    let first = r#"{"id": "1", "env": "LATCHKEY_SECRET"}"#;
    folder.write_rules(&format!(r#""secrets": [{first}],"#));
    folder.succeed(APPLY);
    let secrets = folder.read("latchkey.env");
    folder.write_rules(&format!(
        r#""secrets": [{first}, {{"id": "2", "env": "LATCHKEY_SECRET_2"}}],"#
    ));
    let notes = folder.succeed(APPLY).stderr;
    assert!(notes.contains("to their LATCHKEY_SECRET,"), "{notes}");
    assert!(folder.read("latchkey.env").starts_with(&format!("{secrets}LATCHKEY_SECRET_2=")));
}

#[test]
fn an_init_container_gets_only_the_filter() {
    let folder = Folder::new();
    assert_eq!(folder.run("--filter filter.wasm --config rules.json --write").code, Some(2));
    assert_eq!(folder.run("--filter envoy.yaml --write").code, Some(2));
    folder.assert_untouched();
    for _restart in 0..2 {
        let done = folder.succeed("--filter filter.wasm --write");
        assert_eq!((done.stdout.as_str(), done.stderr.lines().count()), ("", 1));
    }
    assert_eq!(folder.names(), ["envoy.yaml", "filter.wasm"]);
    assert!(fs::read(folder.path("filter.wasm")).unwrap().starts_with(b"\0asm"));
}

#[test]
fn standard_input_and_a_file_of_rules_give_the_same_as_flags() {
    let folder = Folder::new();
    let rules = serde_json::json!({ "rules": [{
        "name": "payments", "paths": ["/v1/payments"], "client": { "fixed": "shop" },
    }] });
    // The new file keeps the layout of the rules, so they need the layout that flags get.
    fs::write(folder.path("rules.json"), format!("{rules:#}")).unwrap();
    let input = File::open(folder.path("envoy.yaml")).unwrap();
    let piped = run(folder.command("--into - --config rules.json").stdin(input));
    assert_eq!(piped.stdout, folder.succeed(ADD).stdout, "{}", piped.stderr);
}

#[test]
fn writing_keeps_one_backup_and_a_second_run_writes_nothing() {
    let folder = Folder::new();
    assert_eq!(folder.succeed(&format!("{ADD} --write")).stdout, "");
    assert_eq!(folder.read("envoy.yaml.bak"), ENVOY);
    let first_file = folder.read("envoy.yaml");
    let (rules_file, first_rules) = (folder.rules_file(), folder.rules());
    let written = [
        ".gitignore",
        "envoy.yaml",
        "envoy.yaml.bak",
        "latchkey",
        "latchkey.env",
        "latchkey_plugin.wasm",
    ];
    assert_eq!(folder.names(), written);

    assert!(folder.succeed("--into envoy.yaml --write").stderr.contains("up to date"));
    assert_eq!(folder.succeed("--into envoy.yaml --diff").stdout, "");
    assert_eq!(folder.names(), written);

    folder.succeed(&format!("{ADD} --path /v1/refunds --write"));
    assert_eq!(folder.read("envoy.yaml.bak"), first_file);
    assert_eq!(folder.names(), written);
    assert_eq!(folder.read(&rules_file), first_rules, "a running Envoy watches that file");
}

#[test]
fn two_envoy_files_in_one_directory_keep_their_own_rules_and_check_compares_them() {
    let folder = Folder::new();
    fs::write(folder.path("staging.yaml"), ENVOY).unwrap();
    folder.succeed(&format!("{ADD} --write"));
    folder.succeed(&format!("{ADD} --write").replace("envoy.yaml", "staging.yaml"));
    assert!(!folder.read("staging.yaml").contains(&folder.rules_file()));

    folder.succeed("--into envoy.yaml --observe --write");
    let mut check = Command::new(env!("CARGO_BIN_EXE_latchkey"));
    check.args(["check", "--envoy", "envoy.yaml", "--against", "envoy.yaml.bak"]);
    let found = run(check.current_dir(folder.0.path())).stdout;
    assert!(found.contains("keys-forgotten"), "{found}");
}

#[test]
fn a_printed_file_has_its_rules_inside_and_a_written_one_needs_its_folder() {
    let folder = Folder::new();
    folder.succeed(&format!("{ADD} --write --envoy-dir /etc/envoy"));
    assert!(folder.read("envoy.yaml").contains("path: /etc/envoy/latchkey/rules-"));
    let printed = folder.succeed("--into envoy.yaml").stdout;
    assert!(printed.contains("/v1/payments") && !printed.contains("config_discovery"));

    let rules_file = folder.rules_file();
    fs::remove_file(folder.path(&rules_file)).unwrap();
    let refused = folder.run(&format!("{ADD} --write"));
    assert!(refused.code == Some(2) && refused.stderr.contains(&rules_file), "{}", refused.stderr);
}

#[test]
fn an_update_keeps_the_filters_path_and_makes_no_second_secret() {
    let folder = Folder::new();
    folder.succeed(&format!("{ADD} --write --filter /opt/filter.wasm --state 127.0.0.9:7171"));
    fs::remove_file(folder.path("latchkey.env")).unwrap();
    folder.succeed(&format!("{ADD} --path /v1/refunds --write"));
    let text = folder.read("envoy.yaml");
    assert!(["/opt/filter.wasm", "127.0.0.9", "/v1/refunds"].iter().all(|it| text.contains(it)));
    assert_eq!(folder.names(), [".gitignore", "envoy.yaml", "envoy.yaml.bak"]);
}

#[test]
fn writing_keeps_a_link_and_the_permissions() {
    let folder = Folder::new();
    fs::rename(folder.path("envoy.yaml"), folder.path("real.yaml")).unwrap();
    symlink("real.yaml", folder.path("envoy.yaml")).unwrap();
    fs::set_permissions(folder.path("real.yaml"), Permissions::from_mode(0o640)).unwrap();
    folder.succeed(&format!("{ADD} --write"));
    assert!(folder.path("envoy.yaml").is_symlink());
    assert!(folder.read("real.yaml").contains("latchkey"));
    for name in ["real.yaml", "real.yaml.bak", &folder.rules_file()] {
        assert_eq!(fs::metadata(folder.path(name)).unwrap().permissions().mode() & 0o777, 0o640);
    }
}

#[test]
fn output_into_the_same_file_is_explained() {
    let folder = Folder::new();
    let appended = File::options().append(true).open(folder.path("envoy.yaml")).unwrap();
    if cfg!(target_os = "linux") {
        assert_eq!(run(folder.command(ADD).stdout(appended)).code, Some(2));
        folder.assert_untouched();
    }
    let emptied = File::create(folder.path("envoy.yaml")).unwrap();
    let failed = run(folder.command(ADD).stdout(emptied));
    assert_eq!(failed.code, Some(2));
    assert!(failed.stderr.contains("your shell emptied the file"), "{}", failed.stderr);
}

#[test]
fn a_refusal_prints_and_changes_nothing() {
    let folder = Folder::new();
    // Nothing in the file verifies a token.
    let refused = folder.run("--into envoy.yaml --path /v1 --client-jwt-claim sub --write");
    assert_eq!((refused.code, refused.stdout.as_str()), (Some(1), ""), "{}", refused.stderr);
    folder.assert_untouched();
}

#[test]
fn a_rule_without_an_order_takes_one_later() {
    let folder = Folder::new();
    folder.succeed(&format!("{ADD} --write"));

    let changed = folder.succeed("--into envoy.yaml --once-per body:order.id --write");
    for finding in ["warning[order-numbers-guessable]", "note[orders-not-covered]"] {
        assert!(changed.stderr.contains(finding), "{}", changed.stderr);
    }
    let text = folder.rules();
    assert!(text.contains(r#""once_per": "body:order.id""#), "{text}");
    assert!(text.contains(r#""open_to_strangers": false"#), "{text}");
    assert!(folder.succeed(&format!("{ADD} --write")).stderr.contains("up to date"));

    let refused = folder.run("--into envoy.yaml --once-per body:invoice --write");
    assert!(refused.stderr.contains("error[orders-reopened]"), "{}", refused.stderr);
    assert_eq!((refused.code, folder.rules()), (Some(1), text));
}

#[test]
fn a_service_that_checks_logins_itself_is_led_to_its_field() {
    let folder = Folder::new();
    let add = "--into envoy.yaml --path /carts/{cart}/pay --once-per path:cart";
    for client in ["jwt-claim sub", "header authorization", "header x-client-id", "fixed shop"] {
        let notes = folder.run(&format!("{add} --client-{client}")).stderr;
        assert!(notes.contains(r#""path": "/me""#), "{notes}");
        assert_eq!(notes.contains("another caller who"), client == "fixed shop", "{notes}");
    }
    let add = format!("{add} --credential header:authorization --credential cookie:id --write");
    let notes = folder.succeed(&add).stderr;
    assert!(
        !notes.contains(r#""path": "/me""#) && !notes.contains("another caller who"),
        "{notes}"
    );
    let text = folder.rules().replace(char::is_whitespace, "");
    assert!(text.contains(r#""headers":["authorization","cookie:id"]"#), "{text}");
    assert!(folder.succeed(&add).stderr.contains("up to date"));
}

#[test]
fn a_session_needs_no_client_and_has_no_finding() {
    let folder = Folder::new();
    let add = "--into envoy.yaml --path /checkout --one-at-a-time cookie:id --write";
    let notes = folder.succeed(add).stderr;
    assert!(!notes.contains("latchkey explain") && !notes.contains("--once-per"), "{notes}");
    let text = folder.rules();
    assert!(text.contains(r#""one_at_a_time": "cookie:id""#) && !text.contains(r#""client""#));
    assert!(folder.succeed(add).stderr.contains("up to date"));
}

#[test]
fn an_invalid_order_or_label_names_its_flag_and_writes_nothing() {
    let folder = Folder::new();
    for command in [&format!("{ADD} --write"), "--files .", "--for istio-sidecar"] {
        for (flag, value) in [
            ("--once-per", "order.id"),
            ("--once-per", "body:a,body:b"),
            ("--label", "authorization"),
            ("--once-per", "path:cart"),
        ] {
            let failed = folder.run(&format!("{command} {flag} {value}"));
            assert_eq!((failed.code, failed.stdout.as_str()), (Some(2), ""), "{command}");
            assert!(failed.stderr.contains(&format!("line: {flag}: ")), "{}", failed.stderr);
        }
    }
    folder.assert_untouched();
}

#[test]
fn flags_that_would_be_ignored_are_errors() {
    let folder = Folder::new();
    for line in [
        "--write",
        "--observe --listen 127.0.0.1:10001",
        "--into envoy.yaml --path /v1",
        "--into envoy.yaml --client-uri-san",
        "--into envoy.yaml --path /v1 --client-uri-san --client-fixed shop",
        "--into envoy.yaml --config rules.json --client-fixed shop",
        "--into envoy.yaml --upstream 127.0.0.1:8081",
        "--into envoy.yaml --diff --write",
        "--into envoy.yaml --config rules.json --once-per body:order",
        "--config rules.json --label order",
        "--into envoy.yaml --exact",
        "--into envoy.yaml --one-at-a-time cookie:id",
        "--into envoy.yaml --path /v1 --one-at-a-time cookie:id --once-per body:id",
        "--into envoy.yaml --path /v1 --credential cookie:id --client-uri-san",
        "--into envoy.yaml --upstream-ca ca.crt",
        "--remove",
        "--into envoy.yaml --remove --observe",
        "--into envoy.yaml --remove --config rules.json",
        "--into envoy.yaml --remove-path /v1 --path /v2 --client-uri-san",
    ] {
        let failed = folder.run(line);
        assert!(failed.code == Some(2) && failed.stderr.contains("Usage:"), "{line}");
    }
    folder.assert_untouched();
}

#[test]
fn files_that_cannot_be_written_fail_the_command() {
    let folder = Folder::new();
    for line in ["--files missing".to_owned(), format!("{ADD} --write --files missing")] {
        let failed = folder.run(&line);
        assert_eq!(failed.code, Some(2), "{line}");
        assert!(failed.stderr.contains("cannot write missing/"), "{}", failed.stderr);
    }
    folder.assert_untouched();
}

#[test]
#[cfg(target_os = "linux")]
fn a_full_disk_fails_the_command() {
    let full = File::options().write(true).open("/dev/full").unwrap();
    let failed = run(Folder::new().command("--no-authentication").stdout(full));
    assert_eq!(failed.code, Some(2));
    assert!(failed.stderr.contains("cannot write the output"), "{}", failed.stderr);
}

#[test]
fn a_removal_writes_the_first_file_again_and_keeps_the_secret() {
    let folder = Folder::new();
    folder.succeed(&format!("{ADD} --write"));
    let first = folder.succeed("--into envoy.yaml").stdout;
    folder.succeed(&format!("{ADD} --path /v1/quotes --write"));
    assert_eq!(folder.run(&format!("{ADD} --write")).code, Some(1));
    assert_eq!(folder.succeed(&format!("{ADD} --stop-guarding")).stdout, first);
    assert_eq!(folder.succeed("--into envoy.yaml --remove-path /v1/quotes").stdout, first);
    let removal = folder.succeed("--into envoy.yaml --remove --write");
    assert!(removal.stderr.contains("every retry runs again"), "{}", removal.stderr);
    assert_eq!(folder.read("envoy.yaml"), ENVOY);
    assert!(folder.path("latchkey.env").exists());
}

#[test]
fn a_file_for_lds_changes_in_place_so_that_a_running_envoy_does_not_load_it() {
    let folder = Folder::new();
    let (start, clusters) = ENVOY.split_once("  clusters:\n").unwrap();
    let kind = "  - \"@type\": type.googleapis.com/envoy.config.listener.v3.Listener\n    name";
    let listeners = start
        .replace("static_resources:\n  listeners:", "resources:")
        .replacen("  - name", kind, 1);
    let bootstrap = format!(
        "dynamic_resources:\n  lds_config: {{ path: /etc/envoy/lds.yaml }}\nstatic_resources:\n  clusters:\n{clusters}"
    );
    fs::write(folder.path("envoy.yaml"), &bootstrap).unwrap();
    assert!(folder.run(&format!("{ADD} --write")).stderr.contains("--resources"));

    fs::write(folder.path("lds.yaml"), &listeners).unwrap();
    let inode = || fs::metadata(folder.path("lds.yaml")).unwrap().ino();
    let before = inode();
    assert_eq!(folder.run(ADD).code, Some(2), "standard output holds only one file");
    assert!(folder.succeed(&format!("{ADD} --diff")).stdout.contains("+++ lds.yaml"));
    folder.succeed(&format!("{ADD} --write"));
    assert!(folder.read("lds.yaml").contains("latchkey/rules-") && inode() == before);
    assert_eq!(folder.read("lds.yaml.bak"), listeners);

    let guarded = folder.read("lds.yaml");
    fs::write(folder.path("lds.yaml"), guarded.replacen("prefix: / ", "prefix: /v1/ ", 1)).unwrap();
    let update = folder.succeed("--into envoy.yaml --write").stderr;
    assert!(update.contains("is up to date") && !update.contains("drain"), "{update}");
    fs::write(folder.path("lds.yaml"), guarded).unwrap();

    folder.succeed("--into envoy.yaml --remove --write");
    assert_eq!([folder.read("envoy.yaml"), folder.read("lds.yaml")], [bootstrap, listeners]);
}

#[test]
fn a_build_that_pipes_in_its_template_is_warned_only_if_it_makes_new_secrets() {
    let folder = Folder::new();
    let build = || {
        let mut command =
            folder.command("--into - --path /v1/payments --client-fixed shop --files .");
        run(command.stdin(fs::File::open(folder.path("envoy.yaml")).unwrap()))
    };
    let (first, second) = (build(), build());
    assert!(first.stderr.contains("NEW secrets"), "{}", first.stderr);
    assert!(!second.stderr.contains("NEW secrets"), "{}", second.stderr);
    assert_eq!((second.code, second.stdout), (Some(0), first.stdout));
}

/// A user's Envoy file before and after the last release's `--into`, and how its filter calls the
/// service. `changed/README.md` has the commands.
const CHANGED_FILES: [(&str, &str); 2] = [
    (include_str!("changed/direct.before.yaml"), include_str!("changed/direct.after.yaml")),
    (include_str!("changed/listener.before.yaml"), include_str!("changed/listener.after.yaml")),
];

#[test]
fn a_removal_gives_back_the_original_of_a_file_that_the_last_release_has_changed() {
    for (original, changed) in CHANGED_FILES {
        let folder = Folder::new();
        fs::write(folder.path("envoy.yaml"), changed).unwrap();
        folder.succeed("--into envoy.yaml --remove --write");
        assert_eq!(folder.read("envoy.yaml"), original);
    }
}

#[test]
fn a_file_that_the_last_release_has_changed_takes_a_new_filter_and_another_path() {
    for (original, changed) in CHANGED_FILES {
        let folder = Folder::new();
        fs::write(folder.path("envoy.yaml"), changed).unwrap();

        folder.succeed(&format!("--into envoy.yaml --filter {VERSIONED_FILTER} --write"));
        assert_eq!(loaded_filter(&folder), VERSIONED_FILTER);
        assert!(!folder.path("latchkey.env").exists(), "a new secret would lose the stored keys");

        folder.succeed(&format!("{ADD} --path /v1/refunds --write"));
        let text = folder.read("envoy.yaml") + &folder.rules();
        for part in ["/v1/payments", "/v1/refunds", "route_config: *latchkey_routes"] {
            assert!(text.contains(part), "no {part} in {text}");
        }

        folder.succeed("--into envoy.yaml --remove --write");
        assert_eq!(folder.read("envoy.yaml"), original);
    }
}

const VERSIONED_FILTER: &str = concat!("latchkey_plugin-", env!("CARGO_PKG_VERSION"), ".wasm");

/// The name of the filter that `envoy.yaml` loads. That file must be WebAssembly.
#[track_caller]
fn loaded_filter(folder: &Folder) -> String {
    let text = folder.read("envoy.yaml");
    let name =
        text.split(['"', ' ', '\n']).find(|part| part.starts_with("latchkey_plugin")).unwrap();
    assert!(fs::read(folder.path(name)).unwrap().starts_with(b"\0asm"), "{name} is no filter");
    name.to_owned()
}

#[test]
fn a_new_configuration_gets_this_versions_filter_and_the_old_filter_stays() {
    for old in ["latchkey_plugin.wasm", "own-name.wasm"] {
        for (flags, output) in [
            ("--upstream 127.0.0.1:8080", "envoy.yaml"),
            ("--files .", "envoy.yaml"),
            (&format!("{ADD} --write"), "output"),
        ] {
            let folder = Folder::new();
            fs::write(folder.path(old), "another build").unwrap();
            let output = File::create(folder.path(output)).unwrap();
            let run = run(folder.command(&format!("{flags} --filter {old}")).stdout(output));
            assert!(run.code == Some(0) && run.stderr.contains(VERSIONED_FILTER), "{}", run.stderr);
            assert_eq!(loaded_filter(&folder), VERSIONED_FILTER);
            assert_eq!(folder.read(old), "another build");
        }
    }
}

#[test]
fn another_build_of_this_version_keeps_its_filter_and_a_diff_writes_none() {
    let folder = Folder::new();
    for name in ["latchkey_plugin.wasm", VERSIONED_FILTER] {
        fs::write(folder.path(name), "another build").unwrap();
    }
    let diff = folder.succeed(&format!("{ADD} --diff")).stdout;
    assert_eq!(folder.names().len(), 3);
    folder.succeed(&format!("{ADD} --write"));
    assert!(diff.contains(&loaded_filter(&folder)), "{diff}");
    assert_eq!(folder.read(VERSIONED_FILTER), "another build");
}

#[test]
fn a_filter_in_use_is_replaced_when_it_lacks_a_field_of_the_rules() {
    let folder = Folder::new();
    folder.succeed(&format!("{ADD} --write"));
    let filter = fs::read(folder.path("latchkey_plugin.wasm")).unwrap();
    let older = String::from_utf8_lossy(&filter).replace("once_per", "");
    fs::write(folder.path("latchkey_plugin.wasm"), older).unwrap();
    folder.succeed(&format!("{ADD} --path /v1/refunds --write"));
    assert_eq!(loaded_filter(&folder), "latchkey_plugin.wasm");
    folder.succeed("--into envoy.yaml --once-per body:order --write");
    assert_eq!(loaded_filter(&folder), VERSIONED_FILTER);
}

#[test]
fn a_filter_in_use_is_replaced_when_the_servers_would_refuse_it() {
    let folder = Folder::new();
    folder.succeed(&format!("{ADD} --write"));
    fs::write(folder.path("latchkey_plugin.wasm"), "another build").unwrap();
    let notes = folder.succeed(&format!("{ADD} --path /v1/refunds --write")).stderr;
    assert!(notes.contains("is too old for this version's servers"), "{notes}");
    assert_eq!(loaded_filter(&folder), VERSIONED_FILTER);
}

#[test]
fn a_link_in_the_filters_place_stays_and_a_pipe_gets_a_warning() {
    let folder = Folder::new();
    symlink("not-mounted/filter.wasm", folder.path("latchkey_plugin.wasm")).unwrap();
    assert!(folder.succeed("--upstream 127.0.0.1:8080").stderr.contains("add --files"));
    folder.succeed(&format!("{ADD} --write"));
    assert_eq!(loaded_filter(&folder), VERSIONED_FILTER);
    assert!(folder.path("latchkey_plugin.wasm").is_symlink());
}

#[test]
fn a_script_that_names_another_releases_filter_gets_a_filter_unless_that_file_exists() {
    const OTHER: &str = "latchkey_plugin-99.0.0.wasm";
    for (flags, output) in [("--files .", "envoy.yaml"), (&format!("{ADD} --write"), "output")] {
        let run_in = |folder: &Folder| {
            let output = File::create(folder.path(output)).unwrap();
            let run = run(folder.command(&format!("{flags} --filter {OTHER}")).stdout(output));
            assert_eq!(run.code, Some(0), "{}", run.stderr);
            assert_eq!(loaded_filter(folder), OTHER);
            run.stderr
        };
        let empty = Folder::new();
        assert!(run_in(&empty).contains("despite its name"));

        let going_back = Folder::new();
        let older = [fs::read(empty.path(OTHER)).unwrap(), b"older".to_vec()].concat();
        fs::write(going_back.path(OTHER), &older).unwrap();
        assert!(!run_in(&going_back).contains("despite its name"));
        assert!(fs::read(going_back.path(OTHER)).unwrap() == older, "the file was replaced");
    }
}

#[test]
fn a_configuration_can_go_back_to_the_last_versions_filter() {
    let folder = Folder::new();
    folder.succeed(&format!("{ADD} --write --filter {VERSIONED_FILTER}"));
    let filter = fs::read(folder.path(VERSIONED_FILTER)).unwrap();
    fs::write(folder.path("latchkey_plugin.wasm"), [&filter[..], b"older"].concat()).unwrap();
    folder.succeed("--into envoy.yaml --filter latchkey_plugin.wasm --write");
    assert_eq!(loaded_filter(&folder), "latchkey_plugin.wasm");
}

/// The sentences of `text` that speak of payments, or of orders without naming `once_per`.
fn sentences_about_payments(text: &str) -> Vec<&str> {
    const BEGINNINGS: [&str; 8] =
        ["pay", "paid", "charg", "provider", "customer", "card", "money", "order"];
    let is_about_payments = |word: &str| {
        let word = word.to_lowercase();
        word != "payload" && BEGINNINGS.iter().any(|beginning| word.starts_with(beginning))
    };

    let mut sentences = Vec::new();
    for sentence in text.lines().flat_map(|line| line.split(". ")) {
        // `--pay` is a flag of `ask-test`.
        let words = sentence.split(' ').filter(|word| *word != "--pay");
        let mut words = words.flat_map(|word| word.split(|letter: char| !letter.is_alphabetic()));
        if !sentence.contains("once_per") && words.any(is_about_payments) {
            sentences.push(sentence);
        }
    }
    sentences
}

#[test]
fn a_rule_for_issues_reads_nothing_about_payments_on_its_way_to_production() {
    let folder = Folder::new();
    fs::write(folder.path("envoy.yaml"), ENVOY.replace("payments", "tracker")).unwrap();
    let latchkey = |line: &str, code: i32| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_latchkey"));
        command.args(line.split(' ')).current_dir(folder.0.path()).env_clear();
        let run = run(command.env("HOME", folder.0.path()));

        let printed = format!("{}{}", run.stdout, run.stderr);
        assert_eq!(run.code, Some(code), "{line}: {printed}");
        assert_eq!(sentences_about_payments(&printed), [""; 0], "{line}");
        run.stdout
    };

    latchkey("envoy-config --into envoy.yaml --path /issues --client-fixed api --write", 0);
    latchkey("check --envoy envoy.yaml", 0);

    // This server hangs up, so the checklist also prints its remedies.
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = server.local_addr().unwrap();
    std::thread::spawn(move || server.incoming().for_each(drop));
    let checklist = latchkey(&format!("check --production --server http://{address}"), 1);

    let item_lines = checklist.lines().filter(|line| {
        ["ok ", "FAIL ", "UNKNOWN ", "question "].iter().any(|result| line.starts_with(result))
    });
    assert!(checklist.contains("ok        retention         Keys are kept for"), "{checklist}");
    let items: Vec<_> = item_lines.filter_map(|line| line.split_whitespace().nth(1)).collect();
    assert!(items.contains(&"statuses") && items.contains(&"on-call"), "{checklist}");
    for item in items {
        latchkey(&format!("explain {item}"), 0);
    }

    for error in Kind::ALL {
        if !matches!(error, Kind::OrderMissing | Kind::OrderCompleted | Kind::MayHavePaid) {
            latchkey(&format!("explain {}", error.slug()), 0);
        }
    }

    latchkey("envoy-config --into envoy.yaml --remove --write", 0);
}
