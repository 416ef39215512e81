//! What `latchkey explain` says about the result of an operator's release, resolve, delete, keep or
//! reopen.

use latchkey_api::keys::operations::OperationOutcome;

const NOTHING: &str = "Nothing is left to do.";

/// The meaning of `outcome`, and what to do.
pub(super) const fn result(outcome: OperationOutcome) -> (&'static str, &'static str) {
    use OperationOutcome as Is;
    match outcome {
        Is::Released | Is::AlreadyReleased => {
            ("The key's next retry runs.", "Let the client retry with the same key.")
        }
        Is::Resolved => ("Retries now get the result that you have recorded.", NOTHING),
        Is::AlreadyCompleted => (
            "The key had a result already, which stays.",
            "Compare that result with yours in `latchkey keys show`.",
        ),
        Is::Forgotten => ("The key is deleted, so its next request runs.", NOTHING),
        Is::Kept => {
            ("The key stays for at least as long as you have asked.", "Decide it in that time.")
        }
        Is::Live => (
            "The key's request is still running. Nothing was changed.",
            "Wait for its result. With `--force`, it may run twice.",
        ),
        Is::Refused => (
            "A warning or the key's state speaks against your decision. Nothing was changed.",
            "Read the reason in `latchkey keys show`.",
        ),
        Is::TooSoon => {
            ("The key has just changed, and cannot be deleted yet.", "Try again in a few seconds.")
        }
        Is::Changed => (
            "The key has changed since you saw it, so your decision was not applied.",
            "Look at the key again, and decide anew.",
        ),
        Is::NotFound => {
            ("The key does not exist, or has expired.", "Try its label with `latchkey keys show`.")
        }
        Is::NeedsApproval => (
            "The rule asks for a second person. Nothing was changed yet.",
            "Ask another operator to make the same decision.",
        ),
        Is::Unknown => (
            "The store did not answer, so the key may have been changed.",
            "Look at the key with `latchkey keys show`.",
        ),
        Is::Reopened | Is::AlreadyReopened => {
            ("The payment was reopened, so it no longer stops its order.", NOTHING)
        }
        Is::NotFoundYet => (
            "No order has this payment, but a search can miss a new one.",
            "Check the name, and try again in a few seconds.",
        ),
    }
}
