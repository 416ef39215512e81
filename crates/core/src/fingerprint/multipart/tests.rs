use crate::fingerprint::{Format, Parts, Recipe, RequestDigest};

fn recipe() -> Recipe {
    let body_exclude = vec!["csrf".to_owned(), "meta.at".to_owned()];
    Recipe { normalize: vec![Format::Multipart], body_exclude, ..Recipe::default() }
}

fn request<'a>(content_type: &'a str, body: &'a str) -> Parts<'a> {
    Parts {
        method: b"POST",
        authority: b"api.example",
        path: b"/batch",
        query: b"",
        content_type: content_type.as_bytes(),
        content_encoding: b"",
        headers: &[],
        body: body.as_bytes(),
    }
}

/// The request digest for the fingerprint that a new key would store for this content type and body.
fn stored(content_type: &str, body: &str) -> RequestDigest {
    let request = request(content_type, body);
    recipe().variants(&request)[0].digest(&request)
}

fn wrap(boundary: &str, parts: &[&str]) -> String {
    let parts: Vec<_> = parts.iter().map(|part| format!("--{boundary}\r\n{part}\r\n")).collect();
    format!("{}--{boundary}--\r\n", parts.concat())
}

#[test]
fn the_fingerprint_ignores_the_boundary_of_every_multipart_subtype() {
    for subtype in ["form-data", "mixed", "related", "alternative", "signed", "x-own"] {
        for name in ["boundary", "Boundary"] {
            let of = |boundary: &str, content: &str| {
                let content_type = format!("multipart/{subtype}; {name}=\"{boundary}\"");
                stored(&content_type, &wrap(boundary, &["a: 1\r\n\r\nx", content]))
            };
            assert_eq!(of("one", "\r\n1"), of("=_(an other)", "\r\n1"), "{subtype} {name}");
            assert_ne!(of("one", "\r\n1"), of("one", "\r\n2"), "{subtype} {name}");
        }
    }
}

#[test]
fn a_multipart_fingerprint_ignores_preamble_epilogue_and_header_formatting() {
    let first = stored("multipart/mixed; a=1; b=2; boundary=x", &wrap("x", &["a: 1\r\n\r\npay"]));
    for body in
        ["Preamble\r\n--y \r\nA:1\r\n\r\npay\r\n--y--\r\nEpilogue", "--y\na: 1\n\npay\n--y--"]
    {
        assert_eq!(first, stored("Multipart/Mixed;boundary=y;b=\"2\";A=1", body), "{body}");
    }
}

#[test]
fn the_fingerprint_ignores_the_boundaries_of_nested_multipart_bodies() {
    for subtype in ["mixed", "form-data"] {
        let of = |outer: &str, inner: &str, content: &str| {
            let head = format!("Content-Type: multipart/mixed;\r\n boundary={inner}");
            let change_set = format!("{head}\r\n\r\n{}", wrap(inner, &[content]));
            stored(&format!("multipart/{subtype}; boundary={outer}"), &wrap(outer, &[&change_set]))
        };
        assert_eq!(of("a", "b", "\r\n1"), of("batch", "batch_changes", "\r\n1"));
        assert_ne!(of("a", "b", "\r\n1"), of("a", "b", "\r\n2"));
    }
}

#[test]
fn a_multipart_fingerprint_covers_the_subtype_and_each_parts_order_headers_and_content() {
    let mixed = |body: &str| stored("multipart/mixed; boundary=x", body);
    let two = wrap("x", &["\r\n1", "\r\n2"]);
    let all = [
        mixed(&two),
        stored("multipart/related; boundary=x", &two),
        stored("multipart/related; boundary=x; start=a", &two),
        mixed(&wrap("x", &["\r\n2", "\r\n1"])),
        mixed(&wrap("x", &["\r\n12"])),
        mixed(&wrap("x", &["\r\n1\r\n--y\r\n\r\n2"])),
        mixed(&wrap("x", &["\r\n1\r", "\r\n2"])),
        mixed(&wrap("x", &["content-id: a\r\n\r\n1", "\r\n2"])),
        mixed(&format!("{two}{two}")),
        mixed(&format!("a--x\r\n\r\n0\r\n{two}")),
        mixed(two.trim_end_matches("--\r\n")),
    ];
    for (at, one) in all.iter().enumerate() {
        assert!(!all[..at].contains(one), "{at}");
    }
}

#[test]
fn the_fingerprint_ignores_excluded_fields_of_an_upload() {
    let of = |name: &str, value: &str| {
        let field = format!("Content-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}");
        stored("multipart/form-data; boundary=x", &wrap("x", &[&field, "\r\nfile"]))
    };
    assert_eq!(of("csrf", "1"), of("csrf", "2"));
    assert_eq!(of("meta[at]", "1"), of("meta[at]", "2"));
    assert_ne!(of("amount", "1"), of("amount", "2"));
}

#[test]
fn the_fingerprint_ignores_the_boundary_of_a_large_upload() {
    let file = format!("\r\n{}", "x".repeat(5 << 20));
    let of = |it: &str| stored(&format!("multipart/form-data; boundary={it}"), &wrap(it, &[&file]));
    assert_eq!(of("one"), of("other"));
}

#[test]
fn multipart_fingerprints_of_0_3_0_still_match_and_flat_uploads_keep_that_format() {
    let (recipe, body) = (recipe(), wrap("x", &["\r\n1"]));
    for (content_type, place) in [
        ("multipart/form-data; boundary=x", 0),
        ("text/plain", 0),
        ("multipart/mixed; boundary=x", 1),
    ] {
        let variants = recipe.variants(&request(content_type, &body));
        assert_eq!(variants[place], recipe, "{content_type}");
        assert_ne!(variants[0].checksum(), variants[1].checksum());
    }
    let batch = request("multipart/mixed; boundary=x", &body);
    assert_eq!(recipe.digest(&batch), Recipe::default().digest(&batch));
    assert_eq!(Recipe::default().variants(&batch).len(), 1);
}
