//! The encodings of CSV files, and cells with invalid bytes.

use encoding_rs::WINDOWS_1252;
use latchkey_settlements::encode_file;
use serde_json::{Value, json};

use super::super::world::World;
use super::formats::{Format, Sheet};
use super::{choices, finish, hold, state, try_preview};

/// The orders `A72` and `Zürich-1` are stuck.
async fn world() -> World {
    let world = World::start().await;
    hold(&world, "a", "A72").await;
    hold(&world, "z", "Zürich-1").await;
    world
}

fn windows_1252(text: &str) -> Vec<u8> {
    WINDOWS_1252.encode(text).0.into_owned()
}

fn utf_16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(order).collect()
}

/// Choices that match by the column `order`, and the members of `others`.
fn choices_with(others: &Value) -> Value {
    let mut all = choices("{}");
    all["template"] = json!("{order}");
    all.as_object_mut().unwrap().extend(others.as_object().unwrap().clone());
    all
}

async fn accepted(world: &World, file: &[u8], others: &Value) -> Value {
    let response = try_preview(world, file, &choices_with(others)).await;
    assert_eq!(response.status, 200, "{}", response.text);
    response.json()
}

/// The detail of an error that offers the encodings.
async fn rejection(world: &World, file: &[u8], others: &Value) -> String {
    let response = try_preview(world, file, &choices_with(others)).await;
    assert_eq!(response.status, 422, "{}", String::from_utf8_lossy(file));
    let problem = response.json();
    assert_eq!(problem["subcode"], "wrong-encoding", "{problem}");
    let detail = problem["detail"].as_str().unwrap();
    assert!(detail.contains("windows-1252") && detail.contains("utf-16le"), "{detail}");
    detail.to_owned()
}

/// In Windows-1252, `text` is rejected for this `line` until the operator chooses that encoding.
async fn check_stops_at(world: &World, line: usize, text: &str, mut others: Value) {
    let file = windows_1252(text);
    let why = rejection(world, &file, &others).await;
    assert!(why.starts_with(&format!("Line {line} ")), "{text}: {why}");

    let in_utf_8 = accepted(world, text.as_bytes(), &others).await;
    others["encoding"] = json!("windows-1252");
    assert_eq!(accepted(world, &file, &others).await["rows"], in_utf_8["rows"], "{text}");
}

#[tokio::test]
async fn invalid_bytes_in_cells_that_decide_nothing_do_no_harm() {
    let world = world().await;
    let response = choices(r#"{"payer": "{payer}"}"#)["response"].take();
    for text in [
        "order;status;payer\nA72;not found;René\n",
        "order;status;payer\nA72;paid;Li\nB5;paid;Müllerstraße 72\n",
        "order;status;payer;Empfänger\nA72;paid;Li;Jörg\n",
        "Zahlungen für März\n\norder;status;payer\nA72;paid;Li\n",
    ] {
        let preview = accepted(&world, &windows_1252(text), &json!({ "response": response })).await;
        assert_eq!(preview["changes"], 1, "{text}");
    }
}

#[tokio::test]
async fn an_invalid_byte_does_not_change_how_other_cells_are_read() {
    let world = world().await;
    let text = "id,order,status,name\np1,Order A72,not found,Ann\n\
                p2,Order A72–second card,paid,Ann\np3,Order C5,not found,caf";
    let file = [text.as_bytes(), b"\xc3\n"].concat();
    let preview = accepted(&world, &file, &json!({ "contains": true })).await;
    assert_eq!(preview["summary"][0], "1 paid: record 201 with this response.");
}

#[tokio::test]
async fn an_invalid_byte_in_a_column_that_decides_stops_the_preview() {
    let world = world().await;
    let only = json!({ "only": { "column": "channel", "values": ["web"] } });
    for (text, others) in [
        ("order;status\nZürich-1;paid\n", json!({})),
        ("order;status\nOrder A72–second card;paid\n", json!({ "contains": true })),
        ("order;status;shop\nA72;paid;Café\n", json!({ "client": "{shop}" })),
        ("order;status\nA72;bestätigt\n", json!({})),
        ("order;status;type\nA72;not found;Rückzahlung\n", json!({})),
        ("order;status;channel\nA72;paid;Büro\n", only),
        ("order;status;amount\nA72;paid;12 €\n", json!({})),
        ("order;status;created\nA72;paid;1 März 2027\n", json!({})),
        ("order;status;id\nA72;paid;ä1\n", json!({})),
        ("order;status;id;parent_id\nA72;paid;p1;ä1\n", json!({})),
    ] {
        check_stops_at(&world, 2, text, others).await;
    }
}

#[tokio::test]
async fn an_invalid_byte_never_gets_into_a_stored_response() {
    let world = world().await;
    let header = json!({ "headers": [{ "name": "x-payer", "value": "{payer}" }], "body": "" });
    let body = choices(r#"{"payer": "{payer}"}"#)["response"].take();
    for response in [header, body] {
        let text = "order;status;payer\nA72;paid;René\n";
        check_stops_at(&world, 2, text, json!({ "response": response })).await;
    }
}

#[tokio::test]
async fn an_invalid_byte_cannot_hide_a_key_in_another_column_or_a_second_payment() {
    let world = world().await;
    for text in [
        "order;status;note\nA72;not found;\nB5;paid;Zürich-1\n",
        "order;status;note\nA72;not found;\nB5;paid;Li;Zürich-1\n",
        "order;status;note\nA72;paid;Müller\nA72;paid;Möller\n",
    ] {
        check_stops_at(&world, 3, text, json!({})).await;
    }
}

#[tokio::test]
async fn an_invalid_byte_in_the_name_of_a_needed_column_stops_the_preview() {
    let world = world().await;
    for (text, others) in [
        ("Schlüssel;status\nA72;paid\n", json!({ "template": "{Schlüssel}" })),
        ("Schlüssel;status\nA72;paid\n", json!({ "template": "" })),
        ("order;Prüfung\nA72;paid\n", json!({ "column": "Prüfung" })),
        ("order;status;Zugehöriger Transaktionscode\nA72;paid;p1\n", json!({})),
    ] {
        check_stops_at(&world, 1, text, others).await;
    }
}

#[tokio::test]
async fn an_invalid_byte_cannot_mislead_the_guess_of_a_column() {
    let world = world().await;
    check_stops_at(&world, 2, "order;status\nZürich-1;paid\n", json!({ "template": "" })).await;
    let text = "order;bank;shop\nA72;bestätigt;not found\n";
    check_stops_at(&world, 2, text, json!({ "paid": ["bestätigt"] })).await;
}

#[tokio::test]
async fn utf_16_without_a_byte_order_mark_needs_its_encoding() {
    let world = world().await;
    let text = "order;status\nZürich-1;paid\n";
    for (encoding, file) in
        [("utf-16le", utf_16(text, u16::to_le_bytes)), ("utf-16be", utf_16(text, u16::to_be_bytes))]
    {
        let why = rejection(&world, &file, &json!({})).await;
        assert!(why.contains("UTF-16 without a byte order mark"), "{why}");
        assert_eq!(accepted(&world, &file, &json!({ "encoding": encoding })).await["changes"], 1);
    }
}

#[tokio::test]
async fn a_byte_order_mark_overrules_the_chosen_encoding() {
    let world = world().await;
    let text = "\u{feff}order;status\nZürich-1;paid\n";
    for file in [text.as_bytes().to_vec(), utf_16(text, u16::to_le_bytes)] {
        let preview = accepted(&world, &file, &json!({ "encoding": "windows-1252" })).await;
        assert_eq!(preview["changes"], 1);
    }
}

#[tokio::test]
async fn an_unknown_encoding_is_rejected() {
    let world = world().await;
    let why = rejection(&world, b"order;status\nA72;paid\n", &json!({ "encoding": "ansi" })).await;
    assert!(why.starts_with("Unknown encoding \"ansi\"."), "{why}");
}

#[tokio::test]
async fn a_workbook_ignores_the_encoding_and_has_no_unreadable_cells() {
    let world = world().await;
    let sheet =
        [Sheet { text: "order;status\nZürich-1;paid\nB\u{fffd};paid\n", is_hidden: false }];
    for format in [Format::Xlsx, Format::Ods] {
        let preview = accepted(&world, &format.write(&sheet), &json!({ "encoding": "gbk" })).await;
        assert_eq!(preview["changes"], 1, "{format:?}");
    }
}

#[tokio::test]
async fn a_preview_returns_no_encoding_unless_one_was_chosen() {
    let preview = accepted(&world().await, b"order;status\nA72;paid\n", &json!({})).await;
    assert_eq!(preview["choices"].get("encoding"), None);
}

#[tokio::test(start_paused = true)]
async fn a_start_reads_the_file_as_its_preview_did() {
    let world = world().await;
    let file = windows_1252("order;status\nZürich-1;paid\n");
    let preview = accepted(&world, &file, &json!({ "encoding": "latin1" })).await;
    let start = |choices: &Value| {
        let (file, seen) = (encode_file(&file), &preview["seen"]);
        json!({ "name": "a.csv", "file": file, "choices": choices, "seen": seen, "reason": "a test" })
    };

    let without_encoding = world.post("/settlements", &start(&choices_with(&json!({})))).await;
    assert_eq!(without_encoding.json()["subcode"], "wrong-encoding");

    let started = world.post("/settlements", &start(&preview["choices"])).await;
    assert_eq!(started.status, 200, "{}", started.text);
    finish(&world).await;
    assert_eq!(state(&world, "z").await, "completed");
}
