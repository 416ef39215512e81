//! The gateway's errors as an HTML page, for a person who has submitted a form in a browser.

use super::problem::{Kind, Problem};

/// Whether a browser will show the response in its window. `header` returns the value for a name in
/// lower case.
///
/// Browsers send `Sec-Fetch-Mode` only to secure origins, and `Upgrade-Insecure-Requests` with
/// every navigation. `Accept` does not tell, because Java's default asks for HTML too.
#[must_use]
pub fn is_navigation<'a>(header: impl Fn(&'static str) -> Option<&'a [u8]>) -> bool {
    match header("sec-fetch-mode") {
        Some(mode) => mode == b"navigate",
        None => header("upgrade-insecure-requests").is_some(),
    }
}

/// The headers of the HTML error page, which loads no resources and runs no scripts.
pub const HEADERS: [(&str, &str); 3] = [
    ("content-type", "text/html; charset=utf-8"),
    ("content-security-policy", "default-src 'none'; style-src 'unsafe-inline'"),
    ("x-content-type-options", "nosniff"),
];

/// The HTML error page for `problem`. Its `detail` is for developers, so the page starts with text
/// for customers.
#[must_use]
pub fn page(problem: &Problem) -> String {
    let CustomerText { heading, advice } = for_customers(problem);
    let code = problem.kind.slug();
    let detail = escaped(&problem.detail);

    format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n<title>{heading}</title>\n\
         <body style=\"font-family: sans-serif; max-width: 36em; margin: 3em auto; padding: 0 1em\">\n\
         <h1>{heading}</h1>\n<p>{advice}</p>\n\
         <details><summary>For support</summary><p><code>{code}</code>: {detail}</p></details>\n"
    )
}

/// What the page tells a customer.
struct CustomerText {
    heading: &'static str,
    advice: &'static str,
}

fn for_customers(problem: &Problem) -> CustomerText {
    const RELOAD: &str = "Wait a moment, then reload this page and confirm that you want to send \
                          the form again. It will not be processed twice. Do not fill in a new \
                          form.";
    const CHECK: &str = "Before you fill in a new form, check whether it has gone through, for \
                         example in your account or your email.";
    const WAIT: &str = "Do not reload this page. Wait a moment, then check whether the form has \
                        gone through, for example in your account or your email.";
    const CHECK_ORDERS: &str = "Look at your orders first, in your account or your email. Pay \
                                again only if your order is not there.";

    // `problem.key` is set if the key exists, so the form has been sent before.
    let (heading, advice) = if problem.kind == Kind::RequestInProgress {
        ("Your form is still being processed", if problem.retryable { RELOAD } else { WAIT })
    } else if problem.kind == Kind::MayHavePaid {
        ("A payment may have gone through", CHECK_ORDERS)
    } else if problem.retryable {
        ("We cannot show the result yet", RELOAD)
    } else if matches!(problem.kind, Kind::OutcomeUnknown | Kind::AttemptsExhausted) {
        ("We could not confirm the result", CHECK)
    } else if problem.key.is_some()
        || matches!(problem.kind, Kind::KeyReused | Kind::OrderCompleted)
    {
        ("This form was already sent", CHECK)
    } else {
        ("We could not accept this form", CHECK)
    };
    CustomerText { heading, advice }
}

/// Escapes HTML, because an error's detail can contain the client's input.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_browser_navigation_gets_an_html_error_page() {
        let navigates = |headers: &[(&str, &'static str)]| {
            is_navigation(|name| Some(headers.iter().find(|it| it.0 == name)?.1.as_bytes()))
        };
        assert!(navigates(&[("sec-fetch-mode", "navigate")]));
        assert!(navigates(&[("upgrade-insecure-requests", "1")]));
        assert!(!navigates(&[("sec-fetch-mode", "cors"), ("upgrade-insecure-requests", "1")]));
        assert!(!navigates(&[("accept", "text/html, image/gif, image/jpeg, */*; q=.2")]));
    }

    #[test]
    fn only_a_retryable_error_promises_that_a_reload_is_safe() {
        for retryable in [true, false] {
            let problem = Problem { retryable, ..Problem::new(Kind::RequestInProgress, 409, "") };
            assert_eq!(page(&problem).contains("not be processed twice"), retryable);
        }
    }

    #[test]
    fn client_input_is_html_escaped() {
        let page = page(&Problem::new(Kind::KeyInvalid, 400, "`<script>&lt;` is no key"));
        assert!(page.contains("`&lt;script&gt;&amp;lt;` is no key"), "{page}");
    }
}
