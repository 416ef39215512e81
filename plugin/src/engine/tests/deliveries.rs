//! A claim includes `deliveries`, the digests that identify a request as following an HTTP redirect, only
//! when the server needs them.

use latchkey_core::operation::{Detour, Reply};
use latchkey_core::wire::{encode_reply, state_v1 as wire};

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
fn after_an_older_server_has_refused_a_claim_all_claims_include_their_redirect_digests() {
    let mut it = Fixture::greeted();
    it.submit("a");
    let first = it.call();
    it.has_older_server = true;
    let refusal = Some(wire::result::Kind::Failed(wire::Failed::default()));
    it.reply(&first, vec![wire::Result { kind: refusal, ..wire::Result::default() }]);
    it.pass(50 * MS);
    let second = it.call();
    assert_eq!(second.claim().deliveries.len(), 2);
    // Claims still include the digests for recognising redirected requests after a newer server has replied.
    it.has_older_server = false;
    it.reply(&second, vec![claimed(&second, LEASE)]);
    it.sent();
    it.submit("b");
    assert_eq!(it.call().claim().deliveries.len(), 2);
    assert_eq!(it.warnings, [""; 0]);
}
