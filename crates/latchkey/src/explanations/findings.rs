//! What `latchkey explain` says about each message of `latchkey status`. A *finding* is a problem
//! on which an operator must act, and a *note* only informs.

use latchkey_api::overview::status::FindingKind;

/// When it appears, and what to do.
pub(super) const fn finding(kind: FindingKind) -> (&'static str, &'static str) {
    match kind {
        FindingKind::DataLoss => (
            "The store has lost data, or Redis has evicted keys.",
            "Restore a backup, and [acknowledge the loss](backups.md#if-the-store-has-lost-data).",
        ),
        FindingKind::SuspectedDuplicates => (
            "A request may have run twice, or your service has contradicted itself.",
            "Look up each entry of `latchkey duplicates` in your service, and [mark it as \
             checked](stuck-keys.md#requests-that-may-have-run-twice).",
        ),
        FindingKind::Outage => (
            "At least ten of a rule's attempts fail, and at least half, and retries do not make up \
             for that.",
            "Repair the service. Only a success ends the finding, also if no more requests come.",
        ),
        FindingKind::Unavailable => (
            "This server cannot write to the store. Or gateways have reported requests that could \
             not reach Latchkey, or servers have rejected a gateway's token, in three spans of ten \
             seconds within the last minute.",
            "Check the store, the network and the gateway's token.",
        ),
        FindingKind::Errors => (
            "[Requests fail](status.md#what-pages-you). The finding names the \
             leading error, and a client that has most of the failures. A partial rise of your \
             service's 4xx, of declines or of stopped duplicates is only a note.",
            "Follow the remedy of that error. The finding ends when the requests succeed again, or \
             no longer come.",
        ),
        FindingKind::Unguarded => (
            "[Unguarded requests](status.md#unguarded-requests) have taken the place of all guarded requests of \
             a rule or a client. The finding names the reason and the path. New unguarded requests next \
             to guarded ones are only a note.",
            "Let the rule guard these requests, unless they are safe to repeat. The finding also \
             ends when they stop.",
        ),
        FindingKind::StoreAtRisk => (
            "Redis may evict keys, or Latchkey [may not read its \
             policy](stores.md#managed-services). Or this server has failed three times in \
             a row to open a new connection to the store. Or it keeps failing to delete expired \
             entries, for example on a [full disk](stores.md#if-the-disk-fills-up).",
            "Change the store's setting that the finding names, check its password and \
             certificate, or add space.",
        ),
        FindingKind::UnansweredQuestions => (
            "An address for [questions](asking.md) has given no valid answer for a minute.",
            "Repair that endpoint. The finding ends with a valid answer, or after three minutes \
             without a question.",
        ),
        FindingKind::StuckKeys => (
            "A key needs a decision, is out of attempts, or runs for longer than \
             `admin_stuck_after_s`.",
            "Find out whether its request went through, and [decide the key](stuck-keys.md), \
             unless the service's answer does.",
        ),
        FindingKind::Proposals => (
            "A change waits for a second person.",
            "[Approve or decline the change](access.md#a-second-person).",
        ),
        FindingKind::RefusedEvents => (
            "[Events did not reach your service](events.md#refused-events).",
            "Mend the cause, and let the sender deliver them again. The finding ends when they \
             leave that list.",
        ),
        FindingKind::StoredErrors => (
            "Many clients have got [one stored error](stuck-keys.md#stored-errors) that does not count as \
             `declined`.",
            "If these requests did nothing, let them run again. Otherwise the finding ends after \
             an hour.",
        ),
        FindingKind::MissingAddress => (
            "A rule says `ask`, and the server has no address for it. Or, as a note, a setting \
             names a rule that no gateway has.",
            "Start the server with `--ask`, or correct the name of the rule.",
        ),
        FindingKind::SpentBudgets => (
            "A retry budget rejects retries, although its service works. The finding names the \
             client with most of them.",
            "Raise the budget with `latchkey budgets`, or ask that client to retry less. The \
             finding names a raise, and ends after a minute without a rejection, or sooner after a \
             raise.",
        ),
        FindingKind::Gateways => (
            "A gateway has [fallen silent](status.md#definitions), none has called any server \
             for a minute, or gateways have differed for 15 minutes.",
            "Check that each gateway runs and reaches a server, with one configuration and \
             version. `latchkey gateways` lists those of one server.",
        ),
        FindingKind::ObservedDuplicates => (
            "An [observing rule](observe.md) has seen a request run twice.",
            "Check [the duplicates](stuck-keys.md#requests-that-may-have-run-twice), and enforce the rule. The finding then stays a \
             note for a day.",
        ),
        FindingKind::Idle => (
            "A note: no request was guarded lately.",
            "If you expected some, look at the missed requests.",
        ),
        FindingKind::Observing => (
            "A note: a rule only observes, so it stops nothing.",
            "Read `latchkey observations`, and [enforce the rule](observe.md).",
        ),
        FindingKind::UnseenSessions => (
            "A note: a session's request has an unknown outcome. The session frees itself.",
            "[Check the request](shops.md#after-a-timeout-or-a-crash) at your provider.",
        ),
        FindingKind::Conflicts => (
            "A note: a tenth of the requests in the last 15 minutes found their key running. \
             Latchkey has stopped these duplicates.",
            "If clients time out early, raise their timeout, or speed up your service.",
        ),
        FindingKind::Other => (
            "A newer server has a finding that this version does not know.",
            "Read its text, and upgrade the command line.",
        ),
    }
}
