//! `latchkey check` and `latchkey envoy-config`: exit codes and output.

use std::path::Path;
use std::process::{Command, Output};

use serde_json::Value;

const ENVOY: &str = include_str!("../../../deploy/envoy.yaml");

fn latchkey(arguments: &[&str], folder: &Path) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_latchkey"));
    command.args(arguments).current_dir(folder).output().unwrap()
}

/// A folder with an invalid file for the filter, and files for Envoy with this failure policy.
fn folder() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
    write("filter.json", "{}");
    write("clean.yaml", ENVOY);
    write("warning.yaml", &ENVOY.replace("FAIL_RELOAD", "FAIL_CLOSED"));
    write("error.yaml", &ENVOY.replace("FAIL_RELOAD", "FAIL_OPEN"));
    folder
}

#[test]
fn the_exit_code_depends_on_the_findings() {
    let folder = folder();
    let code = |arguments: &[&str]| latchkey(arguments, folder.path()).status.code();
    assert_eq!(code(&["check", "--envoy", "clean.yaml"]), Some(0));
    assert_eq!(code(&["check", "--envoy", "warning.yaml"]), Some(0));
    assert_eq!(code(&["check", "--envoy", "warning.yaml", "--strict"]), Some(1));
    assert_eq!(code(&["check", "--envoy", "error.yaml"]), Some(1));
    assert_eq!(code(&["check", "filter.json"]), Some(2));
    assert_eq!(code(&["check", "missing.json"]), Some(2));
    assert_eq!(code(&["check"]), Some(2));
}

#[test]
fn a_change_that_loses_keys_stops_a_deployment() {
    let folder = folder();
    std::fs::write(
        folder.path().join("old.yaml"),
        ENVOY.replace("\"previous_namespace\": \"demo\"", "\"namespace\": \"old\""),
    )
    .unwrap();
    let code = |new, old| {
        latchkey(&["check", "--envoy", new, "--against", old], folder.path()).status.code()
    };
    assert_eq!(code("clean.yaml", "error.yaml"), Some(0));
    assert_eq!(code("clean.yaml", "old.yaml"), Some(1));
    assert_eq!(code("clean.yaml", "missing.json"), Some(2));
    assert_eq!(code("-", "-"), Some(2));
}

#[test]
fn json_output_is_always_valid() {
    let folder = folder();
    let json = |arguments: &[&str]| {
        let output = latchkey(arguments, folder.path());
        serde_json::from_slice::<Value>(&output.stdout).unwrap()
    };
    let found = json(&["check", "--envoy", "clean.yaml", "--json"]);
    assert_eq!(found["errors"], 0);
    let unusable = json(&["check", "filter.json", "--json"]);
    assert_eq!(unusable["unusable"]["document"], "filter.json");
}

#[test]
fn envoy_config_prints_a_configuration_without_findings() {
    let folder = folder();
    let default = latchkey(&["envoy-config"], folder.path());
    assert_eq!(String::from_utf8(default.stdout).unwrap(), ENVOY);
    assert!(String::from_utf8(default.stderr).unwrap().contains("warning[api-key-public]"));
    let line = ["envoy-config", "--listen", "127.0.0.1:443", "--upstream", "pay.internal:8443"];
    let mut command = Command::new(env!("CARGO_BIN_EXE_latchkey"));
    let printed =
        command.args(line).env("LATCHKEY_API_KEYS", "acme:0123456789abcdef").output().unwrap();
    assert_eq!(printed.status.code(), Some(0));
    std::fs::write(folder.path().join("envoy.yaml"), printed.stdout).unwrap();
    let checked = latchkey(&["check", "--envoy", "envoy.yaml"], folder.path());
    let report = String::from_utf8(checked.stdout).unwrap();
    assert!(report.contains("payments guards POST, PATCH /payments*\n"), "{report}");
    assert!(report.ends_with("\n0 errors, 0 warnings, 0 notes\n"), "{report}");
}

#[test]
fn a_gateway_that_other_machines_reach_gets_no_public_key() {
    let (folder, line) = (folder(), ["envoy-config", "--listen", "0.0.0.0:10000", "--files", "."]);
    let refused = latchkey(&line[..3], folder.path());
    assert!(String::from_utf8(refused.stderr).unwrap().contains("LATCHKEY_API_KEYS"));
    assert_eq!((refused.status.code(), refused.stdout.len()), (Some(2), 0));
    let [first, again] =
        [(); 2].map(|()| String::from_utf8(latchkey(&line, folder.path()).stdout).unwrap());
    let kept = std::fs::read_to_string(folder.path().join("latchkey.env")).unwrap();
    let key = kept.lines().find_map(|it| it.strip_prefix("LATCHKEY_API_KEYS=")).unwrap();
    assert!(first.contains(key) && !first.contains("demo-key") && first == again, "{first}");
}

#[test]
fn each_printed_rule_takes_an_order() {
    let folder = folder();
    for target in [&[][..], &["--for", "envoy-gateway"], &["--for", "istio-sidecar"]] {
        let print = |flags: &[&str]| {
            let printed = latchkey(&[&["envoy-config"], target, flags].concat(), folder.path());
            let texts = [printed.stdout, printed.stderr].map(|it| String::from_utf8(it).unwrap());
            assert_eq!(printed.status.code(), Some(0), "{}", texts[1]);
            texts
        };
        let [text, notes] =
            print(&["--once-per", "body:id", "--once-per", "x-part", "--label", "ref"]);
        let text = text.replace(char::is_whitespace, "");
        assert!(text.contains(r#""once_per":["body:id","x-part"]"#), "{text}");
        assert!(
            text.contains(r#""label":"ref""#) && !notes.contains("--once-per"),
            "{text}{notes}"
        );
    }
}

#[test]
fn up_rejects_an_invalid_order_before_it_writes_anything() {
    let folder = folder();
    let line = ["up", "--data-dir", "data", "--envoy", "missing", "--once-per", "order.id"];
    let failed = latchkey(&line, folder.path());
    let error = String::from_utf8(failed.stderr).unwrap();
    assert!(error.contains("--once-per: write `body:order.id`"), "{error}");
    assert!(!failed.status.success() && !folder.path().join("data").exists());
}

#[test]
fn output_keeps_a_link_and_never_replaces_an_input_or_a_file_after_a_failure() {
    let folder = folder();
    let read = |name| std::fs::read_to_string(folder.path().join(name)).unwrap();
    let print = |flags: &[&str]| {
        latchkey(&[&["envoy-config", "--for", "envoy-gateway"], flags].concat(), folder.path())
    };
    std::os::unix::fs::symlink("clean.yaml", folder.path().join("link")).unwrap();
    assert!(!print(&["--config", "filter.json", "--output", "link"]).status.success());
    assert_eq!(read("clean.yaml"), ENVOY);
    assert!(print(&["--output", "link"]).status.success());
    assert!(folder.path().join("link").is_symlink());
    assert_eq!(read("clean.yaml").as_bytes(), print(&["--output", "-"]).stdout);

    let rules = r#"{ "rules": [ { "paths": ["/pay"], "client": { "jwt_claim": "sub" } } ] }"#;
    std::fs::write(folder.path().join("rules.json"), rules).unwrap();
    assert!(!print(&["--config", "rules.json", "--output", "./rules.json"]).status.success());
    assert_eq!(read("rules.json"), rules);
}

#[test]
fn explain_takes_a_name_as_people_paste_it_and_suggests_one_after_a_typo() {
    for (name, code, text) in [
        ("key-reused", 0, "Status 422"),
        ("error[failure-policy-open]", 0, "What to do"),
        ("still-working", 0, "five minutes"),
        ("LatchkeyUrgentFinding", 0, "latchkey status"),
        ("rules[2].execute.timeout_ms", 0, "whole response"),
        ("--store-must-exist", 0, "LATCHKEY_STORE_MUST_EXIST"),
        ("stuk_keys", 2, "Did you mean stuck_keys"),
    ] {
        let output = latchkey(&["explain", name], Path::new("/"));
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(code) && printed.contains(text), "{name}: {printed}");
    }
}

#[test]
fn a_printed_file_reaches_each_server_and_trusts_its_name() {
    let flags = ["envoy-config", "--state", "127.0.0.2:7070,127.0.0.3:7080", "--state-tls", "/tls"];
    let envoy: Value = serde_saphyr::from_slice(&latchkey(&flags, folder().path()).stdout).unwrap();
    let cluster = envoy["static_resources"]["clusters"]
        .as_array()
        .unwrap()
        .iter()
        .find(|it| it["name"] == "latchkey")
        .unwrap();
    for field in ["load_assignment", "transport_socket"].map(|name| cluster[name].to_string()) {
        assert!(field.contains("127.0.0.2") && field.contains("127.0.0.3"), "{field}");
    }
}
