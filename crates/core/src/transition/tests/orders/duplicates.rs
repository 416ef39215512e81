//! Which pairs of successes with the same label are reported as duplicates.

use super::*;
use crate::label::LabelledKey;
use crate::label::second_success::{are_two_steps, second_successes};
use crate::record::order::{OrderDigest, is_uuid};
use crate::record::{Record, SubjectKind};
use crate::transition::tests::fixture::completed;

/// The indices of the `records` that count as second payments. The first record has expired unless `has_first`.
fn alarms(records: &[Record], has_first: bool) -> Vec<u8> {
    let key = |(record, place)| {
        (LabelledKey::of(Identity([place; 32]), record), (has_first || place > 0).then_some(record))
    };
    let keys: Vec<_> = records.iter().zip(0..).map(key).collect();
    second_successes("payments", &keys, START).iter().map(|second| second.identity.0[0]).collect()
}

#[test]
fn a_capture_or_refund_is_not_a_second_payment() {
    let cases: [(&[&str], &[u8]); 9] = [
        (&["POST /pay", "POST /pay/7/capture", "POST /pay/7/refunds", "PATCH /pay"], &[]),
        (&["POST /pay/", "POST /pay/7/capture"], &[]),
        (&["POST /pay", "POST /pay"], &[1]),
        (&["POST /pay", "POST /pay/wallet/"], &[1]),
        (&["POST /pay/card", "POST /pay/wallet/apple/now"], &[1]),
        (&["POST /pay", "POST /payments/by/wallet"], &[1]),
        (&["", "POST /pay/7/capture"], &[1]),
        (&["POST /pay", "POST /pay/7/capture", "POST /pay/7/capture"], &[2]),
        (&["PUT /cart", "POST /pay/card", "POST /pay/wallet"], &[2]),
    ];
    for (requests, expected) in cases {
        let success = |request: &&str| {
            let mut record = completed().0.record.unwrap();
            record.subject.request = (*request).to_owned();
            record
        };
        let records: Vec<_> = requests.iter().map(success).collect();
        assert_eq!(
            [alarms(&records, true), alarms(&records, false)],
            [expected; 2],
            "{requests:?}"
        );
        assert_eq!(are_two_steps(requests[1], requests[0]), expected != [1], "{requests:?}");
    }
}

#[test]
fn two_orders_are_duplicates_only_if_their_uuids_differ_just_in_case() {
    let uuid = "9f3a1c52-7b1e-4c0a-8d55-0a1b2c3d4e5f";
    for (label, other_label, rule, lower_case, is_listed) in [
        ("anna", "anna".to_owned(), "wallet", Some(1), true),
        (uuid, uuid.to_uppercase(), "payments", None, true),
        (uuid, uuid.to_uppercase(), "refunds", Some(3), false),
        (uuid, uuid.to_owned(), "payments", None, false),
        ("ab", "AB".to_owned(), "payments", None, false),
    ] {
        let mut orders = [1, 2].map(|_| answered(201).record.unwrap());
        let [first, second] = orders.each_mut().map(|order| &mut order.subject);
        (first.label, first.kind) = (label.to_owned(), SubjectKind::order(OrderDigest([1; 32])));
        (second.label, second.rule) = (other_label, rule.to_owned());
        let lower_case = lower_case.map(|byte| OrderDigest([byte; 32]));
        second.kind = SubjectKind::Order { digest: second.order().unwrap(), lower_case };
        assert_eq!(alarms(&orders, true) == [1], is_listed, "{label} {rule}");
    }
}

#[test]
fn a_uuid_has_32_digits_in_any_usual_notation() {
    let uuid = "9f3a1c52-7b1e-4c0a-8d55-0a1b2c3d4e5f";
    for (text, expected) in [
        (uuid.replace('-', ""), true),
        (format!("{{{uuid}}}"), true),
        (format!("URN:uuid:{uuid}"), true),
        (format!("order-no:{uuid}"), false),
        (format!("{uuid}0"), false),
        (uuid.replace('f', "g"), false),
    ] {
        assert_eq!(is_uuid(text.as_bytes()), expected, "{text}");
    }
}
