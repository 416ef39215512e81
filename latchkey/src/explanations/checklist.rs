//! The readiness checklist of `latchkey check --production`: each item's requirement and remedy.
//! The last five items are questions to the user, because no program can verify them.

use clap::ValueEnum;
use latchkey_core::config::ADVICE_ON_503;
use serde::Serialize;

/// An item of the checklist. Its id is its name in kebab case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Item {
    Routes,
    Clients,
    Orders,
    Retention,
    Timeout,
    UnknownOutcomes,
    DurableStore,
    StoreMustExist,
    TwoServers,
    Room,
    Backup,
    StoreLoss,
    StateFailure,
    Access,
    Changes,
    ClientKeys,
    Alerts,
    OnCall,
    Enforced,
    Statuses,
    Proxies,
    Drain,
    Restarts,
    Shedding,
}

impl Item {
    pub(crate) fn id(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// What must hold, and what to do if it does not.
    pub(crate) const fn explained(self) -> (&'static str, &'static str) {
        match self {
            Self::Routes => (
                "Each payment route has a rule, and `latchkey check` finds no error.",
                "Run `latchkey check --envoy FILE` and `latchkey status`, and follow their advice. Run that check in CI \
            too, because a changed route can bypass its rule.",
            ),
            Self::Clients => (
                "Your authentication has verified each client's name. If that name changes after a new sign-in, a retry \
            runs again.",
                "Run `latchkey check --envoy FILE`, and [name clients](identify.md) as it advises.",
            ),
            Self::Orders => (
                "No rule takes a session for an order. A rule needs no order, but each new key is then a new payment.",
                "Name [the order's own number](orders.md), or [a cookie whose value stays](sessions.md).",
            ),
            Self::Retention => (
                "Keys are kept for at least a day. An expired key runs again.",
                "Raise the rule's `ttl_s` above the time for which clients retry, and for which an order can be paid.",
            ),
            Self::Timeout => (
                "Under 5 % of the last hour's requests ended without a result, and Envoy ends none before its rule's \
            timeout.",
                "Make a payment, and look for crashes in your service's log. If it is only slow, allow [more than your \
            slowest payment takes](timeouts.md): `latchkey envoy-config --into FILE --timeout-ms MS --write`.",
            ),
            Self::UnknownOutcomes => (
                "A request whose outcome is unknown is held, and does not run again.",
                "Remove `on_ambiguous` from the rule. Accept `reexecute` only if your service removes duplicates, and \
            `ask` only after [`latchkey ask-test`](asking.md#2-test-your-answers) has passed.",
            ),
            Self::DurableStore => (
                "The keys are in Postgres or Redis, which writes each key to disk and evicts none. No loss is open.",
                "[Use Postgres or Redis](server.md): `latchkey init --store URL` says how to move your keys. Accept \
            SQLite if you have only one machine. Know [what a failover can lose](guarantees.md#failovers).",
            ),
            Self::StoreMustExist => (
                "No server starts on an empty store, or overlooks an old dump. Retries of the missing keys would run \
            again.",
                "Run `latchkey init --store URL` for each server. In the file that it writes, set `data_dir` to a \
            writable folder outside the store's own, and restart the server with that file. In a container without a \
            volume, set `store_must_exist`, and accept this item if a gateway keeps running during a restore.",
            ),
            Self::TwoServers => (
                "Two servers run, and Envoy can use both. Without a server, new payments get 503.",
                "[Start a second server](server.md#4-start-two-servers), and name both: `latchkey envoy-config --into FILE \
            --state HOST:PORT --state HOST:PORT --write`. Then restart Envoy. All servers need the same `server.env`.",
            ),
            Self::Room => (
                "A tenth of the store's disk or memory is free. Only you know whether the rest is enough.",
                "[Give the store more room](performance.md#what-the-store-needs), and let your monitoring watch it.",
            ),
            Self::Backup => (
                "`latchkey store backup` has run in the last 26 hours. If you use your store's own tools, accept this \
            item.",
                "Run `latchkey store backup FILE` every night, with a new name. A container needs [a volume for that \
            file](backups.md). Save `latchkey.env` too: without its secret, retries of earlier payments get 503.",
            ),
            Self::StoreLoss => (
                "Each rule says what happens after the store has lost keys. By default, their retries run again.",
                "Choose `reject`, which stops payments until you have looked, or `continue`: `latchkey envoy-config \
            --into FILE --on-store-loss reject --write`.",
            ),
            Self::StateFailure => (
                "No rule has `on_state_failure: pass`, under which each retry runs again during an outage.",
                "Set that field to `reject`. Accept this item only if a second attempt is harmless.",
            ),
            Self::Access => (
                "Gateways need a token or a certificate, and use TLS between machines. Whoever gets in can make a payment \
            run again.",
                "Let `latchkey init` give the server a token, and [turn on TLS](server-details.md#tls). \
            [Security](security.md#before-production) has further steps.",
            ),
            Self::Changes => (
                "The gateways run this configuration, and no other. With `--against`, the change also keeps the stored \
            keys.",
                "[Compare a changed rule](changes.md) with the old one: `latchkey check --envoy FILE --against OLD`. Then \
            restart each gateway with the new file.",
            ),
            Self::ClientKeys => (
                "Each rule has had a success in the last hour, and under 5 % of its requests had an invalid or reused key, or \
            lacked a required one.",
                "Make a payment through each rule. `latchkey conflicts` names the clients that do not [keep their \
            key](clients.md).",
            ),
            Self::Alerts => (
                "Somebody has collected the metrics in the last five minutes, or the last notification has arrived. A \
            stuck key that nobody decides expires after 30 days, and its retry then runs.",
                "Let Prometheus [scrape the servers and load the alerts](metrics.md). Or [set \
            `notify_url`](notifications.md), and restart the servers.",
            ),
            Self::OnCall => (
                "An operator can sign in, and decide a stuck key.",
                "Run `latchkey token create --role operator --name NAME` for whoever is on call. They must be able to \
            search your provider's records, and can [make a stuck key for \
            practice](stuck-keys.md#make-a-stuck-key-for-practice).",
            ),
            Self::Enforced => (
                "Each rule enforces. An observing rule stops nothing.",
                "Read `latchkey observations`, and [switch](observe.md): `latchkey envoy-config --into FILE --enforce \
            --write`.",
            ),
            Self::Statuses => (
                "Does your service answer a declined card with an error, such as 402, or does your rule name the decline?",
                "[Try a recorded purchase](recording.md). A response is `not_done` or `retryable` only if it never \
            follows a charge.",
            ),
            Self::Proxies => (
                "Are you sure that no proxy behind the gateway repeats a POST?",
                "[Turn such retries off](service-details.md#behind-another-proxy). Latchkey cannot see them.",
            ),
            Self::Drain => (
                "Do you drain a gateway before you stop it?",
                "[Drain it](upgrading.md#the-drain). Each payment that Envoy cuts off has an unknown outcome.",
            ),
            Self::Restarts => (
                "Does your service finish its requests before it restarts?",
                "[Restart it gracefully](deploying.md). Otherwise each deploy leaves stuck keys.",
            ),
            Self::Shedding => (
                "Do you accept that a 503 of your service blocks retries, because its outcome is unknown?",
                ADVICE_ON_503,
            ),
        }
    }
}
