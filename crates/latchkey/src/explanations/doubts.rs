//! What `latchkey explain` says about each *doubt*: a fact that speaks against an operator's
//! decision about a key. For example, the operator wants to let a retry run, but the first attempt
//! may still be running.

use latchkey_api::keys::doubts::DoubtKind;

/// The fact, the decisions that it speaks against, and what to do.
pub(super) const fn doubt(kind: DoubtKind) -> [&'static str; 3] {
    match kind {
        DoubtKind::StillWorking => [
            "An attempt [may still run](guarantees.md#what-attempts-mean): nobody has seen its \
             end, and the last contact was less than five minutes ago. A gateway that listens for \
             a [late response](rules.md#responses-after-the-timeout) is still in contact.",
            "A release, and resolving as failed.",
            "Wait until the time in the message, then look at your service again.",
        ],
        DoubtKind::ServiceSaidDone => [
            "Latchkey has [asked your service](asking.md), which called the request done.",
            "A release, resolving as failed, and deleting a key that was resolved as failed.",
            "Read the answer on the key's page, and resolve the key with the true status.",
        ],
        DoubtKind::OtherKeySucceeded => [
            "Another key of this client has succeeded with the same label or order.",
            "A release, and resolving as succeeded.",
            "Find out whether the request ran once or twice.",
        ],
        DoubtKind::OtherKeyOpen => [
            "Another key with the same label or order is running, or has an unknown outcome.",
            "A release, and resolving as succeeded. A key that only waits for a retry speaks \
             against a release.",
            "Look up each key's request in your service. Resolve the extra key as failed first.",
        ],
        DoubtKind::OrderPaid => [
            "A try has paid this [order](shops.md#one-payment-per-order).",
            "Deleting the order, after which any request pays it again.",
            "If the payment has failed after its answer, [reopen the \
             order](shops.md#202-and-3-d-secure) instead.",
        ],
        DoubtKind::LineFitsOtherKey => [
            "A line of a file could be about another key, such as the payment of a stuck refund.",
            "Settling from that file.",
            "Match by the upstream key, or choose the rule, or `--client '{column}'`. Choose one \
             client only if the file has no lines of others.",
        ],
        DoubtKind::OldEvidence => [
            "The line, its payment or its file may be older than the last attempt.",
            "Settling from that file.",
            "Export the file again, and give the [time of the export](settling.md#times).",
        ],
        DoubtKind::CannotCheck => [
            "The store did not return the other keys, or the client has more than 16 with this \
             label. For a file that does not name the client, the keys of all clients count.",
            "A release, and resolving as succeeded.",
            "Try again. If labels repeat on purpose, [say so](stuck-keys.md#if-latchkey-refuses-your-decision).",
        ],
    }
}
