//! Whether a service that rejects a request asks its client to send the request again.
//!
//! "Send it again" does not mean "nothing was done". So only the same request may run again, and
//! only after a 4xx that would otherwise be final.

use crate::http::problem::SHOULD_RETRY;

/// `true` means that a retry with the same key can succeed (Adyen, "API idempotency").
const TRANSIENT_ERROR: &str = "transient-error";

/// What the headers of a response say about a retry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Advice {
    /// Whether a header such as `x-should-retry` asks for a retry. `None` if the service does not
    /// say.
    should_retry: Option<bool>,
    has_retry_after: bool,
}

impl Advice {
    /// Reads a response's retry headers. `header` returns the value for a header name in lower
    /// case.
    ///
    /// The libraries of `OpenAI` and Anthropic obey `x-should-retry` (`_should_retry` in their
    /// `_base_client.py`), and Stripe's obey `Stripe-Should-Retry` (Stripe, "Advanced error
    /// handling"). If the headers disagree, `false` counts, because it runs nothing twice.
    #[must_use]
    pub fn of<V: AsRef<[u8]>>(header: impl Fn(&str) -> Option<V>) -> Self {
        let mut should_retry = None;
        for value in SHOULD_RETRY.into_iter().chain([TRANSIENT_ERROR]).filter_map(&header) {
            let value = value.as_ref().trim_ascii();
            if value.eq_ignore_ascii_case(b"false") {
                should_retry = Some(false);
            } else if value.eq_ignore_ascii_case(b"true") && should_retry.is_none() {
                should_retry = Some(true);
            }
        }

        let has_retry_after =
            header("retry-after").is_some_and(|value| !value.as_ref().trim_ascii().is_empty());
        Self { should_retry, has_retry_after }
    }

    /// Whether the service says that a retry is useless.
    pub(crate) fn forbids_retry(self) -> bool {
        self.should_retry == Some(false)
    }

    /// Whether a response with these retry headers and `status` asks the client to send the same
    /// request again.
    pub(super) fn asks_again(self, status: u16) -> bool {
        if !(400..=499).contains(&status) {
            return false;
        }
        if let Some(should_retry) = self.should_retry {
            return should_retry;
        }

        match status {
            // Retry later: a conflict can end, for example with another transaction (RFC 9110
            // §15.5.10), and a size limit can be temporary (§15.5.14). `Retry-After` says so.
            409 | 413 => self.has_retry_after,
            // Retry later: the resource is locked (RFC 4918 §11.3).
            423 => true,
            // These statuses may seem to ask for a retry, but are final outcomes:
            // * 406: Rails sends it after the action has run (rails/rails#23160).
            // * 412: it is a decision about the operation. Twirp sends it for
            //   `failed_precondition`.
            // * 415: the content type is part of the fingerprint, so the same request cannot
            //   succeed.
            // * 424: a part of the work has run, and failed (RFC 4918 §11.4).
            // * 420, 430: they have several meanings, such as Spring's "Method Failure".
            _ => needs_header(status),
        }
    }
}

/// Whether `status` only asks for a retry with other headers or a fresh token, and so comes before
/// any work.
pub(super) const fn needs_header(status: u16) -> bool {
    // These statuses ask for a retry with `Content-Length`, without `Expect`, or after `Upgrade`
    // (RFC 9110 §15.5.12, §15.5.18, §15.5.22), or else with `If-Match` or with fewer cookies (RFC
    // 6585 §3, §5).
    let is_standard = matches!(status, 411 | 417 | 426 | 428 | 431);
    // Vendors' statuses ask for a fresh CSRF token (Laravel's `Exceptions/Handler.php`), a new
    // login session (IIS, "Login Time-out"), what the response names (IIS, "Retry With"), fewer
    // cookies (nginx's `NGX_HTTP_REQUEST_HEADER_TOO_LARGE`), or a new token (Esri, "Invalid
    // Token").
    is_standard || matches!(status, 419 | 440 | 449 | 494 | 498)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advice(headers: &[(&str, &str)]) -> Advice {
        Advice::of(|wanted| headers.iter().find(|(name, _)| *name == wanted).map(|(_, it)| *it))
    }

    fn asking(headers: &[(&str, &str)]) -> Vec<u16> {
        (100..=600).filter(|status| advice(headers).asks_again(*status)).collect()
    }

    const BY_STATUS: [u16; 11] = [411, 417, 419, 423, 426, 428, 431, 440, 449, 494, 498];

    #[test]
    fn some_http_statuses_always_invite_a_retry_but_409_and_413_only_with_retry_after() {
        assert_eq!(asking(&[]), BY_STATUS);
        assert_eq!(asking(&[("x-should-retry", "yes"), ("retry-after", " ")]), BY_STATUS);
        let mut with_time = asking(&[("retry-after", "0")]);
        with_time.retain(|status| !BY_STATUS.contains(status));
        assert_eq!(with_time, [409, 413]);
    }

    #[test]
    fn should_retry_headers_apply_to_every_4xx_and_false_wins_over_true() {
        for name in ["x-should-retry", "stripe-should-retry", "transient-error"] {
            assert_eq!(asking(&[(name, " True")]), Vec::from_iter(400..=499), "{name}");
            let refusal =
                [(name, "false"), ("x-should-retry", "true"), ("transient-error", "true")];
            assert!(asking(&refusal).is_empty(), "{name}");
        }
    }
}
