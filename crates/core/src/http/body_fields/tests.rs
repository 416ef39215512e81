use std::io::Read as _;

use flate2::Compression;
use flate2::read::{DeflateEncoder, GzEncoder, ZlibEncoder};

use super::field::{INVALID, TWICE};
use super::*;

fn body<'a>(content_type: &'a [u8], bytes: &'a [u8]) -> Body<'a> {
    Body { content_type, codings: b"", bytes, decoding: Decoding::default() }
}

fn text(content_type: &[u8], bytes: &[u8], path: &[String]) -> Result<Option<String>, FieldError> {
    body(content_type, bytes).read(&[path]).text()
}

fn json(body: &str, path: &str) -> Result<Option<String>, FieldError> {
    let path: Vec<_> = path.split('.').map(str::to_owned).collect();
    text(b"application/json", body.as_bytes(), &path)
}

#[test]
fn finds_json_members_at_any_depth() {
    let found = |text: &str| Ok(Some(text.to_owned()));
    assert_eq!(json(r#"{"a": [1, {"id": "no"}], "id": "yes"}"#, "id"), found("yes"));
    let pushed = r#"{"message": {"data": "", "messageId": "17"}, "messageId": "no"}"#;
    assert_eq!(json(pushed, "message.messageId"), found("17"));
    assert_eq!(json(r#"{"i\u0064": "escaped"}"#, "id"), found("escaped"));
}

#[test]
fn a_field_path_matches_dotted_json_names_but_prefers_nested_members() {
    let found = |text: &str| Ok(Some(text.to_owned()));
    let path = "_meta.com.example/key";
    assert_eq!(json(r#"{"_meta": {"com": 1, "com.example\/key": "k"}}"#, path), found("k"));
    assert_eq!(json(r#"{"a.b": "dotted", "a": {"b": "nested"}}"#, "a.b"), found("nested"));
    assert_eq!(json(r#"{"a.b": {"c": 1}, "a": {"b.c": 2}}"#, "a.b.c"), Err(FieldError::Twice));
    assert_eq!(json(r#"{"a.b": 1, "a.bc": 2, "a.": 3}"#, "a.b.c"), Ok(None));
}

#[test]
fn plain_text_with_a_json_content_type_has_no_fields() {
    let path = ["id".to_owned()];
    let reading = |bytes| body(b"application/json", bytes).read(&[&path]).reading;
    assert_eq!(reading(b"Instance i-07 is running"), Reading::OtherFormat);
    assert_eq!(reading(b"x {\"id\": 1}"), Reading::Unreadable(FieldError::Malformed));
}

#[test]
fn a_numeric_json_field_keeps_its_exact_text() {
    for number in ["600000000001", "123456789012345678901234567890", "-1.50", "1e3"] {
        assert_eq!(json(&format!(r#"{{"id": {number} }}"#), "id"), Ok(Some(number.to_owned())));
    }
}

#[test]
fn a_number_in_a_field_path_is_an_array_index_or_a_member_name() {
    let found = |text: &str| Ok(Some(text.to_owned()));
    assert_eq!(json(r#"[{"id": "a"}, {"id": "b"}, 7]"#, "1.id"), found("b"));
    assert_eq!(json(r#"{"1": {"id": "b"}}"#, "1.id"), found("b"));
    assert_eq!(json(r#"[{"id": "a"}]"#, "1.id"), Ok(None));
}

#[test]
fn an_unreadable_json_field_does_not_affect_the_other_fields() {
    let paths = ["a", "a.id", "b.id", "c", "c.id", "d"];
    let paths = paths.map(|it| it.split('.').map(str::to_owned).collect::<Vec<_>>());
    let paths: Vec<_> = paths.iter().map(Vec::as_slice).collect();
    let body = br#"{"a": {"id": 1}, "b": 2, "c": false, "d": 1, "d": 2, "d": 3}"#;
    let one = Field::Text("1".to_owned());
    let expected = vec![Field::Nested(None), one, INVALID, Field::Flag(false), INVALID, TWICE];
    let found = super::json::read(body, &paths);
    assert_eq!((found.nested, found.is_valid), (expected, true));
}

#[test]
fn a_missing_or_null_json_field_gives_no_key_and_no_error() {
    for body in ["{}", "", r#"{"id": null}"#, r#"{"other": {"id": "x"}}"#] {
        assert_eq!(json(body, "id"), Ok(None), "{body}");
    }
}

#[test]
fn rejects_json_that_servers_could_read_differently() {
    assert_eq!(json(r#"{"id": "a", "id": "b"}"#, "id"), Err(FieldError::Twice));
    for body in [r#"{"id": true}"#, "[]"] {
        assert_eq!(json(body, "id"), Err(FieldError::Invalid), "{body}");
    }
    for body in [r#"{"id": "a"} {}"#, r#"{"id": "a","#, r#"{"id": 1 2}"#, "{} /*", "id=a"] {
        assert_eq!(json(body, "id"), Err(FieldError::Malformed), "{body}");
    }
}

#[test]
fn reads_a_field_from_a_url_encoded_form_body() {
    let form = |body: &str| {
        let path = ["idempotency_key".to_owned()];
        text(b"application/x-www-form-urlencoded; charset=utf-8", body.as_bytes(), &path)
    };
    assert_eq!(form("a=1&idempotency%5Fkey=k%201"), Ok(Some("k 1".to_owned())));
    assert_eq!(form("a=1"), Ok(None));
    assert_eq!(form(r#"{"idempotency_key": "k"}"#), Ok(Some("k".to_owned())), "sent by curl -d");
    assert_eq!(form("idempotency_key=1&idempotency_key=1"), Err(FieldError::Twice));
}

/// Reads the field `a.id` from a body.
fn id(content_type: &str, codings: &str, bytes: &[u8]) -> Result<Option<String>, FieldError> {
    let body = Body { codings: codings.as_bytes(), ..body(content_type.as_bytes(), bytes) };
    body.read(&[&["a".to_owned(), "id".to_owned()]]).text()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packed = Vec::new();
    GzEncoder::new(bytes, Compression::fast()).read_to_end(&mut packed).unwrap();
    packed
}

const JSON: &str = "application/json";
const DOCUMENT: &str = r#"{"é": 1, "a": {"id": "ké"}}"#;

/// Like [`id`], with another `decoding` than the default.
fn id_by(decoding: Decoding, kind: &str, bytes: &[u8]) -> Result<Option<String>, FieldError> {
    let body = Body { decoding, ..body(kind.as_bytes(), bytes) };
    body.read(&[&["a".to_owned(), "id".to_owned()]]).text()
}

#[test]
fn a_body_has_its_declared_charset_or_else_the_rules_or_else_utf8() {
    let found = Ok(Some("ké".to_owned()));
    let latin = Decoding::Declared("windows-1252".parse().unwrap());
    for (kind, in_latin, in_utf8) in [
        (JSON, &b"{\"a\": {\"id\": \"k\xe9\"}}"[..], DOCUMENT.as_bytes()),
        (FORM, b"a.id=k%E9", b"a.id=k%C3%A9"),
        (FORM, b"a.id=k\xe9", "a.id=ké".as_bytes()),
    ] {
        assert_eq!(id(kind, "", in_utf8), found);
        assert_eq!(id(kind, "", in_latin), Err(FieldError::NotText));
        assert_eq!(id(&format!("{kind}; charset=ISO-8859-1"), "", in_latin), found);
        assert_eq!(id(&format!("{kind}; charset=nonsense"), "", in_utf8), found);
        assert_eq!(id_by(latin, kind, in_latin), found);
        assert_eq!(id_by(latin, &format!("{kind}; charset=utf-8"), in_utf8), found);
    }

    let marked = format!("\u{feff}{DOCUMENT}");
    let utf16: Vec<_> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
    assert_eq!(id(JSON, "", &utf16), found);
    assert_eq!(id(FORM, "", "\u{feff}a.id=ké".as_bytes()), found);
    assert_eq!(id_by(latin, JSON, marked.as_bytes()), found);
}

#[test]
fn an_invalid_byte_changes_no_other_field() {
    let part = |name: &str, value: &[u8]| {
        let head = format!("--x\r\ncontent-disposition: form-data; name={name}\r\n\r\n");
        [head.as_bytes(), value, b"\r\n"].concat()
    };
    let parts = [part("b", b"caf\xc3"), part("a.id", "ké".as_bytes()), b"--x--".to_vec()];
    for (kind, bytes) in [
        (JSON, &b"{\"b\": \"caf\xc3\", \"a\": {\"id\": \"k\xc3\xa9\"}}"[..]),
        (FORM, b"b=caf\xc3&a.id=k\xc3\xa9"),
        (FORM, b"b=caf%C3&a.id=k%C3%A9"),
        ("multipart/form-data; boundary=x", &parts.concat()),
    ] {
        assert_eq!(id(kind, "", bytes), Ok(Some("ké".to_owned())), "{bytes:?}");
    }
}

#[test]
fn json_with_a_forms_content_type_is_never_read_as_a_form() {
    let body = br#"{"link": "/?b=1&a.id=desc&c", "a": {"id": "k"}}"#;
    assert_eq!(id(FORM, "", body), Ok(Some("k".to_owned())));
    assert_eq!(id_by(Decoding::Guessed, FORM, body), Ok(Some("desc".to_owned())));
}

#[test]
fn old_keys_are_read_in_every_encoding_with_and_without_a_byte_order_mark() {
    for (content_type, document) in [(JSON, DOCUMENT), ("", DOCUMENT), (FORM, "a.id=k%C3%A9")] {
        let mut bodies = vec![document.chars().map(|it| it as u8).collect::<Vec<_>>()];
        for text in [document.to_owned(), format!("\u{feff}{document}")] {
            bodies.push(text.encode_utf16().flat_map(u16::to_le_bytes).collect());
            bodies.push(text.encode_utf16().flat_map(u16::to_be_bytes).collect());
            bodies.push(text.chars().flat_map(|it| u32::from(it).to_le_bytes()).collect());
            bodies.push(text.chars().flat_map(|it| u32::from(it).to_be_bytes()).collect());
            bodies.push(text.into_bytes());
        }
        for body in bodies {
            let found = id_by(Decoding::Guessed, content_type, &body);
            assert_eq!(found, Ok(Some("ké".to_owned())), "{body:?}");
        }
    }
}

#[test]
fn reads_compressed_bodies() {
    let plain = DOCUMENT.as_bytes();
    let (mut zlib, mut bare) = (Vec::new(), Vec::new());
    ZlibEncoder::new(plain, Compression::fast()).read_to_end(&mut zlib).unwrap();
    DeflateEncoder::new(plain, Compression::fast()).read_to_end(&mut bare).unwrap();
    for (codings, body) in [
        ("GZIP", gzip(plain)),
        ("x-gzip", [gzip(&plain[..5]), gzip(&plain[5..])].concat()),
        ("deflate, gzip", gzip(&zlib)),
        ("deflate", zlib),
        ("deflate", bare),
        ("identity", plain.to_vec()),
        ("UTF-8", plain.to_vec()),
    ] {
        assert_eq!(id(JSON, codings, &body), Ok(Some("ké".to_owned())), "{codings}");
    }
}

#[test]
fn a_body_that_cannot_be_decompressed_is_an_error() {
    let packed = gzip(b"a.id=k");
    assert_eq!(id(FORM, "br", &packed), Err(FieldError::Compressed));
    assert_eq!(id(FORM, "gzip", &packed[..packed.len() - 9]), Err(FieldError::Compressed));
    assert_eq!(id(FORM, "gzip,gzip,gzip", &gzip(&gzip(&packed))), Err(FieldError::Compressed));
    assert_eq!(id(FORM, "gzip", &gzip(&vec![b'a'; 4 << 20])), Ok(None));
    assert_eq!(id(FORM, "gzip", &gzip(&vec![b'a'; (4 << 20) + 1])), Err(FieldError::TooLarge));
}

#[test]
fn a_dotted_path_finds_bracketed_form_fields_and_json_inside_a_form_field() {
    for body in ["a[id]=ké", "a%5Bid%5D=k%C3%A9", "b=1&a=%7B%22id%22:%22ké%22%7D"] {
        assert_eq!(id(FORM, "", body.as_bytes()), Ok(Some("ké".to_owned())), "{body}");
    }
    assert_eq!(id(FORM, "", b"a=1"), Ok(None));
    assert_eq!(id(FORM, "", b"a[id]=1&a.id=2"), Err(FieldError::Twice));
}

#[test]
fn reads_multipart_bodies() {
    let of = |subtype: &str, parts: &[&str]| {
        let parts: Vec<_> = parts.iter().map(|part| format!("--x\r\n{part}\r\n")).collect();
        let body = format!("{}--x--\r\n", parts.concat());
        id(&format!("multipart/{subtype}; boundary=x"), "", body.as_bytes())
    };
    let found = Ok(Some("k".to_owned()));
    let field = "Content-Disposition: form-data; name=\"a[id]\"\r\n\r\nk";
    let file = "content-disposition: form-data; filename=\"; name=a.id\"; name=f\r\n\r\nno";
    let request = "content-disposition: form-data; name=a\r\n\r\n{\"id\": \"k\"}";
    let root = "content-id: <r>\r\n\r\n{\"a\": {\"id\": \"k\"}}";
    assert_eq!(of("form-data", &[file, field]), found);
    assert_eq!(of("form-data", &[request, file]), found);
    assert_eq!(of("related", &[root, "\r\nfile"]), found);
    assert_eq!(of("related; start=\"<r>\"", &["\r\nfile", root]), found);
    assert_eq!(of("form-data", &[file]), Ok(None));
    assert_eq!(of("form-data", &[]), Ok(None));
    assert_eq!(of("form-data", &[field, field]), Err(FieldError::Twice));
    assert_eq!(of("mixed", &[root]), Err(FieldError::Invalid), "a batch has no fields");
    let encoded = format!("content-transfer-encoding: base64\r\n{field}");
    assert_eq!(of("form-data", &[&encoded]), Err(FieldError::Malformed));
    let cut = format!("--x\r\n{field}");
    assert_eq!(
        id("multipart/form-data; boundary=x", "", cut.as_bytes()),
        Err(FieldError::Malformed)
    );
}

#[test]
fn reads_json_that_only_lenient_parsers_accept() {
    for body in [
        r#"{"b": [NaN, Infinity, -Infinity], "a": {"id": "k"}}"#,
        "{\"b\": \"tab\t line\r\n \x01 \\\" \\\\\", \"a\": {\"id\": \"k\"}}",
        r#"{"b": [1, ], "a": {"id": "k", }, }"#,
        "{/* \"a\": 1, */ \"b\": \"http://\", // it's\n \"a\": {\"id\": \"k\"}} // end",
        r#"{b: 'it\'s "so"', a: {'id': 'k'}}"#,
    ] {
        assert_eq!(id(JSON, "", body.as_bytes()), Ok(Some("k".to_owned())), "{body}");
    }
    assert_eq!(id(FORM, "", br#"a={"id":"k","b":NaN}"#), Ok(Some("k".to_owned())));
    assert_eq!(json("{\"id\": \"NaN,]\t//\"}", "id"), Ok(Some("NaN,]\t//".to_owned())));
    assert_eq!(json(r#"{"id": -1.50, "b": NaN}"#, "id"), Ok(Some("-1.50".to_owned())));
    assert_eq!(json(r#"{"b": NaN}"#, "id"), Ok(None));
    assert_eq!(json(r#"{"id": NaN}"#, "id"), Err(FieldError::Invalid));
    assert_eq!(json(r#"{"id": 1, "b": NaN, id: 2}"#, "id"), Err(FieldError::Twice));
}

#[test]
fn lenient_json_is_rejected_if_escaping_makes_it_too_large() {
    let body = format!(r#"{{"id": 1, "b": "{}"}}"#, "\t".repeat(1 << 20));
    assert_eq!(json(&body, "id"), Err(FieldError::Malformed));
}

#[test]
fn newline_delimited_json_counts_as_an_unsupported_format() {
    let reading = |content_type: &str, text: &str| {
        body(content_type.as_bytes(), text.as_bytes()).read(&[&["id".to_owned()]]).reading
    };
    let lines = "{\"id\": 1}\n{\"id\": 2}\n";
    for content_type in ["application/x-ndjson", "application/jsonl", "application/stream+json"] {
        assert_eq!(reading(content_type, lines), Reading::OtherFormat, "{content_type}");
    }
    assert_eq!(reading("application/json-seq", "\x1e{}\n\x1e{}\n"), Reading::OtherFormat);
    assert_eq!(reading(JSON, "{}\r\n{}"), Reading::OtherFormat);
    assert_eq!(reading(JSON, lines), Reading::Unreadable(FieldError::Malformed));
    assert_eq!(reading("application/x-ndjson", "{\"id\": 1}\n"), Reading::Complete);
}

#[test]
fn the_second_byte_of_a_shift_jis_gbk_or_big5_character_is_not_a_json_escape() {
    for (charset, text) in [
        ("Shift_JIS", &b"\x95\x5c"[..]),
        ("windows-31j", b"\xb1\\\"\x95\x5c"),
        ("GBK", b"\xb0\xa1\\\"\xd5\x5c"),
        ("\"big5\"", b"\xb3\x5c"),
    ] {
        let body = [br#"{"b": ""#, text, br#"", "a": {"id": "k"}}"#].concat();
        let content_type = format!("{JSON}; charset={charset}");
        assert_eq!(id(&content_type, "", &body), Ok(Some("k".to_owned())), "{charset}");
    }
}

#[test]
fn a_url_encoded_form_is_read_even_without_a_content_type() {
    assert_eq!(id("", "", b"b=1&a[id]=k"), Ok(Some("k".to_owned())));
    for body in ["<a>/?b=1&a.id=k&c</a>", "see /?b=1&a.id=k"] {
        assert_eq!(id("", "", body.as_bytes()), Err(FieldError::Invalid), "{body}");
    }
}
