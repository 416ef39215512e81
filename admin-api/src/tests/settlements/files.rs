//! Files as providers and people save them.

use serde_json::{Value, json};

use super::super::world::World;
use super::formats::zip;
use super::{choices, held, preview, try_preview};

const BODY: &str = r#"{"amount": {amount}, "payer": "{payer}"}"#;

const CSV: &str = "order,status,amount,payer\n7012,paid,1234.5,\"Müller & \"\"Söhne\"\"\"\n\
                   7013,not found,,\n7014,pending,3.0,Li\n9999,paid,1.0,Ng\n";

/// What would change, and how.
async fn changes(world: &World, file: &[u8]) -> Value {
    let response = try_preview(world, file, &choices(BODY)).await;
    assert_eq!(response.status, 200, "{}", response.text);
    let preview = response.json();
    json!([preview["seen"], preview["sample"]])
}

async fn rejection(world: &World, file: &[u8], choices: &Value) -> String {
    let response = try_preview(world, file, choices).await;
    response.check(422, "unprocessable");
    response.json()["detail"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn every_way_to_save_a_file_gives_the_same_changes() {
    let world = held(7012..=7014).await;
    let wanted = changes(&world, CSV.as_bytes()).await;
    let body = r#"{"amount": 1234.5, "payer": "Müller & \"Söhne\""}"#;
    assert_eq!(wanted[1], format!("201\ncontent-type: application/json\n\n{body}"));
    let german = CSV.replace(',', ";").replace('.', ",");
    let texts = [
        CSV.replace(',', "\t"),
        CSV.replace(',', "|"),
        CSV.replace('\n', "\r\n"),
        CSV.replace('\n', "\r"),
        CSV.replace('\n', "\n\n,,,\n"),
        CSV.replace('\n', ",,\n"),
        CSV.replace("order,status", " Order , STATUS"),
        CSV.replace("7012", "\"=\"\"7012\"\"\"").replace("7013", "'7013"),
        CSV.replace("1234.5", "\"1,234.5\""),
        german.replace("1234", "1.234").replace("\n70", "\n7.0"),
        CSV.replace("7012", "7012.0").replace("7013", "7013.0"),
        format!("sep=;\n{german}"),
        format!("\u{feff}{CSV}"),
        format!("Payments; December\nMerchant:,acme\nCurrency,EUR\n\n{CSV}"),
        format!("{CSV}Total,,1238.5,\n,,,checked by Anna\n"),
        format!("{CSV}{CSV}"),
    ];
    let utf16 =
        |text: &str, order: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(order).collect();
    let binaries = [
        utf16(&format!("\u{feff}{CSV}"), u16::to_le_bytes),
        utf16(&format!("\u{feff}{CSV}"), u16::to_be_bytes),
        // It has a cover sheet, and a cell in the last row that a sheet can have.
        include_bytes!("provider.xlsx").to_vec(),
        include_bytes!("provider.xls").to_vec(),
        include_bytes!("provider.ods").to_vec(),
    ];
    for (nth, file) in texts.map(String::into_bytes).into_iter().chain(binaries).enumerate() {
        assert_eq!(changes(&world, &file).await, wanted, "variant {nth}");
    }
}

#[tokio::test]
async fn a_damaged_line_names_its_cause_and_does_not_stop_the_others() {
    let world = held(7012..=7013).await;
    let mut choices = choices(BODY);
    (choices["by"], choices["template"]) = (json!("key"), json!("order-{order}"));
    for (line, cause) in [
        ("7.012E+03,paid,1,Li", "rounded a long number"),
        ("7012.0,paid,1,Li", "A spreadsheet may have changed the cell"),
        ("\u{ff17}012,paid,1,Li", "A spreadsheet may have changed the cell"),
        ("7012,paid,12,50,Li", "has 5 cells, but the header has 4"),
        ("7012", "has 1 cell,"),
        ("7012,paid,1.234,Li", "can mean 1.234 or 1234"),
        ("7012,paid,12 EUR,Li", "is not a number"),
        ("7012,paid,1,1.23457E+15", "rounded a long number"),
    ] {
        let file =
            format!("order,status,amount,payer\r\n\r\n7013,not found,,\"a\nb\"\r\n{line}\r\n");
        let preview = preview(&world, &file, &choices).await;
        let note = preview["notes"].as_array().unwrap().last().unwrap().as_str().unwrap();
        assert!(note.starts_with("Line 5: ") && note.contains(cause), "{line}: {preview}");
        assert_eq!(preview["changes"], 1, "{line}");
    }
}

#[tokio::test]
async fn lost_leading_zeros_come_back_only_through_the_template() {
    let world = World::start().await;
    super::hold(&world, "a", "007012").await;
    super::hold(&world, "b", "107013").await;
    let (file, mut choices) = ("7012,paid\n107013,paid\n", choices("{}"));
    let guessed = preview(&world, file, &choices).await;
    assert_eq!(
        (&guessed["choices"]["template"], &guessed["changes"]),
        (&json!("{column 1:06}"), &json!(2))
    );
    choices["template"] = json!("{column 1}");
    let exact = preview(&world, file, &choices).await;
    assert_eq!(exact["changes"], 1);
    assert!(exact["notes"].to_string().contains("leading zeros"), "{exact}");
}

#[tokio::test]
async fn an_invalid_file_or_template_is_rejected_with_its_cause() {
    let world = held(7012..=7014).await;
    let xlsx = include_bytes!("provider.xlsx");
    for (file, body, cause) in [
        (&b""[..], "{}", "no lines"),
        (b"order,status\n", "{}", "no lines"),
        (b"%PDF-1.7", "{}", "not CSV"),
        (b"order,status\n7012,\"paid\n7013,paid\n", "{}", "Line 2 has a quote"),
        (&xlsx[..xlsx.len() / 2], "{}", "cannot be read"),
        (&include_bytes!("provider.xls")[..700], "{}", "cannot be read"),
        (CSV.as_bytes(), r#"{"a": {sum}}"#, "no column \"sum\". Use one of: order, status"),
        (CSV.as_bytes(), r#"{"a": {amount}"#, "invalid JSON"),
    ] {
        let why = rejection(&world, file, &choices(body)).await;
        assert!(why.contains(cause), "{cause}: {why}");
    }
}

/// A zip file whose entry `path` has the `deflated` content, and declares `size` for it.
fn with_entry(path: &str, deflated: &[u8], size: u32) -> Vec<u8> {
    let mut file = zip(&[(path.to_owned(), "-".repeat(deflated.len()))]);
    let content = 30 + path.len();
    let directory = content + deflated.len();
    file[content..directory].copy_from_slice(deflated);
    // The entry's header and the directory both have its method, and its size 14 bytes later.
    for method in [8, directory + 10] {
        file[method] = 8;
        file[method + 14..method + 18].copy_from_slice(&size.to_le_bytes());
    }
    file
}

#[tokio::test]
async fn a_small_file_cannot_cost_much_memory() {
    let world = World::start().await;
    let repeated = |rows: u64, columns: u64, text: &str| {
        let xml = format!(
            "<table:table><table:table-row table:number-rows-repeated='{rows}'><table:table-cell \
             table:number-columns-repeated='{columns}'>{text}</table:table-cell></table:table-row></table:table>"
        );
        zip(&[("content.xml".to_owned(), xml)])
    };
    // The letter a, 82 million times.
    let bomb = [
        &b"\x4b\x1c\x05"[..],
        &b"\xa3\x60\x14\x8c\x82\x51\x30\x0a\x46\xc1\x28\x18\x05".repeat(40_000),
    ]
    .concat();
    for (file, cause) in [
        (with_entry("content.xml", &bomb, 82_560_000), "when it is unpacked"),
        (with_entry("content.xml", &bomb, 1_000), "larger than its declared"),
        (with_entry("_rels/.rels", &bomb, 1_000), "larger than its declared"),
        (repeated(1, u64::MAX, "a"), "more than 256 columns"),
        (repeated(u64::MAX, 90, &"a".repeat(10_000)), "too many cells"),
        (b"1\n".repeat(101_000), "more than 100,000 lines"),
    ] {
        let why = rejection(&world, &file, &json!({})).await;
        assert!(why.contains(cause), "{cause}: {why}");
    }
}

#[tokio::test]
async fn hidden_sheets_of_an_xls_file_are_not_read() {
    let world = held(7012..=7014).await;
    let mut file = include_bytes!("provider.xls").to_vec();
    // A sheet's record has its type 0x85, its length, its offset, its state, its kind and its name.
    let is_sheet =
        |record: &[u8]| record[..2] == [0x85, 0] && record[3] == 0 && record[8..10] == [0, 0];
    let sheets: Vec<_> = (0..file.len() - 10).filter(|at| is_sheet(&file[*at..])).collect();
    for state in [1, 2] {
        sheets.iter().for_each(|at| file[at + 8] = state);
        let why = rejection(&world, &file, &json!({})).await;
        assert!(why.contains("no lines"), "{why}");
    }
}
