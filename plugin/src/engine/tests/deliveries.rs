//! A claim has older fingerprints, and the digests that recognise a followed redirect (`deliveries`),
//! only when the server needs them.

use latchkey_core::operation::{Detour, FilterEvent, Operation, Reply, Verdict};
use latchkey_core::wire::encode_reply;

use super::fixture::{Fixture, LEASE, MS, event};
use super::replies::{claimed, refused, retry_later};
use crate::metric::Metric;

fn is_brief(operation: &Operation) -> bool {
    matches!(event(operation), FilterEvent::Claim(claim) if claim.is_brief)
}

#[test]
fn a_claim_omits_the_digests_for_recognising_redirects_until_the_server_asks() {
    let mut it = Fixture::greeted();
    it.submit("a");
    let first = it.call();
    assert!(first.claim().is_brief);
    it.reply(&first, vec![encode_reply(Reply::ClaimAgain(Detour::InFull))]);
    let second = it.call();
    assert_eq!((second.claim().is_brief, second.claim().deliveries.len()), (false, 2));
    assert_eq!(second.claim().execution, first.claim().execution);
    assert_eq!((first.claim().candidates.len(), second.claim().candidates.len()), (1, 3));
}

#[test]
fn one_reply_completes_few_large_claims_and_the_others_follow() {
    let mut it = Fixture::greeted();
    let inputs = ["a", "b", "c"].map(|key| it.submission(key, &vec![0; 600_000]));
    it.feed_all(inputs.into());
    let mut call = it.call();
    for still_brief in [1, 0] {
        let replies = call.operations.iter().map(|operation| {
            if is_brief(operation) {
                encode_reply(Reply::ClaimAgain(Detour::InFull))
            } else {
                retry_later()
            }
        });
        it.reply(&call, replies.collect());
        call = it.call();
        assert_eq!(
            call.operations.iter().filter(|operation| is_brief(operation)).count(),
            still_brief
        );
    }
}

#[test]
fn a_brief_claim_for_a_completed_order_is_repeated_in_full() {
    let mut it = Fixture::greeted();
    let stream = it.submit("a");
    let brief = it.call();
    it.reply(&brief, vec![refused(Verdict::OrderCompleted { status: 201 })]);
    assert!(it.waits(stream) && !it.call().claim().is_brief);
}

#[test]
fn only_a_full_claim_is_refused_for_its_fingerprint() {
    for (verdict, metric) in [
        (Verdict::Mismatch(Vec::new()), Metric::Mismatches),
        (Verdict::RuleChanged, Metric::RuleChanged),
    ] {
        let mut it = Fixture::greeted();
        let stream = it.submit("a");
        let brief = it.call();
        it.reply(&brief, vec![refused(verdict.clone())]);
        assert!(it.waits(stream));
        let full = it.call();
        assert_eq!(full.claim().candidates.len(), 3);
        it.reply(&full, vec![refused(verdict)]);
        assert!(!it.waits(stream));
        assert_eq!(it.counts, [metric]);
        it.assert_idle();
    }
}

#[test]
fn a_server_that_is_too_old_is_named_in_the_log_and_nothing_runs_on_its_word() {
    let mut it = Fixture::greeted();
    it.submit("a");
    let first = it.call();
    it.has_older_server = true;
    it.reply(&first, vec![claimed(&first, LEASE)]);
    assert!(it.is_quiet() && it.warnings[0].contains("too old"), "{:?}", it.warnings);
    it.pass(50 * MS);
    it.has_older_server = false;
    let second = it.call();
    it.reply(&second, vec![claimed(&second, LEASE)]);
    it.sent();
}
