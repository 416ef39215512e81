//! Each address in the README and the manual leads somewhere.

use std::path::Path;

use latchkey_tests::manual::{ROOT, pages};

/// Tests have no internet. Open an address before you add it here.
const PUBLIC: [&str; 8] = [
    "https://crates.io/crates/idempotent-proxy-server",
    "https://dashboard.stripe.com/search?query={upstream_key}",
    "https://gateway.envoyproxy.io/docs/tasks/extensibility/envoy-patch-policy/",
    "github.com/google/uuid",
    "github.com/hashicorp/go-retryablehttp",
    "https://keepachangelog.com",
    "https://rustup.rs",
    "https://semver.org",
];

/// The type of a problem is a name (RFC 9457, 3.1.1).
const PROBLEM_TYPE: &str = "\"type\": \"https://latchkey.dev/problems/";

/// Hosts that stand for the reader's own.
fn is_own(host: &str) -> bool {
    ["", "HOST", "$REGISTRY", "localhost", "127.0.0.1"].contains(&host)
        || [".localhost", ".internal", ".example", ".example.com"]
            .iter()
            .any(|it| host.ends_with(it))
}

/// The host of a web address, or of an image such as `ghcr.io/a/b`.
fn host(word: &str) -> Option<&str> {
    let schemes = ["http://", "https://", "oci://", "docker://"];
    if let Some((_, rest)) = schemes.iter().find_map(|it| word.split_once(it)) {
        return rest.split(['/', ':']).next();
    }
    let (host, _) = word.rsplit('=').next()?.split_once('/')?;
    let is_registry =
        ["cr.io", "docker.io", "quay.io", ".com", ".dev"].iter().any(|it| host.ends_with(it));
    is_registry.then_some(host)
}

/// Whether a link leads to a file, and to a heading in it as GitHub names them.
fn exists(page: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let file = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    let is_anchor = |heading: &str| {
        let mut name = heading.trim_start_matches(['#', ' ']).to_lowercase().replace(' ', "-");
        name.retain(|it| it.is_alphanumeric() || "-_".contains(it));
        heading.starts_with('#') && name == anchor
    };
    match anchor {
        "" => file.exists(),
        _ => std::fs::read_to_string(file).is_ok_and(|text| text.lines().any(is_anchor)),
    }
}

fn dead_ends(page: &Path, text: &str) -> Vec<String> {
    let text = text.replace(PROBLEM_TYPE, "");
    let words = text.split(|it: char| it.is_whitespace() || "()<>\"'`".contains(it));
    let words = words.map(|it| it.trim_end_matches(['.', ',']));
    let is_public = |word: &str| PUBLIC.iter().any(|it| word.ends_with(it));
    let web = words.filter(|it| host(it).is_some_and(|host| !is_own(host)) && !is_public(it));
    let prose = text.split("```").step_by(2).collect::<String>();
    let links = ["](", "src=\"", "srcset=\""].into_iter().flat_map(|it| prose.split(it).skip(1));
    let links = links.filter_map(|rest| rest.split([')', '"']).next());
    let links = links.filter(|it| !it.contains("://") && !exists(page, it));
    web.chain(links).map(str::to_owned).collect()
}

#[test]
fn every_address_leads_somewhere() -> anyhow::Result<()> {
    let pages = pages()?;
    let found = pages.iter().map(|(page, text)| (page, dead_ends(page, text)));
    let found: Vec<_> = found.filter(|(_, dead)| !dead.is_empty()).collect();
    assert!(found.is_empty(), "correct these, or add them to PUBLIC if they exist: {found:#?}");
    Ok(())
}

#[test]
fn missing_downloads_images_pages_and_headings_are_found() {
    let readme = Path::new(ROOT).join("README.md");
    for dead in [
        "curl -fLO https://github.com/latchkey/latchkey/releases/latest/download/compose.yaml",
        "`--filter ghcr.io/latchkey/filter:0.1.0`",
        "<https://latchkey.dev/problems/idempotency-key-missing>",
        "[page](docs/missing.md)",
        "[heading](docs/install.md#missing)",
        "<img src=\"docs/missing.png\">",
    ] {
        assert_eq!(dead_ends(&readme, dead).len(), 1, "{dead}");
    }
}
