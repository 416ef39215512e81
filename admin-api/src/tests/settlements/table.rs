//! The table that an operator confirms.

use latchkey_settlements::encode_file;
use serde_json::{Value, json};

use super::super::world::{SECOND_US, World, identity};
use super::requests::{End, request, send};
use super::{choices, finish, held, hold, preview, result, start, state};

fn by_order() -> Value {
    json!({ "template": "{order}", "paid": ["paid"], "unpaid": ["failed"] })
}

#[tokio::test(start_paused = true)]
async fn each_line_stands_next_to_its_key_and_stuck_keys_without_a_line_follow() {
    let world = World::start().await;
    for order in ["A1", "A2", "A3", "=A4\u{202e}"] {
        hold(&world, &format!("key-{}", order.trim_matches(['=', '\u{202e}'])), order).await;
    }
    world.clock.advance(60 * SECOND_US);
    let file = "id,order,status,Created (UTC)\np1,A1,paid,2027-01-15 08:00:01\np2,A2,failed,\n\
                p3,A3,paid,\np4,A3,paid,\np5,B5,paid,\np6,B5,paid,\n";
    let asked =
        json!({ "file": encode_file(file.as_bytes()), "choices": by_order(), "with_csv": true });
    let preview = world.post("/settlements/preview", &asked).await.json();

    let rows = preview["rows"].as_array().unwrap();
    let actions: Vec<_> = rows.iter().map(|row| json!([row["line"], row["action"]])).collect();
    let wanted = json!([
        [4, "paid_twice"],
        [5, "paid_twice"],
        [3, "check"],
        [2, "resolve"],
        [null, "not_in_file"]
    ]);
    assert_eq!(json!(actions), wanted);
    let key = identity("key-A1").to_hex();
    let resolved = json!({
        "line": 2, "order": "A1", "value": "paid", "line_time": "2027-01-15 08:00:01",
        "key": { "identity": key, "client": "acme", "rule": "payments", "requested_at_us": 1_800_000_000 * SECOND_US },
        "action": "resolve", "doubt": "",
    });
    assert_eq!(rows[3], resolved);
    assert_eq!(preview["missing"], json!(["exported_at"]));
    assert!(preview["notes"].to_string().contains("paid more than once: B5"), "{preview}");

    let csv = preview["csv"].as_str().unwrap();
    let lines: Vec<_> = csv.lines().collect();
    assert_eq!(lines.len(), 8, "{csv}");
    let resolved = "2,A1,paid,2027-01-15 08:00:01,acme,payments,2027-01-15T08:00:00Z,Resolve,,";
    assert_eq!(lines[4], format!("{resolved}{key}"));
    assert!(lines[5].starts_with(",'=A4\\u{202e},"), "{csv}");

    let path = start(&world, file, &preview).await;
    assert_eq!(finish(&world).await["failed"], 3);
    let result = result(&world, &path).await;
    assert_eq!(result.matches(",paid_twice,").count(), 2, "{result}");
    let last = result.lines().last().unwrap();
    assert!(last.starts_with(",,,,not_in_file,'=A4\\u{202e} is stuck."), "{result}");
}

#[tokio::test(start_paused = true)]
async fn a_long_table_begins_with_its_problems_and_counts_the_rows_that_it_leaves_out() {
    let world = held(0..=600).await;
    let lines: String = (0..600).map(|number| format!("{number},paid\n")).collect();
    let preview = preview(&world, &format!("order,status\n{lines}600\n"), &choices("{}")).await;
    assert_eq!(preview["rows"][0]["line"], 602);
    assert_eq!(preview["rows"].as_array().unwrap().len(), 500);
    assert_eq!(preview["rows_left_out"], 101);
    let counts = json!([{ "action": "check", "rows": 1, "proposals": 0 }, { "action": "resolve", "rows": 600, "proposals": 0 }]);
    assert_eq!(preview["actions"], counts);
}

#[tokio::test(start_paused = true)]
async fn a_doubt_that_arises_after_the_start_still_stops_the_change() {
    let world = World::start().await;
    hold(&world, "first", "A1").await;
    let file = "order,status\nA1,paid\n";
    let path = start(&world, file, &preview(&world, file, &by_order()).await).await;
    // Only a line of a file could be about another client's order, so this needs the stored evidence.
    let mut other = request("second", "A1");
    other.subject.client = "globex".to_owned();
    assert!(send(&world, &other, End::Status(201)).await);
    assert_eq!(finish(&world).await["failed"], 1);
    assert_eq!(state(&world, "first").await, "held");
    assert!(result(&world, &path).await.contains("another client's key"));
}

#[tokio::test(start_paused = true)]
async fn a_preview_says_when_its_lines_have_no_time() {
    let world = World::start().await;
    hold(&world, "first", "A1").await;
    for (column, is_warned) in [("When", true), ("Created", false)] {
        let file = format!("order,status,{column}\nA1,paid,2027-01-15T08:00:00Z\n");
        let preview = preview(&world, &file, &by_order()).await;
        assert_eq!(preview["notes"].to_string().contains("--time-column"), is_warned, "{preview}");
    }
}

#[tokio::test]
async fn amounts_can_have_a_currency_sign() {
    let world = held([1]).await;
    for amount in ["$1,234.50", "1.234,50 €", "£ 1234.50"] {
        let file = format!("order;status;amount\n1;paid;{amount}\n");
        let preview = preview(&world, &file, &choices(r#"{"amount": {amount}}"#)).await;
        assert!(preview["sample"].to_string().contains(": 1234.50}"), "{amount}: {preview}");
    }
}
