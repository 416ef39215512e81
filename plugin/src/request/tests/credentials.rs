//! Tests of what the server stores if a key or client name is a credential.

use latchkey_core::fingerprint::Secret;
use latchkey_core::key::identity::Identity;
use latchkey_core::label;
use latchkey_core::operation::{Claim, Event, FilterEvent, Operation};
use latchkey_core::record::{ExecutionId, Subject};
use latchkey_core::time::StoreTime;
use latchkey_core::transition::{Env, apply};
use latchkey_core::wire::{
    PROTOCOL, WireError, decode_operation, decode_record, encode_operation, encode_record, state_v1,
};
use serde_json::{Value, json};

use super::{complete, config, plan, request};

fn claim(fields: &Value, cookies: &str) -> Claim {
    let lines = [
        ("authorization", "Bearer s3cr3t"),
        ("x-order-token", "s3cr3t"),
        ("cookie", cookies),
        (":path", "/payments?api_key=s3cr3t"),
    ];
    let mut fields = fields.clone();
    fields["open_to_strangers"] = json!(false);
    complete(
        &config(&fields),
        &request(&lines.map(|(name, value)| (name, value.as_bytes()))),
        br#"{"id": 7}"#,
    )
    .claim
}

fn message(claim: Claim) -> state_v1::Operation {
    let identity = Identity::of(&claim.subject);
    encode_operation(Operation {
        identity,
        event: Event::Filter { void_after: StoreTime(1), event: FilterEvent::Claim(claim) },
    })
    .unwrap()
}

fn stored(message: state_v1::Operation) -> Vec<u8> {
    encode_record(
        apply(None, &decode_operation(message).unwrap().event, &Env::default()).record.unwrap(),
    )
}

#[test]
fn credentials_are_never_stored_and_masking_them_does_not_change_a_keys_identity() {
    for fields in [
        json!({ "client": { "header": "authorization" } }),
        json!({ "client": { "header": "x-order-token", "realm": "shop" }, "once_per": "body:id" }),
        json!({ "once_per": "cookie" }),
        json!({ "once_per": ["cookie:sid", "body:id"] }),
        json!({ "once_per": "x-order-token" }),
        json!({ "label": "header:authorization" }),
        json!({ "label": "query:api_key" }),
        json!({ "key": { "header": "authorization" } }),
        json!({ "key": { "parts": ["cookie:sid"] } }),
        json!({ "key": { "parts": ["authorization", "body:id"] }, "profile": "events" }),
        json!({ "one_at_a_time": "cookie:sid" }),
    ] {
        let claim = claim(&fields, "sid=s3cr3t");
        let plain = Subject { mask: None, ..claim.subject.clone() };
        let bytes = stored(message(claim));
        assert!(!String::from_utf8_lossy(&bytes).contains("s3cr3t"), "{fields}");
        let subject = decode_record(&bytes).unwrap().subject;
        assert_eq!(
            (Identity::of(&subject), Identity::of_key(&subject)),
            (Identity::of(&plain), Identity::of_key(&plain)),
            "{fields}"
        );
    }
}

#[test]
fn a_gateway_cannot_point_a_claim_at_another_record_through_masked_credentials() {
    let mut claim = claim(&json!({ "client": { "header": "authorization" } }), "");
    let identity = Identity::of(&claim.subject);
    claim.subject.mask.as_mut().unwrap().identities = vec![[identity, Identity([7; 32])]];
    assert_eq!(decode_operation(message(claim)).unwrap().identity, identity);
}

#[test]
fn only_the_named_cookie_counts_in_a_fingerprint() {
    let of = |cookies| {
        claim(&json!({ "fingerprint": { "headers": ["cookie:Sid"] } }), cookies).candidates
    };
    assert_eq!(of("Sid=a; visits=1"), of("visits=2; Sid=a"));
    assert_ne!(of("Sid=a"), of("Sid=b"));
    assert_ne!(of("Sid=a"), of(""));
}

#[test]
fn a_cooldown_needs_a_server_that_knows_it_and_a_server_refuses_a_newer_protocol() {
    let mut message =
        message(claim(&json!({ "one_at_a_time": "cookie:sid", "cooldown_s": 60 }), "sid=a"));
    assert!(message.kind.is_none() && message.needs_protocol == 1);
    assert!(decode_record(&stored(message.clone())).unwrap().subject.has_cooldown());
    message.needs_protocol = PROTOCOL + 1;
    assert_eq!(decode_operation(message), Err(WireError::OldServer(PROTOCOL + 1)));
}

#[test]
fn a_label_and_a_client_that_are_credentials_are_recognised_after_a_new_secret() {
    let config =
        config(&json!({ "label": "header:cart-token", "client": { "header": "authorization" } }));
    let under = |ids: &[&str], token: &[u8]| {
        let secrets: Vec<_> =
            ids.iter().map(|id| Secret::new((*id).to_owned(), id.as_bytes())).collect();
        let plan = plan(&config, &request(&[("cart-token", token), ("authorization", token)]));
        let guarded = plan
            .complete(&config, &secrets, ExecutionId([7; 16]), "", Vec::new())
            .unwrap()
            .unwrap();
        decode_record(&stored(message(guarded.claim))).unwrap().subject
    };
    let before = under(&["old"], b"anna");
    for (token, is_same) in [("anna", true), ("ben", false)] {
        let after = under(&["new", "old"], token.as_bytes());
        let has_history = label::alias_histories(&after)
            .any(|(name, _)| Some(name) == label::history_name(&before));
        assert_eq!(
            [has_history, after.has_client_of(&before), before.has_label_of(&after)],
            [is_same; 3]
        );
    }
}

#[test]
fn each_spelling_of_a_cookie_finds_the_key_or_order_of_the_others() {
    for fields in
        [json!({ "once_per": "cookie:cart" }), json!({ "key": { "parts": ["cookie:cart"] } })]
    {
        let finds = |sent, stored| {
            claim(&fields, sent).subjects().any(|subject| {
                Identity::of(subject) == Identity::of(&claim(&fields, stored).subject)
            })
        };
        let spellings = ["cart=a:b", "cart=a%3Ab", "cart=%61%3ab"];
        for sent in spellings {
            assert!(spellings.into_iter().all(|stored| finds(sent, stored)), "{fields} {sent}");
            assert!(!finds(sent, "cart=a:c"));
        }
    }
}
