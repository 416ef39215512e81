//! No remedy restarts Envoy without a drain, which would cut off running payments.

use std::fs;
use std::path::{Path, PathBuf};

use latchkey_envoy_files::RESTART;

use super::{plain, topics};

/// These restart another program, or ask for no restart. Envoy Gateway is the control plane.
const HARMLESS: [&str; 8] = [
    "restart the server",
    "restart envoy gateway",
    "restart it gracefully",
    "restart redis",
    "restart postgres",
    "not restart",
    "no restart",
    "after a restart",
];

fn restarts_without_drain(text: &str) -> bool {
    let mut rest = text.replace(RESTART, "").to_lowercase();
    for phrase in HARMLESS {
        rest = rest.replace(phrase, "");
    }

    let mut words = rest.split(|letter: char| !letter.is_alphabetic() && letter != '_');
    words.any(|word| word == "restart")
}

fn sources(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.to_owned()];
    }
    fs::read_dir(path).unwrap().flat_map(|entry| sources(&entry.unwrap().path())).collect()
}

#[test]
fn each_explanation_that_restarts_envoy_drains_it() {
    assert!(restarts_without_drain("Apply the rules, and restart the pod."));

    let entries = topics().into_iter().flat_map(|topic| topic.entries);
    let texts = entries.flat_map(|entry| [plain(&entry.meaning), plain(&entry.remedy)]);
    let wrong: Vec<_> = texts.filter(|text| restarts_without_drain(text)).collect();
    assert_eq!(wrong, [""; 0]);
}

/// A finding builds its advice where it is found, so only the sources have all of these texts.
#[test]
fn each_finding_that_restarts_envoy_drains_it() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let folders = ["../envoy-files/src", "src/commands/check", "src/commands/envoy_config"];

    let mut wrong = Vec::new();
    for file in folders.iter().flat_map(|folder| sources(&root.join(folder))) {
        for line in fs::read_to_string(&file).unwrap().lines().map(str::trim) {
            if !line.starts_with("//") && restarts_without_drain(&line.replace("RESTART", "")) {
                wrong.push(format!("{}: {line}", file.display()));
            }
        }
    }
    assert_eq!(wrong, [""; 0], "Use `RESTART` in these texts");
}
