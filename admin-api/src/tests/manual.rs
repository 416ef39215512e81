//! The manual at `/docs`.

use std::sync::LazyLock;

use axum::body::Body;
use axum::http::Request;

use super::world::{Response, World, defaults};
use crate::ManualFiles;

static FILES: LazyLock<ManualFiles> = LazyLock::new(|| {
    let names = [
        "index.html",
        "check.html",
        "book-0123abcd.js",
        "searchindex-0123abcd.js.gz",
        "flow.svg",
        "examples/pay.html",
        "examples/pay.js",
        "repository/deploy/envoy.yaml",
    ];
    names.into_iter().map(|name| (name.to_owned(), name.as_bytes().to_vec())).collect()
});

async fn packaged(base_path: &str) -> World {
    let mut settings = defaults();
    settings.base_path = base_path.to_owned();
    settings.dashboard.manual = || LazyLock::force(&FILES);
    World::start_with(settings).await
}

/// Without a token.
async fn get(world: &World, path: &str) -> Response {
    let request = Request::get(path).header("host", "localhost:7072");
    world.send(request.body(Body::empty()).unwrap()).await
}

#[tokio::test]
async fn pages_have_the_policy_of_the_dashboard() {
    let world = packaged("").await;
    let (page, dashboard) = (get(&world, "/docs/").await, get(&world, "/").await);
    assert_eq!((page.status.as_u16(), page.text.as_str()), (200, "index.html"));
    let policy = &page.headers["content-security-policy"];
    assert_eq!(policy, &dashboard.headers["content-security-policy"]);
    assert!(!policy.to_str().unwrap().contains("unsafe-inline"));
    let diagram = get(&world, "/docs/flow.svg").await;
    assert!(diagram.headers["content-security-policy"].to_str().unwrap().contains("sandbox"));
}

#[tokio::test]
async fn the_names_in_alerts_and_messages_lead_to_their_pages() {
    for base in ["", "/ops/latchkey"] {
        let world = packaged(base).await;
        for (from, to) in [("", "/"), ("/check.md", "/check.html"), ("/check", "/check.html")] {
            let response = get(&world, &format!("{base}/docs{from}")).await;
            assert_eq!(response.status.as_u16(), 307, "{from}");
            assert_eq!(response.headers["location"], format!("{base}/docs{to}"));
        }
        let missing = get(&world, &format!("{base}/docs/missing.md")).await;
        assert_eq!(missing.status.as_u16(), 404);
        assert!(missing.text.contains(&format!("at {base}/docs/")), "{}", missing.text);
    }
}

#[tokio::test]
async fn examples_are_text_and_cannot_run() {
    let world = packaged("").await;
    for name in ["examples/pay.html", "examples/pay.js", "repository/deploy/envoy.yaml"] {
        let response = get(&world, &format!("/docs/{name}")).await;
        assert_eq!(response.text, name);
        assert_eq!(response.headers["content-type"], "text/plain; charset=utf-8");
        assert_eq!(response.headers["x-content-type-options"], "nosniff");
    }
}

#[tokio::test]
async fn a_compressed_file_keeps_its_type() {
    let response = get(&packaged("").await, "/docs/searchindex-0123abcd.js").await;
    assert_eq!(response.headers["content-encoding"], "gzip");
    assert_eq!(response.headers["content-type"], "text/javascript; charset=utf-8");
}

#[tokio::test]
async fn a_server_without_the_manual_says_where_to_find_it() {
    let world = World::start().await;
    for (path, names_page) in [("", false), ("stuck-keys.html", true), ("call%20us.md", false)] {
        let response = get(&world, &format!("/docs/{path}")).await;
        assert_eq!(response.status.as_u16(), 404);
        assert!(response.text.contains("cargo xtask docs"), "{}", response.text);
        assert_eq!(response.text.contains("you asked for"), names_page, "{}", response.text);
    }
}
