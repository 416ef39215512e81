//! Which rule comes close, and what is kept of a path.

use serde_json::json;

use super::*;

fn missed(request: &str, reached: Reached) -> Option<Missed> {
    let client = json!({ "header": "x-client" });
    let json = json!({ "namespace": "shop", "rules": [
        { "name": "pay", "client": client, "paths": ["/carts/{cart}/pay"], "match": { "hosts": ["127.0.0.1"] } },
        { "name": "confirm", "client": client, "paths": ["/index.php"], "match": { "when": { "query:route": "confirm" } } },
        { "name": "private", "client": client, "paths": ["/private"], "store": { "request": false } },
    ]});
    let config = Config::from_json(json.to_string().as_bytes()).unwrap();
    let headers: Vec<_> = [":method", ":path", ":authority"]
        .into_iter()
        .zip(request.split(' ').chain(["127.0.0.1"]))
        .collect();
    why(&config, &headers, reached)
}

#[test]
fn a_rule_comes_close_if_only_one_thing_differs() {
    for (request, expected) in [
        ("GET /carts/anna/pay?card=1", Some((Some(0), Reason::Method, "GET /carts/{cart}/pay"))),
        ("POST /carts/7/pay 127.0.0.2", Some((Some(0), Reason::Host, "POST /carts/{cart}/pay"))),
        ("GET /index.php?route=confirm", Some((Some(1), Reason::Method, "GET /index.php"))),
        (
            "POST /shop/index.php?route=confirm",
            Some((Some(1), Reason::Path, "POST /shop/index.php")),
        ),
        ("PATCH /v2/carts/7/pay", Some((None, Reason::Path, "PATCH /v2/carts/{id}/pay"))),
        ("GET /private/anna", Some((Some(2), Reason::Method, ""))),
        ("GET /index.php?route=home", None),
        ("GET /carts/7/pay 127.0.0.2", None),
        ("OPTIONS /carts/7/pay", None),
    ] {
        let found =
            missed(request, Reached::NoRule(None)).map(|missed| (missed.reasons, missed.request));
        assert_eq!(
            found,
            expected.map(|(rule, reason, shown)| (vec![(rule, reason)], shown.to_owned())),
            "{request}"
        );
    }
    assert_eq!(
        missed("POST /index.php", Reached::UndecidedBody(1)).unwrap().reasons,
        [(Some(1), Reason::UndecidedBody)]
    );
}

#[test]
fn only_words_of_a_path_are_kept() {
    let shown =
        |segment: &str| missed(&format!("POST /{segment}"), Reached::NoRule(None)).unwrap().request;
    for words in ["payment_intents", "createPayment", "V1", "shop.v1.Payments", "wp-login.php"] {
        assert_eq!(shown(words), format!("POST /{words}"));
    }
    for id in [
        "7",
        "pi_3MtwBw",
        "anna@example.com",
        "qWeRtYuIoP",
        "ABCDE",
        "aeioubaeioubaeiou",
        "a;sid=b",
        "%41",
        "xkcdq",
    ] {
        assert_eq!(shown(id), "POST /{id}");
    }
    assert!(shown(&"a/".repeat(4000)).len() < 2 * path::BYTES_MAX);
}

#[test]
fn rare_paths_are_counted_together() {
    let mut counts: MissCounts<(), 1> =
        (0..100).map(|number| (((), format!("/{number}")), [1])).collect();
    counts.insert(((), "/pay".to_owned()), [5]);
    keep_leading(&mut counts, 10);
    assert_eq!(counts, [(((), String::new()), [100]), (((), "/pay".to_owned()), [5])].into());
}
