//! Which HTTP statuses count as final, as not done, or as unknown by default.
//!
//! The table follows what services, and the proxies and CDNs in front of them, mean by a status.
//!
//! Only a standard status can count as "not done", and so let another request use the key, because
//! any service can give another number its own meaning.
//!
//! | statuses of | source |
//! |---|---|
//! | HTTP | MDN, "HTTP response status codes" |
//! | tower-http | its `src/timeout/service.rs` |
//! | gRPC gateways | `google/rpc/code.proto` in googleapis |
//! | nginx | its `NGX_HTTP_*` constants |
//! | AWS | "Troubleshoot your Application Load Balancers" |
//! | Cloudflare | its documentation of 5xx errors |
//! | Fastly | its VCL reference, `bereq.first_byte_timeout` |
//! | Akamai | Property Manager, "Read Timeout" |
//! | the others | the list at <https://gist.github.com/henriquemoody/6580488> |

use super::Meaning;
use crate::operation::FailKind;
use crate::record::{FinalKind, OnAmbiguous};

/// The work was done, or this request was permanently rejected.
const FINAL: Option<FailKind> = None;
/// The work was surely not done, and can succeed later.
const NOT_DONE: Option<FailKind> = Some(FailKind::NotDone);
/// The work may have been done.
const UNKNOWN: Option<FailKind> = Some(FailKind::Ambiguous);

/// What `status` means unless the rule or the upstream says otherwise.
pub(super) fn usual(status: u16, on_ambiguous: OnAmbiguous) -> Meaning {
    match failure(status, on_ambiguous) {
        Some(kind) => Meaning::Failed(kind),
        None => Meaning::Final(FinalKind::of(status, None)),
    }
}

/// How an attempt with `status` has failed. `None` if the response is final.
fn failure(status: u16, on_ambiguous: OnAmbiguous) -> Option<FailKind> {
    match status {
        // HTTP: not authenticated, forbidden, misdirected, too early or rate-limited.
        401 | 403 | 407 | 421 | 425 | 429 | 511 => NOT_DONE,
        // In HTTP, 408 means that the request did not arrive. But tower-http sends 408 if its
        // handler is too slow.
        408 => UNKNOWN,
        // A connection was closed or a call cancelled: nginx (444, 499), AWS (460), gRPC (499).
        444 | 460 | 499 => UNKNOWN,
        // HTTP: successes, redirects and rejections. Also the rejections of Laravel (419), Twitter
        // (420), Shopify (430), IIS (440, 449), AWS (463), nginx (494 to 497) and Esri (498).
        // Some of them ask for the same request again: see `advice`.
        200..=498 => FINAL,
        // HTTP: the server does not support such a request.
        501 | 505 | 510 => FINAL,
        // HTTP: unavailable. But Fastly also sends 503 after a timeout, so it is retryable only
        // under `reexecute`.
        503 if on_ambiguous == OnAmbiguous::Reexecute => Some(FailKind::Unavailable),
        // HTTP: a failure in the middle of the work. AWS, Akamai and gRPC send 504 for timeouts.
        500 | 502..=504 | 506..=508 => UNKNOWN,
        // No valid response in time: Cloudflare (520, 522, 524), other proxies (598).
        520 | 522 | 524 | 598 => UNKNOWN,
        // These statuses mean "not done" if Cloudflare (521, 523, 525, 526), AWS (561), cPanel
        // (509), Qualys (529) or Pantheon (530) sent them. But the gateway cannot know the sender.
        509 | 521 | 523 | 525 | 526 | 529 | 530 | 561 => UNKNOWN,
        // Any other failure of a server, such as 599, is like 500.
        _ => UNKNOWN,
    }
}

/// Whether a response with `status` is final by default, and so is replayed to retries.
#[must_use]
pub fn is_usually_final(status: u16) -> bool {
    failure(status, OnAmbiguous::Hold) == FINAL
}

/// Whether the work may have been done although `status` reports a failure.
pub(crate) fn may_hide_success(status: u16) -> bool {
    failure(status, OnAmbiguous::Hold) == UNKNOWN
}

/// Whether services also send the rejection `status` after their work, or because of an earlier
/// run.
pub(crate) const fn may_follow_work(status: u16) -> bool {
    // * 406: Rails sends it after the action has run (rails/rails#23160).
    // * 409, 423: the same operation exists already, or is still running (the draft, §2.7).
    // * 424: a part of the work has run (RFC 4918 §11.4).
    matches!(status, 406 | 409 | 423 | 424)
}

/// Whether `status` sends the client elsewhere, and does not say what was done. A 302 may lead to
/// the receipt or to a login, and a 307 may come before or after the work.
pub(crate) const fn only_redirects(status: u16) -> bool {
    matches!(status, 300..=302 | 304..400)
}
