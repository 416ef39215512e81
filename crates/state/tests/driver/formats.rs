//! Pins the storage formats that the fixtures in `tests/released` do not cover. These values must never change.

use latchkey_core::config::Target;
use latchkey_core::fingerprint::{BodyMode, Recipe, Secret};
use latchkey_core::hex;
use latchkey_core::key::identity::Identity;
use latchkey_core::record::Subject;
use latchkey_core::record::placeholder::{Placeholder, PlaceholderKind, Stored};
use latchkey_core::time::StoreTime;
use latchkey_core::wire::decode_stored;
use latchkey_state::Collection;
use latchkey_state::statistics::Statistic;

#[test]
fn the_stored_identity_of_a_scoped_key_never_changes() {
    let (namespace, client, key) = ("prod".into(), "acme".into(), "k1".into());
    let subject = Subject { namespace, client, key, scope: Some([7; 32]), ..Subject::default() };
    assert_eq!(
        Identity::of(&subject).to_hex(),
        "248bbe7d318b288ea7302722eec320651f2e9453d52b668c87bb6aeb91194bb0"
    );
    assert_eq!(Target::new(vec![b"POST"], b"", b"/Pay%20now/?a").endpoint(), "post /pay now");
}

#[test]
fn the_stored_formats_of_key_pointers_and_of_fingerprint_settings_checksums_never_change() {
    let placeholder = |kind| Ok(Stored::Mark(Placeholder { until: StoreTime(5), kind }));
    assert_eq!(
        decode_stored(&[&b"m\x08\x05\x12\x20"[..], &[7; 32]].concat()),
        placeholder(PlaceholderKind::Moved(Identity([7; 32])))
    );
    let observed = PlaceholderKind::Observed {
        namespace: "n".into(),
        fingerprint: vec![7],
        status: Some(201),
    };
    assert_eq!(decode_stored(b"m\x08\x05\x1a\x01n\x22\x01\x07\x28\xc9\x01"), placeholder(observed));
    let recipe = Recipe {
        body: BodyMode::Json,
        headers: vec!["a".into()],
        query_exclude: vec!["b".into()],
        ..Recipe::default()
    };
    assert_eq!(recipe.checksum(), 0xbc7a_05f8);
}

#[test]
fn an_operator_token_from_commit_0e6f6bf_keeps_its_signature() {
    let token = r#"{"id":"6e906aca39b9","name":"anna","role":"operator","may_see_bodies":true,"created_at_us":1798138509549177,"expires_at_us":1805914509549177,"digest":"cef3f5081cc091c24d3a75e770988eb873d40349326a6ba3ebacd617eb3d8bdd"}"#;
    let signature = Secret::new(String::new(), b"0123456789abcdef0123456789abcdef").sign(token);
    assert_eq!(
        hex::encode(&signature),
        "aca716a0a794b578ecf2d370ad51f513db16ad52ffe5101d50a9b2e6fa122e7d"
    );
}

#[test]
fn the_stored_numbers_that_identify_collections_and_statistics_never_change() {
    let collections = "records accounts statistics audit tokens sessions namespaces observed stamps \
         aliases refusals settlements index rejections budgets links revoked chain proposals labels \
         strangers waiting unconfirmed expired questions notifications duplicates";
    for (position, (name, it)) in collections.split(' ').zip(Collection::ALL).enumerate() {
        assert_eq!((it as usize, it.name()), (position, name));
    }
    let statistics = "first_executions re_executions replays conflicts mismatches retry_later held
        exhausted over_budget fenced completions failures unkeyed state_failures
        claim_ms_le_1 claim_ms_le_2 claim_ms_le_5 claim_ms_le_10 claim_ms_le_20
        claim_ms_le_50 claim_ms_le_100 claim_ms_le_200 claim_ms_le_500 claim_ms_le_1000
        claim_ms_le_inf complete_ms_le_1 complete_ms_le_2 complete_ms_le_5 complete_ms_le_10
        complete_ms_le_20 complete_ms_le_50 complete_ms_le_100 complete_ms_le_200
        complete_ms_le_500 complete_ms_le_1000 complete_ms_le_inf unknown_results duplicates
        observed observed_prevented observed_allowed observed_alike observed_reused
        observed_rejected observed_blocked";
    for (position, name) in statistics.split_whitespace().enumerate() {
        assert_eq!(Statistic::from_name(name).map(Statistic::position), Some(position), "{name}");
    }
    assert_eq!(Statistic::from_name("first executions"), None);
}
