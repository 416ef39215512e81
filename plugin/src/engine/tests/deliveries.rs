//! A claim includes `deliveries`, the digests that identify a request as following an HTTP redirect, only
//! when the server needs them.

use latchkey_core::operation::{Detour, Reply};
use latchkey_core::wire::encode_reply;

use super::fixture::{Fixture, LEASE, MS};
use super::replies::claimed;

#[test]
fn a_claim_omits_the_digests_for_recognising_redirects_until_the_server_asks() {
    let mut it = Fixture::greeted();
    it.submit("a");
    let first = it.call();
    assert!(first.claim().omits_deliveries);
    it.reply(&first, vec![encode_reply(Reply::ClaimAgain(Detour::Deliveries))]);
    let second = it.call();
    assert_eq!((second.claim().omits_deliveries, second.claim().deliveries.len()), (false, 2));
    assert_eq!(second.claim().execution, first.claim().execution);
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
