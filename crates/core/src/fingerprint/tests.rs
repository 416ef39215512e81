use super::*;
use crate::hex;
use crate::key::identity::Identity;

const BASE: Parts<'_> = Parts {
    method: b"POST",
    authority: b"api.example",
    path: b"/payments",
    query: b"a=1",
    content_type: b"application/json",
    content_encoding: b"",
    headers: &[],
    body: b"{\"amount\":1}",
};

fn digest(parts: &Parts<'_>) -> RequestDigest {
    Recipe::default().digest(parts)
}

fn json() -> Recipe {
    Recipe { body: BodyMode::Json, ..Recipe::default() }
}

#[test]
fn every_part_of_a_request_changes_its_fingerprint() {
    let others = [
        Parts { method: b"PATCH", ..BASE },
        Parts { authority: b"api.example:1", ..BASE },
        Parts { path: b"/payment", ..BASE },
        Parts { query: b"", ..BASE },
        Parts { content_type: b"text/plain", ..BASE },
        Parts { content_encoding: b"gzip", ..BASE },
        Parts { body: b"{\"amount\":1.0}", ..BASE },
        Parts { body: b"", ..BASE },
    ];
    for recipe in [Recipe::default(), json()] {
        for (at, other) in others.iter().enumerate() {
            assert_ne!(recipe.digest(&BASE), recipe.digest(other), "part {at}");
        }
        assert_eq!(recipe.digest(&BASE), recipe.digest(&BASE.clone()));
    }
}

#[test]
fn computing_several_fingerprints_together_gives_the_same_digests_as_each_alone() {
    let recipes = [
        Recipe::default(),
        Recipe { headers: vec!["x-account".to_owned()], ..Recipe::default() },
        Recipe { query_exclude: vec!["a".to_owned()], host: HostMode::Ignore, ..json() },
        json(),
        Recipe { body_exclude: vec!["amount".to_owned()], ..json() },
        Recipe { body: BodyMode::JsonValues, ..json() },
        Recipe { body: BodyMode::Ignore, ..json() },
    ];
    let headers = [("x-account".to_owned(), "acme".to_owned())];
    let large = format!("{{\"amount\": 1.0, \"note\": \"{}\"}}", "x".repeat(LARGE_BYTES));
    for body in [BASE.body, large.as_bytes()] {
        let request = Parts { headers: &headers, body, ..BASE };
        let together = Recipe::frame_all(&recipes, &request);
        let together: Vec<_> = together.iter().map(|it| it.digest(request.authority)).collect();
        assert_eq!(together, recipes.each_ref().map(|recipe| recipe.digest(&request)));
    }
}

#[test]
fn a_dotted_json_member_can_be_excluded_and_older_fingerprints_with_it_still_match() {
    let recipe = Recipe { body_exclude: vec!["meta.com.example/at".to_owned()], ..json() };
    let digests = |body| -> Vec<_> {
        let request = Parts { body, ..BASE };
        recipe.variants(&request).iter().map(|it| it.digest(&request)).collect()
    };
    let first = br#"{"meta": {"com.example/at": 1}}"#;
    assert_eq!(digests(first)[0], digests(br#"{"meta": {"com.example\/at": 2}}"#)[0]);
    assert_eq!(digests(first)[2], json().digest(&Parts { body: first, ..BASE }));
    assert_eq!(digests(BASE.body), [recipe.digest(&BASE); 2]);
}

#[test]
fn excluding_a_dotted_json_member_changes_the_checksum_of_the_fingerprint_settings() {
    let recipe = Recipe { body_exclude: vec!["meta.ts".to_owned()], ..json() };
    let offered = |body| -> Vec<_> {
        let request = Parts { body, ..BASE };
        recipe.variants(&request).iter().map(|it| (it.checksum(), it.digest(&request))).collect()
    };
    let (dotted, plain) = (offered(br#"{"meta.ts": 1}"#), offered(BASE.body));
    let (stored_checksum, stored_digest) = dotted[0];
    assert_ne!(stored_checksum, recipe.checksum(), "other fingerprints need another checksum");
    assert!(dotted.contains(&(recipe.checksum(), stored_digest)), "0.5.0 has stored this");
    assert_eq!([plain[0].0, plain[1].0], [recipe.checksum(), stored_checksum]);
}

#[test]
fn only_configured_headers_change_the_fingerprint() {
    let recipe = Recipe { headers: vec!["x-version".to_owned()], ..Recipe::default() };
    let of = |lines: &[(&str, &str)]| {
        let line = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        let headers: Vec<_> = lines.iter().map(line).collect();
        recipe.digest(&Parts { headers: &headers, ..BASE })
    };
    assert_eq!(of(&[]), digest(&BASE));
    assert_eq!(of(&[("x-other", "1")]), of(&[]));
    assert_ne!(of(&[("x-version", "1")]), of(&[]));
    assert_ne!(of(&[("x-version", "")]), of(&[]));
}

#[test]
fn moving_bytes_from_the_query_to_the_path_changes_the_fingerprint() {
    let left = Parts { path: b"/a", query: b"bc", ..BASE };
    let right = Parts { path: b"/ab", query: b"c", ..BASE };
    assert_ne!(digest(&left), digest(&right));
}

#[test]
fn json_is_compared_by_value_if_configured_and_otherwise_by_its_bytes() {
    let one = Parts { body: br#"{"a":1,"b":2}"#, ..BASE };
    let other = Parts { body: br#"{"b":2,"a":1}"#, ..BASE };
    assert_eq!(json().digest(&one), json().digest(&other));
    assert_ne!(digest(&one), digest(&other));
    for pair in [
        [&b"{\"a\":1}"[..], b"{\"a\":1.0}"],
        [br#"{"a":1,"a":2}"#, br#"{"a":2,"a":1}"#],
        [b"{\"a\":9007199254740993}", b"{\"a\":9007199254740992}"],
        ["\"caf\u{e9}\"".as_bytes(), "\"cafe\u{301}\"".as_bytes()],
    ] {
        let [one, other] = pair.map(|body| Parts { body, ..BASE });
        assert_ne!(json().digest(&one), json().digest(&other));
        assert_ne!(digest(&one), digest(&other));
    }
}

#[test]
fn invalid_json_is_compared_by_its_bytes_and_never_equals_a_json_value() {
    let form = Parts { content_type: b"application/x-www-form-urlencoded", body: b"a=1", ..BASE };
    assert_eq!(json().digest(&form), digest(&form));
    let twice = Parts { body: br#"{"a":1,"a":2}"#, ..BASE };
    assert_eq!(json().digest(&twice), digest(&twice));
    assert_ne!(json().digest(&BASE), digest(&BASE));
    // A body whose raw bytes are another body's canonical JSON must get a different digest.
    let value =
        super::json::canonical(&BASE, super::json::Numbers::AsWritten, &Recipe::default()).unwrap();
    assert_ne!(json().digest(&Parts { body: &value, ..BASE }), json().digest(&BASE));
}

#[test]
fn the_fingerprint_ignores_excluded_query_parameters() {
    let recipe = Recipe { query_exclude: vec!["nonce".to_owned()], ..Recipe::default() };
    let of = |query: &'static str| recipe.digest(&Parts { query: query.as_bytes(), ..BASE });
    assert_eq!(of("a=1&nonce=1"), of("nonce=2&a=1"));
    assert_ne!(of("a=1&nonce=1"), of("a=2&nonce=1"));
}

#[test]
fn secrets_give_different_fingerprints_and_upstream_keys() {
    let made = |secret: &[u8]| {
        let secret = Secret::new("a".into(), secret);
        (secret.fingerprint(&digest(&BASE)), secret.upstream_key(&Identity([7; 32])))
    };
    assert_ne!(made(b"one").0, made(b"two").0);
    assert_ne!(made(b"one").1, made(b"two").1);
    assert_eq!(made(b"one"), made(b"one"));
}

#[test]
fn the_upstream_key_is_a_uuid_of_version_8() {
    let key = Secret::new("a".into(), b"one").upstream_key(&Identity([7; 32]));
    assert_eq!(key.len(), 36);
    assert_eq!(key.as_bytes()[14], b'8');
    assert!(b"89ab".contains(&key.as_bytes()[19]));
}

#[test]
fn the_digests_of_existing_fingerprint_versions_never_change() {
    let made_of = |recipe: &Recipe, request: &Parts<'_>| {
        let digest = recipe.digest(request);
        let secret = Secret::new("a".into(), b"one");
        let print = secret.fingerprint_of(&digest);
        let upstream_key = secret.upstream_key(&Identity([7; 32]));
        format!("{} {} {upstream_key}", print.version, hex::encode(&print.digest))
    };
    let made = |recipe: &Recipe| made_of(recipe, &BASE);
    insta::assert_snapshot!(
        made(&Recipe::default()),
        @"1 885b21c565098604e2fbbcc7d637ac19b8e6ca29329f32bd30fa4463d584e7b5 7bc7d77c-ae23-8ff9-8d5f-75eae6a0c5a3"
    );
    insta::assert_snapshot!(
        made(&json()),
        @"3 776dd776da2887dc9f5cb8599700f3267b5ad7a51186ae11a4202f04098f7563 7bc7d77c-ae23-8ff9-8d5f-75eae6a0c5a3"
    );
    let large = Parts { body: &[b'x'; 4096], ..BASE };
    insta::assert_snapshot!(
        made_of(&Recipe::default(), &large),
        @"4 1a70878d06978c43bc4baba62ed6c0388a69626dc86fde08e36c1633fc115cee 7bc7d77c-ae23-8ff9-8d5f-75eae6a0c5a3"
    );
}

#[test]
fn the_fingerprint_covers_every_byte_of_a_large_body() {
    let of = |body: &[u8]| digest(&Parts { body, ..BASE });
    let mut body = vec![b'x'; 100_000];
    let before = of(&body);
    assert_eq!(before, of(&body.clone()));
    for at in [0, 4_095, 50_000, 99_999] {
        body[at] = b'y';
        assert_ne!(before, of(&body));
        body[at] = b'x';
    }
    assert_ne!(before, of(&body[..99_999]));
}

#[test]
fn debug_output_hides_the_secret() {
    assert_eq!(format!("{:?}", Secret::new("a".into(), b"hunter2")), "Secret(a)");
}

#[test]
fn json_values_ignore_how_numbers_and_the_content_type_are_written() {
    let values = Recipe { body: BodyMode::JsonValues, ..Recipe::default() };
    let charset = b"application/json; charset=utf-8";
    let one = Parts { content_type: b"application/json", body: br#"{"a":1.0}"#, ..BASE };
    let other = Parts { content_type: charset, body: br#"{"a": 1}"#, ..BASE };
    assert_eq!(values.digest(&one), values.digest(&other));
    assert_ne!(values.digest(&one), values.digest(&Parts { body: br#"{"a":2}"#, ..BASE }));
    assert_ne!(json().digest(&one), json().digest(&other));
    let version = Parts { content_type: b"application/vnd.shop.v2+json", ..one };
    assert_ne!(values.digest(&one), values.digest(&version), "it can mean something else");
}

#[test]
fn all_requests_have_the_same_fingerprint_under_body_ignore() {
    let ignore = Recipe { body: BodyMode::Ignore, ..Recipe::default() };
    assert_eq!(ignore.digest(&BASE), ignore.digest(&Parts { body: b"other", path: b"/", ..BASE }));
}
