//! The readiness checklist of `latchkey check --production`: each item's requirement and remedy.
//! The last five items are questions to the user, because no program can verify them.

use clap::ValueEnum;
use serde::Serialize;

const APPLY_RULES: &str = " Then run `latchkey apply rules.json`.";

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

/// An item's texts, in Markdown.
struct Texts {
    /// One sentence, which the checklist also prints for an item that passes.
    requirement: &'static str,
    /// What only `latchkey explain` adds. It may be empty.
    more: &'static str,
    remedy: Remedy,
}

/// What to do if an item does not hold. `tests/tests/examples/production/remedies.py` runs each.
enum Remedy {
    /// All steps.
    Steps(&'static str),
    /// A change of `rules.json`, which you then have to apply.
    ChangeRules(&'static str),
    /// Steps that edit Envoy's file with `envoy-config --into FILE`.
    EditEnvoyFile(&'static str),
}

impl Item {
    pub(crate) fn id(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// What must hold, in one sentence.
    pub(crate) const fn requirement(self) -> &'static str {
        self.texts().requirement
    }

    /// What to do if the requirement does not hold.
    pub(crate) fn remedy(self) -> String {
        match self.texts().remedy {
            Remedy::Steps(steps) | Remedy::EditEnvoyFile(steps) => steps.to_owned(),
            Remedy::ChangeRules(change) => format!("{change}{APPLY_RULES}"),
        }
    }

    /// The requirement with its details, and the remedy.
    pub(crate) fn explained(self) -> (String, String) {
        let Texts { requirement, more, .. } = self.texts();
        (format!("{requirement} {more}").trim_end().to_owned(), self.remedy())
    }

    /// Whether the remedy needs a file of Envoy's, which a control plane does not have.
    pub(crate) const fn edits_envoy_file(self) -> bool {
        matches!(self.texts().remedy, Remedy::EditEnvoyFile(_))
    }

    const fn texts(self) -> Texts {
        match self {
            Self::Routes => Texts {
                requirement: "Envoy's routes reach each rule.",
                more: "An error of `latchkey check` fails this item, unless another item covers \
                       that error.",
                remedy: Remedy::Steps(
                    "Run `latchkey check --envoy FILE` with any --against or --resources, and \
                     follow [its advice](envoy-files.md#check-a-configuration).",
                ),
            },
            Self::Clients => Texts {
                requirement: "`latchkey check` finds no way to use another client's name.",
                more: "Your authentication must verify each client's name. If that name changes \
                       after a new sign-in, a retry runs again.",
                remedy: Remedy::Steps(
                    "Run `latchkey check --envoy FILE` with any --against or --resources, and \
                     follow [its advice](identify.md).",
                ),
            },
            Self::Orders => Texts {
                requirement: "No rule takes a session for an order.",
                more: "A rule needs no order, but each new key is then a new request.",
                remedy: Remedy::Steps(
                    "Run `latchkey check --envoy FILE` with any --against or --resources, and \
                     follow [its advice](shops.md#one-payment-per-order).",
                ),
            },
            Self::Retention => Texts {
                requirement: "Keys are kept for at least a day.",
                more: "An expired key runs again.",
                remedy: Remedy::ChangeRules(
                    "In rules.json, give the rule `\"ttl_s\": SECONDS`: at least a day, and longer \
                     than your clients retry. Remove a lower held_ttl_s.",
                ),
            },
            Self::Timeout => Texts {
                requirement: "Few of the last hour's requests ended without a result, and Envoy \
                              ends none before its rule's timeout.",
                more: "Few means at most two, or under 5 %.",
                remedy: Remedy::ChangeRules(
                    "Send a request, and look for crashes in your service's log. If the service is \
                     only [slow](rules.md#timeouts), give the rule a higher `\"execute\": { \
                     \"timeout_ms\": MS }` in rules.json.",
                ),
            },
            Self::UnknownOutcomes => Texts {
                requirement: "A request whose outcome is unknown leaves a stuck key, and does not \
                              run again.",
                more: "",
                remedy: Remedy::ChangeRules(
                    "If the rule [asks](asking.md#2-test-your-answers), test a staging service: \
                     `latchkey ask-test --ask URL --pay URL --body JSON --webhook-secret-file \
                     FILE`. If that test passes, or your service removes duplicates, add \
                     `--accept unknown-outcomes`. Otherwise give the rule `\"on_ambiguous\": \
                     \"hold\"` in rules.json.",
                ),
            },
            Self::DurableStore => Texts {
                requirement: "The keys are in Postgres or Redis, which writes each key to disk and \
                              evicts none.",
                more: "No loss is open.",
                remedy: Remedy::Steps(
                    "[Use Postgres or Redis](stores.md): `latchkey init --store URL` says how to \
                     move your keys. Accept SQLite if you have only one machine. Know [what a \
                     failover can lose](guarantees.md#failovers).",
                ),
            },
            Self::StoreMustExist => Texts {
                requirement: "No server starts on an empty store, or overlooks an old dump.",
                more: "Retries of the missing keys would run again.",
                remedy: Remedy::Steps(
                    "Run `latchkey init --store URL` for each server. Give a further machine the \
                     first one's server.store before that. In server.toml, set `data_dir = \
                     'FOLDER'` to a writable folder outside the store's own, and restart the \
                     server. In a container without a volume, set store_must_exist, and accept \
                     this item if a gateway keeps running during a restore.",
                ),
            },
            Self::TwoServers => Texts {
                requirement: "Two servers run, and Envoy can use both.",
                more: "Without a server, new requests get 503.",
                remedy: Remedy::EditEnvoyFile(
                    "[Start a second server](install.md#several-servers) from the first \
                     one's server.toml, server.env and server.store, and name both: `latchkey \
                     envoy-config --into FILE --state HOST:PORT --state HOST:PORT --write`. Then \
                     drain and restart Envoy \
                     ([docs/upgrading.md#the-drain](upgrading.md#the-drain)).",
                ),
            },
            Self::Room => Texts {
                requirement: "A tenth of the store's disk or memory is free.",
                more: "Only you know whether the rest is enough.",
                remedy: Remedy::Steps(
                    "[Give the store more room](performance.md#what-the-store-needs), and let your \
                     monitoring watch it.",
                ),
            },
            Self::Backup => Texts {
                requirement: "`latchkey store backup` has run in the last 26 hours.",
                more: "If you use your store's own tools, accept this item. A container needs [a \
                       volume for the file](backups.md). Without the secret in latchkey.env, \
                       retries of restored keys get 503.",
                remedy: Remedy::Steps(
                    "Run `latchkey store backup NEW_FILE` every night. Save latchkey.env too.",
                ),
            },
            Self::StateFailure => Texts {
                requirement: "No rule has `on_state_failure: pass`, under which each retry runs \
                              again during an outage.",
                more: "",
                remedy: Remedy::ChangeRules(
                    "Unless a second attempt is harmless, give the rule `\"on_state_failure\": \
                     \"reject\"` in rules.json.",
                ),
            },
            Self::Access => Texts {
                requirement: "Gateways need a token or a certificate, and use TLS between \
                              machines.",
                more: "Whoever gets in can make a request run again. \
                       [Security](security.md#before-production) has further steps.",
                remedy: Remedy::EditEnvoyFile(
                    "For a token, run `latchkey init --store URL`. For TLS, read \
                     [docs/install.md#tls](install.md#tls), set `tls_cert_file = \
                     'FILE'` and `tls_key_file = 'FILE'` in server.toml, and run `latchkey \
                     envoy-config --into FILE --state-tls FOLDER --write`. Run `latchkey drain \
                     --envoy ADMIN_URL --stop` for each Envoy, while it still reaches the \
                     servers. Only then restart the servers, and start Envoy.",
                ),
            },
            Self::Changes => Texts {
                requirement: "The gateways run this configuration, and no other.",
                more: "With `--against`, the change also keeps the stored keys.",
                remedy: Remedy::Steps(
                    "[Compare a changed rule](changes.md) with the old one: `latchkey check \
                     --envoy FILE --against OLD`. Give each gateway the new file. Then drain and \
                     restart Envoy ([docs/upgrading.md#the-drain](upgrading.md#the-drain)).",
                ),
            },
            Self::ClientKeys => Texts {
                requirement: "Each rule has had a success in the last hour, and few of its requests \
                              had an invalid or reused key, or lacked a required one.",
                more: "Few means at most two, or under 5 %. Below ten such requests, the item only \
                       asks whether they were your tests.",
                remedy: Remedy::Steps(
                    "`latchkey conflicts` names the clients that do not [keep their \
                     key](clients.md). Their requests count for an hour. Send a request through \
                     each idle rule.",
                ),
            },
            Self::Alerts => Texts {
                requirement: "Somebody has collected the metrics in the last five minutes, or the \
                              last notification has arrived.",
                more: "A stuck key that nobody decides expires after 30 days, and its retry then \
                       runs.",
                remedy: Remedy::Steps(
                    "Let Prometheus [scrape the servers and load the alerts](metrics.md). Or set \
                     [`notify_url = 'URL'`](status.md#notifications) in server.toml, restart the \
                     servers, and [make a stuck key](stuck-keys.md#make-a-stuck-key-for-practice) \
                     as a test.",
                ),
            },
            Self::OnCall => Texts {
                requirement: "An operator can sign in, and decide a stuck key.",
                more: "",
                remedy: Remedy::Steps(
                    "Run `latchkey token create --role operator --name NAME` for whoever is on \
                     call. They must be able to search your service's records.",
                ),
            },
            Self::Enforced => Texts {
                requirement: "Each rule enforces.",
                more: "An observing rule stops nothing.",
                remedy: Remedy::ChangeRules(
                    "Read [`latchkey observations`](observe.md). In rules.json, change each mode \
                     to `\"mode\": \"enforce\"`.",
                ),
            },
            Self::Statuses => Texts {
                requirement: "Does each failure of your service have a 4xx or 5xx status, or does \
                              your rule list the failures that have a 2xx?",
                more: "",
                remedy: Remedy::ChangeRules(
                    "If a refusal has a 2xx status, [name it](keys.md#what-an-outcome-is) in your rule in \
                     rules.json: `\"outcomes\": { \"declined\": [{ \"status\": STATUS, \
                     \"body:FIELD\": \"VALUE\" }] }`.",
                ),
            },
            Self::Proxies => Texts {
                requirement: "Are you sure that no proxy behind the gateway repeats a POST?",
                more: "",
                remedy: Remedy::Steps("[Turn such retries off](services.md#behind-another-proxy)."),
            },
            Self::Drain => Texts {
                requirement: "Do you drain Envoy before you stop it?",
                more: "",
                remedy: Remedy::Steps(
                    "Stop it with `latchkey drain --envoy URL --stop` \
                     ([docs/upgrading.md#the-drain](upgrading.md#the-drain)). Each request that \
                     Envoy cuts off has an unknown outcome.",
                ),
            },
            Self::Restarts => Texts {
                requirement: "Does your service finish its requests before it restarts?",
                more: "",
                remedy: Remedy::Steps(
                    "[Restart it gracefully](services.md#deploy-your-service). Otherwise each deploy leaves stuck \
                     keys.",
                ),
            },
            Self::Shedding => Texts {
                requirement: "Do you accept that a 503 of your service blocks retries?",
                more: "",
                remedy: Remedy::ChangeRules(
                    "If your service itself answers 503 only before any work, give the rule \
                     `\"outcomes\": { \"not_done\": [503] }`, so that retries run. That is not \
                     safe behind a sidecar or another proxy, which also answers 503 for a lost \
                     response. Edit rules.json.",
                ),
            },
        }
    }
}
