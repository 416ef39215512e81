//! What a file does to one stuck key. Each case runs as CSV, xlsx and ods.

use latchkey_core::record::ExecutionId;
use latchkey_settlements::encode_file;
use serde_json::{Value, json};

use super::super::world::{SECOND_US, World, identity, upstream_key};
use super::formats::{Format, Sheet, zip};
use super::requests::{End, request, send, state_of};
use super::{finish, try_preview};

/// What has happened besides the stuck key. All requests are sent at 08:00, and files are read at 08:10.
#[derive(Clone, Copy)]
enum Before {
    Nothing,
    OrderPaidWithAnotherKey,
    OrderDeclinedWithAnotherKey,
    OtherClientPaidItsOrder,
    /// The stuck key is the order's refund.
    PaymentOfRefund,
    /// The order's first instalment was paid at 08:00, and the stuck one is sent at 08:01.
    EarlierInstalment,
    /// The stuck key timed out at 08:00, so the service could work until 08:05.
    Timeout,
    /// The order was paid under the rule `wallet`.
    OrderPaidUnderAnotherRule,
    /// The stuck key was released, and its retry at 08:01 is held too.
    Release,
}

#[derive(Clone, Copy)]
enum Wanted {
    Resolved,
    Released,
    /// The key stays held, and a row has this text.
    Held(&'static str),
}

struct Case {
    name: &'static str,
    order: &'static str,
    before: Before,
    header: &'static str,
    /// `@07:00` stands for that time today, and `@upstream` for the upstream key.
    lines: &'static str,
    second_sheet: Option<Sheet<'static>>,
    choices: Value,
    wanted: Wanted,
}

use Wanted::{Held, Released, Resolved};

const TIMED: &str = "id;order;status;Created (UTC)";
const TYPED: &str = "id;order;status;type;amount";

fn case(name: &'static str, lines: &'static str, wanted: Wanted) -> Case {
    let choices = json!({
        "template": "{order}", "column": "status", "exported_at": "now",
        "paid": ["Paid", "Settled"], "unpaid": ["Failed"],
    });
    let (order, before, header) = ("A1", Before::Nothing, "id;order;status");
    Case { name, order, before, header, lines, second_sheet: None, choices, wanted }
}

impl Case {
    fn header(self, header: &'static str) -> Self {
        Self { header, ..self }
    }

    fn order(self, order: &'static str) -> Self {
        Self { order, ..self }
    }

    fn after(self, before: Before) -> Self {
        Self { before, ..self }
    }

    fn sheet(self, text: &'static str, is_hidden: bool) -> Self {
        Self { second_sheet: Some(Sheet { text, is_hidden }), ..self }
    }

    fn with(mut self, choice: &str, value: impl Into<Value>) -> Self {
        self.choices[choice] = value.into();
        self
    }

    fn undated(self) -> Self {
        self.with("exported_at", "")
    }

    fn only(self, value: &str) -> Self {
        self.with("only", json!({ "column": "type", "values": [value] }))
    }

    fn text(&self) -> String {
        let lines =
            self.lines.replace("@upstream", &upstream_key("stuck")).replace('@', "2027-01-15 ");
        format!("{}\n{lines}\n", self.header)
    }

    async fn check(&self, format: Format) {
        let world = World::start().await;
        let (mut stuck, mut other) = (request("stuck", self.order), request("other", self.order));
        let (mut other_end, mut end) = (Some(End::Status(201)), End::Lost);
        match self.before {
            Before::Nothing | Before::Release => other_end = None,
            Before::OrderPaidUnderAnotherRule => other.subject.rule = "wallet".to_owned(),
            Before::OrderPaidWithAnotherKey => {}
            Before::OrderDeclinedWithAnotherKey => other_end = Some(End::Status(402)),
            Before::OtherClientPaidItsOrder => other.subject.client = "globex".to_owned(),
            Before::PaymentOfRefund => stuck.subject.rule = "refunds".to_owned(),
            Before::EarlierInstalment => {
                (stuck.terms.label_repeats, other.terms.label_repeats) = (true, true);
            }
            Before::Timeout => (other_end, end) = (None, End::TimedOut),
        }
        if let Some(other_end) = other_end {
            assert!(send(&world, &other, other_end).await);
        }
        if matches!(self.before, Before::Release) {
            assert!(send(&world, &stuck, end).await);
            let release = json!({ "seen": world.seen("stuck").await, "reason": "this file" });
            world.post(&format!("/keys/{}/release", identity("stuck").to_hex()), &release).await;
            stuck.execution = ExecutionId([9; 16]);
        }
        let is_later = matches!(self.before, Before::EarlierInstalment | Before::Release);
        let pause_s = if is_later { 60 } else { 0 };
        world.clock.advance(pause_s * SECOND_US);
        assert!(send(&world, &stuck, end).await);
        world.clock.advance((600 - pause_s) * SECOND_US);

        let text = self.text();
        let mut sheets = vec![Sheet { text: &text, is_hidden: false }];
        sheets.extend(self.second_sheet.as_ref().map(|sheet| Sheet { ..*sheet }));
        let file = format.write(&sheets);
        let response = try_preview(&world, &file, &self.choices).await;
        let place = format!("{}, as {format:?}: {}", self.name, response.text);
        assert_eq!(response.status, 200, "{place}");
        let preview = response.json();
        let start = json!({
            "name": "export", "file": encode_file(&file), "reason": "a test",
            "choices": preview["choices"], "seen": preview["seen"],
        });
        if world.post("/settlements", &start).await.status == 200 {
            finish(&world).await;
        }
        let wanted_state = match self.wanted {
            Resolved => "completed",
            Released => "retryable",
            Held(why) => {
                assert!(preview["rows"].to_string().contains(why), "{place}");
                "held"
            }
        };
        assert_eq!(state_of(&world, &stuck).await, wanted_state, "{place}");
    }
}

async fn check_all(cases: impl IntoIterator<Item = Case>) {
    for case in cases {
        for format in Format::ALL {
            if format != Format::Csv || case.second_sheet.is_none() {
                case.check(format).await;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_release_needs_a_time_that_is_surely_after_the_last_attempt() {
    let (asks_for_time, too_old) = (Held("--exported-at"), Held("an earlier attempt"));
    let without_zone = "id;order;status;Created";
    check_all([
        case("exported now", "p1;A1;Failed", Released),
        case("no time at all", "p1;A1;Failed", asks_for_time).undated(),
        case("exported before", "p1;A1;Failed", too_old).with("exported_at", "2027-01-15T07:59Z"),
        case("a later line", "p1;A1;Failed;@08:00:01", Released).header(TIMED).undated(),
        case("an older line", "p1;A1;Failed;@07:00:00", too_old).header(TIMED),
        case("the latest failure", "p1;A1;Failed;@07:00:00\np2;A1;Failed;@08:00:01", Released)
            .header(TIMED)
            .undated(),
        case("no zone", "p1;A1;Failed;@08:05:00", asks_for_time).header(without_zone).undated(),
        case("a chosen zone", "p1;A1;Failed;@09:05:00", Released)
            .header(without_zone)
            .with("time_zone", "Europe/Berlin")
            .undated(),
        case("older in its zone", "p1;A1;Failed;@08:05:00", too_old)
            .header(without_zone)
            .with("time_zone", "Europe/Berlin"),
        case("only a day", "p1;A1;Failed;2027-01-15", asks_for_time).header(TIMED).undated(),
        case("the future", "p1;A1;Failed;@09:00:00", asks_for_time).header(TIMED).undated(),
        case("while it worked", "p1;A1;Failed", too_old)
            .after(Before::Timeout)
            .with("exported_at", "2027-01-15T08:02Z"),
        case("after it worked", "p1;A1;Failed", Released).after(Before::Timeout),
        case("a payment needs none", "p1;A1;Paid", Resolved).undated(),
        case("an older payment", "p1;A1;Paid;@07:00:00", too_old).header(TIMED),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_line_that_could_be_about_another_key_decides_nothing() {
    let another_client = Held("another client's key");
    check_all([
        case("a deposit", "p1;A1;Paid", Held("succeeded with another key"))
            .after(Before::OrderPaidWithAnotherKey),
        case("paid meanwhile", "p1;A1;Failed", Held("succeeded with another key"))
            .after(Before::OrderPaidWithAnotherKey),
        case("the exact name", "p1;@upstream;Paid", Resolved)
            .after(Before::OrderPaidWithAnotherKey)
            .with("by", "upstream_key"),
        case("a decline", "p1;A1;Failed", Released).after(Before::OrderDeclinedWithAnotherKey),
        case("its payment", "p1;A1;Paid", Held("another rule")).after(Before::PaymentOfRefund),
        case("their payment", "p1;A1;Paid", another_client).after(Before::OtherClientPaidItsOrder),
        case("their failure", "p1;A1;Failed", another_client)
            .after(Before::OtherClientPaidItsOrder),
        case("each client's line", "p1;A1;Paid;globex\np2;A1;Failed;acme", Released)
            .header("id;order;status;merchant")
            .after(Before::OtherClientPaidItsOrder)
            .with("client", "{merchant}"),
        case("two instalments", "p1;A1;Paid;@08:00:00\np2;A1;Paid;@08:01:00", Resolved)
            .header(TIMED)
            .after(Before::EarlierInstalment),
        case("the first instalment", "p1;A1;Paid;@08:00:00", Held("could be about another key"))
            .header(TIMED)
            .after(Before::EarlierInstalment),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_lines_of_one_order_are_its_history() {
    let twice = Held("paid_twice");
    check_all([
        case("a second attempt", "p1;A1;Failed\np2;A1;Paid", Resolved),
        case("the newest first", "p2;A1;Paid\np1;A1;Failed", Resolved),
        case("steps", "p1;A1;Received\np1;A1;Paid\np1;A1;Settled", Resolved),
        case("a copy", "p1;A1;Paid\np1;A1;Paid", Resolved),
        case("two ids", "p1;A1;Paid\np2;A1;Paid", twice),
        case("two ids and values", "p1;A1;Paid\np2;A1;Settled", Held("or two steps of one")),
        case("two unknown ids", "p1;A1;Paid\np2;A1;Paid", twice).header("receipt;order;status"),
        case("cancelled", "p1;A1;Paid;@08:00:01\np1;A1;Failed;@08:00:05", Held("a later step"))
            .header(TIMED),
        case("tried again", "p1;A1;Failed;@08:00:01\np1;A1;Paid;@08:00:05", Resolved).header(TIMED),
        case("no meaning", "p1;A1;Received\np1;A1;Failed", Held("--ignore")),
        case("ignored", "p1;A1;Received\np1;A1;Failed", Released).with("ignore", ["received"]),
        case(
            "still open",
            "p1;A1;Failed;@08:00:01\np2;A1;Received;@08:00:05",
            Held("no result yet"),
        )
        .header(TIMED)
        .with("ignore", ["received"]),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_later_step_of_an_earlier_instalment_is_not_the_stuck_one() {
    let other = Held("could be about another key");
    let cases = [
        case("both steps", "p1;A1;Paid;@08:00:00\np1;A1;Settled;@08:05:00", other),
        case("only the later step", "p1;A1;Settled;@08:05:00", other),
        case("no ids", ";A1;Paid;@08:00:00\n;A1;Settled;@08:05:00", other),
        case(
            "its own payment",
            "p1;A1;Paid;@08:00:00\np2;A1;Paid;@08:01:00\np1;A1;Settled;@08:05:00",
            Resolved,
        ),
        case(
            "its own failure",
            "p1;A1;Paid;@08:00:00\np2;A1;Failed;@08:01:00\np1;A1;Settled;@08:05:00",
            Released,
        ),
        case("an unknown payment", "p2;A1;Failed;@08:01:00\np1;A1;Settled;@08:05:00", other),
        case(
            "an old attempt that is paid later",
            "p1;A1;Failed;@08:00:00\np2;A1;Failed;@08:01:00\np1;A1;Paid;@08:05:00",
            other,
        ),
    ];
    check_all(cases.map(|case| case.header(TIMED).after(Before::EarlierInstalment))).await;
}

#[tokio::test(start_paused = true)]
async fn a_failure_releases_only_if_the_file_shows_that_its_payment_began_with_the_request() {
    let (alone, asks_for_time) = (Held("a later step of a payment"), Held("--exported-at"));
    let step = |name, lines, wanted| {
        let unpaid = ["Failed", "Expired", "Cancelled", "CaptureFailed", "KO"];
        let case = case(name, lines, wanted).header("id;order;status;Booking Date (UTC)");
        case.with("unpaid", unpaid).with("ignore", ["Received"])
    };
    let log_of_events = "p0;A1;Expired;@08:05:00\np1;B2;Received;@08:05:00\np1;B2;Paid;@08:06:00";
    check_all([
        step("an expiry", "p0;A1;Expired;@08:05:00", alone).undated(),
        step("an expiry in a fresh file", "p0;A1;Expired;@08:05:00", alone),
        step("a cancellation", "p0;A1;Cancelled;@08:05:00", alone).undated(),
        step("a failed capture", "p0;A1;CaptureFailed;@08:05:00", alone).undated(),
        step("an unknown word", "p0;A1;KO;@08:05:00", asks_for_time).undated(),
        step("an unknown word in a fresh file", "p0;A1;KO;@08:05:00", Released),
        step("a refusal", "p1;A1;Failed;@08:00:01", Released).undated(),
        step("all steps", "p1;A1;Received;@08:00:01\np1;A1;Expired;@08:05:00", Released).undated(),
        step("begun before", "p0;A1;Received;@07:59:00\np0;A1;Failed;@08:05:00", asks_for_time)
            .undated(),
        step("both", "p1;A1;Failed;@08:00:01\np0;A1;Expired;@08:05:00", Released).undated(),
        step("another key", "p1;A1;Failed;@08:09:00", asks_for_time)
            .after(Before::OrderDeclinedWithAnotherKey)
            .undated(),
        step("its time of creation", "p1;A1;Expired;@08:00:01", Released).header(TIMED).undated(),
        step("each event's time of creation", log_of_events, alone).header(TIMED).undated(),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_zone_that_is_unknown_or_disputed_must_hold_in_every_reading() {
    let (asks_for_time, disputed) = (Held("--exported-at"), Held("its zone is unknown"));
    let cases = [
        case("unknown", "p0;A1;Failed;@08:05:00;WIB", asks_for_time),
        case("another zone", "p0;A1;Failed;@08:05:00;KST", asks_for_time),
        case("later in both zones", "p1;A1;Failed;@17:05:00;KST", Released),
        case("the same zone", "p1;A1;Failed;@08:05:00;GMT", Released),
        case("paid in an unknown zone", "p0;A1;Paid;@08:05:00;WIB", disputed),
        case("paid in another zone", "p0;A1;Paid;@08:05:00;KST", disputed),
        case("paid later in both zones", "p1;A1;Paid;@17:05:00;KST", Resolved),
    ];
    let in_header = case("in the header", "p0;A1;Failed;@08:05:00", asks_for_time)
        .header("id;order;status;Created (WIB)")
        .with("time_column", "Created (WIB)");
    let cases = cases.map(|case| case.header("id;order;status;Created;TimeZone"));
    let all = cases.into_iter().chain([in_header]);
    check_all(all.map(|case| case.undated().with("time_zone", "UTC"))).await;
}

#[tokio::test(start_paused = true)]
async fn steps_with_ids_of_their_own_are_one_payment() {
    let (undone, unclear) = (Held("a later step of this payment"), Held("or two steps of one"));
    let joined = [
        case("captured", "t1;A1;Paid;Authorization;\nt2;A1;Paid;Checkout;t1", Resolved),
        case("denied", "t1;A1;Paid;Authorization;\nt2;A1;Failed;Checkout;t1", undone),
        case("denied, not selected", "t1;A1;Paid;Authorization;\nt2;A1;Failed;Checkout;t1", undone)
            .only("Authorization"),
        case("only the capture", "t2;A1;Failed;Checkout;t1", Held("beginning is not in the file")),
        case("two captures", "t1;A1;Paid;Order;\nt2;A1;Paid;Sale;t1\nt3;A1;Paid;Sale;t1", unclear),
        case("one agreement", "t1;A1;Paid;Sale;b7\nt2;A1;Paid;Sale;b7", Held("paid_twice")),
        case("a circle", "t1;A1;Paid;Order;t2\nt2;A1;Failed;Sale;t1", undone),
        case(
            "a second capture is open",
            "t1;A1;Pending;Order;\nt2;A1;Failed;Sale;t1\nt3;A1;Pending;Sale;t1",
            Held("no result yet"),
        )
        .with("ignore", ["Pending"]),
    ];
    check_all(joined.map(|case| case.header("id;order;status;type;Reference Txn ID"))).await;
    let both_paid = "t1;A1;Paid;Authorization;1\nt2;A1;Paid;Checkout;1";
    let without_references = [
        case("two types", both_paid, Held("--only")),
        case("one of two types", both_paid, Resolved).only("Checkout"),
        case("another type fails", "t1;A1;Paid;Authorization;1\nt2;A1;Failed;Checkout;1", undone),
        case("a capture fails", "t1;A1;Paid;card;1\nt2;A1;capture_failed;card;1", undone)
            .with("unpaid", ["capture_failed"]),
    ];
    check_all(without_references.map(|case| case.header(TYPED))).await;
}

#[tokio::test(start_paused = true)]
async fn now_does_not_release_a_key_that_has_run_again() {
    let cases = [
        case("the same command", "p1;A1;Failed", Held("`now` does not count")),
        case("a time", "p1;A1;Failed", Released).with("exported_at", "2027-01-15T08:09Z"),
        case("a later line", "p2;A1;Failed;@08:01:01", Released).header(TIMED),
        case("a payment", "p2;A1;Paid", Resolved),
    ];
    check_all(cases.map(|case| case.after(Before::Release))).await;
}

#[tokio::test(start_paused = true)]
async fn naming_a_rule_does_not_release_an_order_that_another_rule_has_paid() {
    let wallet = case("a wallet", "p1;A1;Failed", Held("succeeded under another rule"));
    check_all([wallet.after(Before::OrderPaidUnderAnotherRule).with("rule", "payments")]).await;
}

#[tokio::test(start_paused = true)]
async fn an_attempt_or_a_step_without_a_known_result_blocks_its_key() {
    let (open, asks) = (Held("no result yet"), Held("Say what it means"));
    let by_card = |name, lines, wanted| case(name, lines, wanted).header(TYPED).only("card");
    let cases = [
        case("no times", "f3;A1;Failed\np3;A1;Received", open),
        case("earlier", "p3;A1;Received;@08:00:01\nf3;A1;Failed;@08:00:02", open).header(TIMED),
        case("no ids", ";A1;Failed;@08:00:01\n;A1;Received;@08:00:02", open).header(TIMED),
        by_card("not selected", "a;A1;Failed;card;1\nb;A1;Succeeded;sepa;1", asks),
        by_card("not selected, open", "a;A1;Failed;card;1\nb;A1;Received;sepa;1", open),
        by_card("not selected, failed", "a;A1;Failed;card;1\nb;A1;Failed;sepa;1", Released),
        case("a later step", "p1;A1;Paid;@08:00:01\np1;A1;CaptureFailed;@08:00:02", asks)
            .header(TIMED),
        case("the newest step first", "p1;A1;CaptureFailed\np1;A1;Paid", asks),
        case("an earlier step", "p1;A1;Challenged;@08:00:01\np1;A1;Paid;@08:00:02", Resolved)
            .header(TIMED),
        case("another payment's step", "p1;A1;Expired\np2;A1;Paid", Resolved),
    ];
    check_all(cases.map(|case| case.with("ignore", ["received"]))).await;
}

#[tokio::test(start_paused = true)]
async fn an_old_line_cannot_hide_its_time() {
    let (paid_at, date) = ("id;order;status;Paid at (UTC)", "id;order;status;Date");
    let unreadable = Held("cannot be read");
    check_all([
        case("paid long ago", "p1;A1;Paid;2027-01-06 08:00:00", Held("an earlier attempt"))
            .header(paid_at),
        case("paid today", "p1;A1;Paid;@08:00:01", Resolved).header(paid_at),
        case("no time of a failure", "p1;A1;Failed;@08:00:01", Held("--exported-at"))
            .header(paid_at)
            .undated(),
        case("in French", "p1;A1;Paid;18 déc. 2026", unreadable).header(date),
        case("one of many", "p1;A1;Failed;yesterday\np2;B2;Paid;@08:00:01", unreadable)
            .header(date),
        case("without times", "p1;A1;Paid;18 déc. 2026", Resolved)
            .header(date)
            .with("time_column", ""),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn refunds_and_fees_decide_no_payment() {
    let (no_payment, was_paid) = (Held("does not look like a payment"), Held("may have been paid"));
    let failed_refund = "p1;A1;Paid;sale;12.50\nr1;A1;Failed;refund;-12.50";
    let typed = [
        case("a refund", "r1;A1;Paid;Payment Refund;12.50", no_payment),
        case("negative", "r1;A1;Paid;other;-$12.50", no_payment),
        case("in brackets", "r1;A1;Paid;other;(12.50)", no_payment),
        case("a declined refund", "r1;A1;Failed;credit;12.50", no_payment),
        case("inside a word", "r1;A1;Failed;PartialRefund;12.50", no_payment),
        case("a compound", "r1;A1;Failed;Teilerstattung;12.50", no_payment),
        case("a credit note", "r1;A1;Paid;Credit Note;12.50", no_payment),
        case("a returned debit", "r1;A1;Failed;Rücklastschrift;12.50", no_payment),
        case("a failed void", "v1;A1;Failed;void;12.50", no_payment),
        case("a failed payout", "o1;A1;Failed;payout;12.50", no_payment),
        case("a failed check", "v1;A1;Failed;verification;0", no_payment),
        case("a failed credit", "g1;A1;Failed;Gutschrift;12.50", no_payment),
        case("nothing paid", "p1;A1;Paid;sale;0.00", no_payment),
        case("voided", "p1;A1;Paid;sale;1\nv1;A1;Paid;void;1", Held("may have voided")),
        case("a fee", "f1;A1;Paid;fee;0.30", no_payment),
        case("refunded", "p1;A1;Refunded;sale;12.50", no_payment).with("unpaid", ["Refunded"]),
        case("paid and refunded", "p1;A1;Paid;sale;12.50\nr1;A1;Paid;refund;-12.50", Resolved),
        case("failed and refunded", "p1;A1;Failed;sale;1\nr1;A1;Paid;refund;-1", was_paid)
            .only("sale"),
        case("failed with a fee", "p1;A1;Failed;sale;12.50\nf1;A1;Paid;fee;-0.30", Released),
        case("a fee as income", "p1;A1;Failed;sale;9\np2;A1;Paid;Membership fee;9", was_paid),
        case("not selected", "p1;A1;Failed;verify;0", Held("did not select")).only("sale"),
        case("paid, not selected", "p1;A1;Failed;sale;1\np2;A1;Paid;capture;1", was_paid)
            .only("sale"),
        case("refunds without a rule", "r1;A1;Paid;refund;-12.50", no_payment).only("refund"),
        case("refunds on purpose", failed_refund, Released)
            .after(Before::PaymentOfRefund)
            .only("refund")
            .with("rule", "refunds"),
    ];
    check_all(typed.map(|case| case.header(TYPED))).await;
}

#[tokio::test(start_paused = true)]
async fn a_line_that_may_mean_a_key_blocks_it() {
    let (blocked, on_sheet) = (Held("may be about this key too"), Held("of the sheet"));
    let failures = "p1;A1;Failed\np3;B2;Failed";
    check_all([
        case("lower case", "p1;A1;Failed\np2;a1;Paid", blocked),
        case("a mark", "p1;A1;Failed\np2;#A-1;Paid", blocked),
        case("in a text", "p1;A1;Failed\np2;Order A1;Paid", blocked),
        case("a second payment", "p1;A1;Paid\np2;a1;Paid", blocked),
        case("lost zeros", "p1;0070;Failed\np2;70;Paid", blocked).order("0070"),
        case("rounded", "p1;1234567890123456;Failed\np2;1.23457E+15;Paid", blocked)
            .order("1234567890123456"),
        case("another column", "p1;A1;Failed\nA1;;Paid", blocked),
        case("no client", "p1;A1;Failed;acme\np2;A1;Paid;", blocked)
            .header("id;order;status;merchant")
            .with("client", "{merchant}"),
        case("too wide", "p1;70;Failed\np2;Inc.;70;Paid", blocked).order("70"),
        case("too narrow", "p1;A1;Failed\nA1;Paid", blocked),
        case("another order", "p1;A1;Failed\np2;A11;Paid\np3;A1-2;Paid", Released),
        case("an amount", "p1;70;Failed;sale;5\np2;71;Paid;sale;70", Released)
            .order("70")
            .header(TYPED),
        case("a sheet", failures, on_sheet).sheet("id;order;status\np2;A1;Paid", false),
        case("a sheet of notes", failures, on_sheet).sheet("a1 was paid by phone", false),
        case("a cover sheet", failures, Released).sheet("Report for December", false),
        case("a hidden sheet", "p1;A1;Paid", Resolved)
            .sheet("id;order;status\np1;A1;Failed\np3;B2;Failed", true),
        case("a chosen sheet", "p3;B2;Failed\np4;B3;Failed", Resolved)
            .sheet("id;order;status\np2;A1;Paid", false)
            .with("sheet", "sheet2"),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn contains_finds_a_name_only_as_a_whole_word_without_a_rival() {
    let cases = [
        case("a word", "p1;Order A1, thank you;Paid", Resolved),
        case("a longer word", "p1;Order A11;Paid", Held("not_in_file")),
        case("two orders", "p1;Order B7 replaces A1;Paid", Held("could name")),
        case("a count", "p1;Order 1001, part 2;Paid", Held("could name")).order("2"),
    ];
    check_all(cases.map(|case| case.with("contains", true))).await;
    check_all([case("not chosen", "p1;Order A1;Paid", Held("--contains"))]).await;
}

#[tokio::test(start_paused = true)]
async fn a_zipped_report_gets_the_advice_to_unpack_it() {
    let file = zip(&[("Download.CSV".to_owned(), "id,order,status\n".to_owned())]);
    let response = try_preview(&World::start().await, &file, &json!({})).await;
    assert!(response.text.contains("Unpack it"), "{}", response.text);
}
