//! Orders whose requests come in pieces, and whose responses only look like a condition of the rule.

use fastrand::Rng;
use latchkey_core::record::OnAmbiguous;
use latchkey_fuzz::envoy::Manner;
use latchkey_fuzz::envoy::stream::{Model, pair};
use serde_json::json;

use super::{Payment, Shop};
use crate::chosen_seeds;
use crate::plan::{MS, Plan, SECOND, one_of};

const MULTIPART: &str = "multipart/form-data; boundary=b";

/// A later field of the form repeats this one, as a button does.
const HIDDEN_FIELD: &str = "--b\r\ncontent-disposition: form-data; name=op\r\n\r\nSave\r\n";

/// Each response, and whether the ledger has a charge for it. The errors without JSON are a proxy's.
const ANSWERS: [(&str, bool); 8] = [
    ("302 /checkout", false),
    ("302 //127.0.0.1:8443/checkout", false),
    ("503 Maintenance", false),
    ("302 /receipt", true),
    ("302 //127.0.0.2/checkout/7f3a", true),
    ("503", true),
    ("504", true),
    ("500", true),
];

async fn open(seed: u64) -> Shop {
    let plan = Plan {
        manner: [Manner::Direct, Manner::Cluster, Manner::Attached][seed as usize % 3],
        policy: OnAmbiguous::Hold,
        once_per: true,
        conditions: false,
        waits: false,
        ..Plan::draw(&mut Rng::with_seed(seed))
    };
    let fields = json!({
        "match": {"path_prefix": "/payments", "when": {"body:op": "Pay"}},
        "outcomes": {
            "declined": [{"header:location": {"prefix": "/checkout"}}],
            "not_done": [{"status": 503, "body:result": "Maintenance"}, {"header:location": {"present": false}}],
        },
    });
    Shop::open_with(plan, &fields).await
}

/// A content type and a body, with a file before or after the fields.
fn body(random: &mut Rng, operation: &str, order: &str, card: usize) -> (&'static str, String) {
    let file = "x".repeat(one_of(random, [0, 3_000, 70_000]));
    if random.bool() {
        let json = json!({one_of(random, ["a", "z"]): file, "op": operation, "order": order, "card": card});
        return (
            one_of(random, ["application/json-rpc", "text/plain", "application/json"]),
            json.to_string(),
        );
    }
    let mut fields = [
        ("op", operation),
        ("order", order),
        ("card", &card.to_string()),
        ("scan; filename=a", &file),
    ]
    .map(|(name, value)| {
        format!("--b\r\ncontent-disposition: form-data; name={name}\r\n\r\n{value}\r\n")
    });
    random.shuffle(&mut fields);
    (MULTIPART, one_of(random, ["", HIDDEN_FIELD]).to_owned() + &fields.concat() + "--b--\r\n")
}

fn pieces<'a>(random: &mut Rng, mut body: &'a [u8]) -> Vec<&'a [u8]> {
    let mut pieces = Vec::new();
    while !body.is_empty() {
        let size = one_of(random, [1, 7, 50, 16_384]).min(body.len());
        pieces.extend(body.split_off(..size));
    }
    pieces
}

#[tokio::test(start_paused = true)]
async fn a_card_runs_exactly_if_its_order_has_no_charge() {
    for seed in chosen_seeds().unwrap_or(0..3) {
        let (mut shop, mut random) = (open(seed).await, Rng::with_seed(seed));
        for (number, first) in ANSWERS.into_iter().enumerate() {
            let (order, mut has_charge) = (format!("order-{number}"), false);
            for (card, (answer, charges)) in
                [first, one_of(&mut random, ANSWERS), first].into_iter().enumerate()
            {
                let (kind, body) = body(&mut random, "Pay", &order, card);
                let key = Some(format!("{order}-{card}"));
                let payment = Payment {
                    order: order.clone(),
                    key,
                    card,
                    path: "/payments",
                    answer,
                    duration_us: MS,
                };
                let pieces = pieces(&mut random, body.as_bytes());
                for is_retry in [false, true] {
                    shop.send_as(
                        card % 2,
                        payment.clone(),
                        vec![pair("content-type", kind.as_bytes())],
                        &pieces,
                    )
                    .await;
                    shop.pass(SECOND).await;
                    let code = shop.sent.last().unwrap().code();
                    if !is_retry {
                        assert_eq!(
                            code.is_some(),
                            has_charge,
                            "seed {seed}: {payment:?} as {kind}: {code:?}"
                        );
                    } else if !has_charge && charges && answer.starts_with('5') {
                        assert_eq!(
                            code.unwrap(),
                            "idempotency-outcome-unknown",
                            "an error page is no result"
                        );
                    }
                }
                has_charge |= charges;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn other_operations_pass_however_their_bodies_are_cut() {
    let (mut shop, mut random) = (open(0).await, Rng::with_seed(0));
    for _ in 0..40 {
        let (kind, body) = body(&mut random, "Payout", "1001", 1);
        let mut request = Model { is_guarded: false, ..Model::post("/payments", None) };
        request.request.push(pair("content-type", kind.as_bytes()));
        let gateway = &mut shop.gateways[0];
        let stream = gateway.open(request, false);
        for piece in pieces(&mut random, body.as_bytes()) {
            gateway.request_piece(stream, piece, false);
        }
        gateway.end_of_request(stream);
        assert_eq!(gateway.model(stream, |model| model.waits_for_upstream()), Some(true), "{kind}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stalled_upload_goes_on_and_gets_503_before_the_service_has_a_payment() {
    for seed in chosen_seeds().unwrap_or(0..6) {
        let (mut shop, mut random) = (open(seed).await, Rng::with_seed(seed));
        let operation = ["Pay", "Payout"][seed as usize % 2];
        let file = "x".repeat(random.usize(20_000..200_000));
        let beginning = format!(
            "{HIDDEN_FIELD}--b\r\ncontent-disposition: form-data; name=scan; filename=a\r\n\r\n{file}"
        );
        let rest = format!("{file}\r\n{}--b--\r\n", HIDDEN_FIELD.replace("Save", operation));
        let mut request = Model::post("/payments", Some("key-1"));
        request
            .request
            .extend([pair("content-type", MULTIPART.as_bytes()), pair("x-client", b"shop")]);

        let gateway = &mut shop.gateways[0];
        let stream = gateway.open(request, false);
        gateway.request_piece(stream, beginning.as_bytes(), false);
        gateway.envoy.now_us.update(|now_us| now_us + 6 * SECOND);
        gateway.tick();
        assert_eq!(
            gateway.model(stream, |model| model.waits_for_upstream()),
            Some(true),
            "seed {seed}"
        );

        let mut at_service = Vec::new();
        for piece in pieces(&mut random, rest.as_bytes()) {
            gateway.request_piece(stream, piece, false);
            gateway.model(stream, |model| {
                at_service = model.whole_body[..model.whole_body.len() - model.body.len()].to_vec()
            });
        }
        gateway.end_of_request(stream);
        let status = gateway.responses.pop().and_then(|(_, response)| Some(response?.status));
        assert_eq!(status, (operation == "Pay").then_some(503), "seed {seed}");
        assert!(!String::from_utf8_lossy(&at_service).contains("Pay\r\n--b"), "seed {seed}");
    }
}
