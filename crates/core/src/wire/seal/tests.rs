use super::*;
use crate::fingerprint::PartDigests;

const KEY: &str = "order-7";
const IDENTITY: Identity = Identity([1; 32]);

fn secrets() -> Vec<Secret> {
    ["old", "new"].map(|id| Secret::new(id.to_owned(), id.as_bytes())).into()
}

fn fingerprint(secret: &str) -> Fingerprint {
    Fingerprint { version: 1, secret: secret.to_owned(), digest: [7; 32] }
}

fn outcome() -> Outcome {
    let headers = vec![("location".to_owned(), b"/payments/9".to_vec())];
    Outcome::Response(Response::new(201, headers, b"IBAN DE02".to_vec()))
}

fn sealed() -> Sealed {
    let lock = Lock { identity: &IDENTITY, key: KEY, fingerprint: &fingerprint("old") };
    lock.seal(&secrets(), [3; 16], outcome()).unwrap()
}

fn open(sealed: &Sealed, key: &str, fingerprint: &Fingerprint) -> Option<Outcome> {
    Lock { identity: &IDENTITY, key, fingerprint }.open(&secrets(), sealed)
}

#[test]
fn the_clients_key_and_the_same_request_decrypt_an_outcome() {
    let sealed = sealed();
    assert_eq!(open(&sealed, KEY, &fingerprint("old")), Some(outcome()));
    let candidates = ["new", "old"].map(|secret| Candidate {
        fingerprint: fingerprint(secret),
        upstream_key: String::new(),
        recipe: 0,
        parts: PartDigests::default(),
    });
    assert_eq!(sealed.open(&secrets(), &IDENTITY, KEY, &candidates), Some(outcome()));
}

#[test]
fn another_key_secret_request_or_client_cannot_decrypt_an_outcome() {
    let sealed = sealed();
    assert_eq!(open(&sealed, "order-8", &fingerprint("old")), None, "another key");
    assert_eq!(open(&sealed, KEY, &fingerprint("new")), None, "another secret");
    let request = Fingerprint { digest: [8; 32], ..fingerprint("old") };
    assert_eq!(open(&sealed, KEY, &request), None, "another request");
    let lock = Lock { identity: &Identity([2; 32]), key: KEY, fingerprint: &fingerprint("old") };
    assert_eq!(lock.open(&secrets(), &sealed), None, "another client");
    assert_eq!(lock.open(&[], &sealed), None, "no secret");
}

#[test]
fn a_tampered_outcome_fails_to_decrypt() {
    let good = sealed();
    let mut changed = vec![
        Sealed { status: 200, kind: FinalKind::of(200, None), ..good.clone() },
        Sealed { salt: [4; 16], ..good.clone() },
        Sealed { text: Vec::new(), ..good.clone() },
    ];
    for at in 0..good.text.len() {
        let mut text = good.text.clone();
        text[at] ^= 1;
        changed.push(Sealed { text, ..good.clone() });
    }
    for sealed in changed {
        assert_eq!(open(&sealed, KEY, &fingerprint("old")), None, "{sealed:?}");
    }
}

#[test]
fn a_sealed_outcome_contains_no_plaintext() {
    let text = sealed().text;
    for word in [&b"IBAN"[..], b"location", b"payments"] {
        assert!(!text.windows(word.len()).any(|it| it == word));
    }
}

#[test]
fn arbitrary_bytes_are_encrypted_in_the_same_format_as_in_earlier_releases() {
    let secrets = [Secret::new(String::new(), b"secret")];
    let lock = BytesLock { identity: &IDENTITY, purpose: "settlement", secret: &secrets[0] };
    let stored = lock.seal([3; 16], b"order-7").unwrap();

    let fingerprint = Fingerprint { version: 0, secret: String::new(), digest: [0; 32] };
    let response = Response::new(200, Vec::new(), b"order-7".to_vec());
    let released = Lock { identity: &IDENTITY, key: "settlement", fingerprint: &fingerprint }
        .seal(&secrets, [3; 16], Outcome::Response(response))
        .unwrap();
    assert_eq!(stored, [released.salt.as_slice(), &released.text].concat());

    assert_eq!(lock.open(&stored), Some(b"order-7".to_vec()));
    assert_eq!(BytesLock { purpose: "signed settlement", ..lock }.open(&stored), None);
    assert_eq!(BytesLock { identity: &Identity([2; 32]), ..lock }.open(&stored), None);
}

#[test]
fn a_declined_grpc_web_call_is_recorded_as_a_failure_and_replayed_unchanged() {
    let (secrets, fingerprint) = (secrets(), fingerprint("old"));
    let lock = Lock { identity: &IDENTITY, key: KEY, fingerprint: &fingerprint };
    let headers = vec![("grpc-status".to_owned(), b"9".to_vec())];
    let declined = Outcome::Response(Response::new(200, headers, Vec::new()));
    let sealed = lock.seal(&secrets, [3; 16], declined.clone()).unwrap();
    assert_eq!(sealed.status, 400);
    assert_eq!(lock.open(&secrets, &sealed), Some(declined));
}
