use serde_json::json;

use super::{entry, survey, verdict, with};

#[test]
fn no_output_has_a_cookie_a_credential_or_a_card_wherever_it_comes_again() {
    for (header, prefix, secret) in [
        ("Cookie", "cart=", "bananamama"),
        ("Cookie", "cart=", "Zx81Kq93LmP0"),
        ("Authorization", "Bearer ", "open-sesame"),
        ("X-Api-Key", "", "failure_token"),
        ("X-Note", "", "4242424242424242"),
        ("X-Note", "", "4242-4242-4242-4242"),
    ] {
        let pay = |status, echo: &str| {
            let body = json!({"order": secret, "operationName": secret, secret: 1}).to_string();
            let response =
                json!({"status": echo, "redirect": format!("/done?page={echo}"), echo: true})
                    .to_string();
            let pay =
                entry(&format!("POST /pay/{secret}?action={secret}"), &body, status, &response);
            let pay = with(
                with(pay, "request", header, &format!("{prefix}{secret}")),
                "request",
                "Idempotency-Key",
                secret,
            );
            with(pay, "response", "Location", &format!("/orders/{echo}"))
        };
        let entries = [pay(200, secret), pay(201, "paid")];
        let mut outputs = vec![survey(&entries).to_string(), json!(survey(&entries)).to_string()];
        for (field, part) in [
            ("once_per", "body:order"),
            ("one_at_a_time", "body:order"),
            ("one_at_a_time", "cookie:other"),
        ] {
            let verdict = verdict(
                &json!([{"paths": ["/pay/{id}"], "client": {"fixed": "shop"}, "open_to_strangers": false, field: part}]),
                &entries,
            );
            outputs.extend([verdict.to_string(), json!(verdict).to_string()]);
        }
        for output in outputs {
            assert!(output.contains("POST /pay/") && !output.contains(secret), "{output}");
        }
    }
}
