//! Everything that `latchkey check` can find. `docs/check.md` has a row for each.

use serde::Serialize;

use Severity::{Error, Note, Warning};

/// How serious a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// A guarantee does not hold, or nothing works.
    Error,
    /// It works until something goes wrong.
    Warning,
    /// Good to know. No change is needed.
    Note,
}

impl Severity {
    /// Its name, as in the output.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Error => "error",
            Warning => "warning",
            Note => "note",
        }
    }
}

/// Declares the lints, in the order of the documentation.
macro_rules! lints {
    ($($lint:ident = ($id:literal, $severity:ident): $why:literal;)*) => {
        /// A kind of finding.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Lint {
            $(#[doc = $why] $lint,)*
        }

        impl Lint {
            /// All lints, in the order of the documentation.
            pub const ALL: &[Self] = &[$(Self::$lint),*];

            /// The name for scripts.
            #[must_use]
            pub const fn id(self) -> &'static str {
                match self { $(Self::$lint => $id,)* }
            }

            /// Its place in the manual. The path works in the repository, and after a packaged server's address.
            #[must_use]
            pub const fn docs(self) -> &'static str {
                match self { $(Self::$lint => concat!("docs/check.md#", $id),)* }
            }

            /// How serious it is.
            #[must_use]
            pub const fn severity(self) -> Severity {
                match self { $(Self::$lint => $severity,)* }
            }

            /// Why it matters.
            #[must_use]
            pub const fn why(self) -> &'static str {
                match self { $(Self::$lint => $why,)* }
            }
        }
    };
}

lints! {
    ClientIsCredential = ("client-is-credential", Warning):
        "Keys belong to a client. A renewed credential looks like a new client, so a retry with it \
         executes again.";
    ClientsAnonymous = ("clients-anonymous", Warning):
        "All clients without a name share their keys. A client that guesses or reuses another's key \
         gets the other's response.";
    ClientsAreOne = ("clients-are-one", Note):
        "All callers share keys and responses. This is right if there is only one client or \
         partner.";
    ClientNamesShared = ("client-names-shared", Warning):
        "Clients with the same name share their keys, also across rules. One can block the keys of the other.";
    RuleShadowed = ("rule-shadowed", Warning):
        "The first rule that matches applies, and an earlier rule matches every request that this \
         one would.";
    StateFailurePasses = ("state-failure-passes", Note):
        "While the state is unreachable, retries are executed again, unguarded.";
    ProxyRepeats = ("proxy-repeats", Warning):
        "Caddy, Traefik and other Go proxies repeat a request that has `Idempotency-Key` and no body. \
         If one stands before your service, a payment can run twice.";
    AskOpenToStrangers = ("ask-open-to-strangers", Warning):
        "Anyone can send a forged event. Each one that makes your service fail causes questions, which \
         delay those about real keys. A flood can also push out a key that waits for its answer.";
    AskWithOneAttempt = ("ask-with-one-attempt", Warning):
        "An attempt that your service has not done still counts. So the key is out of attempts, and needs a person.";
    HostCompared = ("host-compared", Note):
        "A client that retries at another host gets an error instead of its response.";
    RpcIdCompared = ("rpc-id-compared", Note):
        "A JSON-RPC client that retries with a new `id` gets an error instead of its response.";
    SettingWithoutEffect = ("setting-without-effect", Note):
        "The filter ignores this setting, so the rule does not do what it says.";
    KeyOptionalByDefault = ("key-optional-by-default", Warning):
        "The profile or source lets requests without a key pass unguarded, so their retries run again.";
    EndpointCheck = ("endpoint-check", Note):
        "Senders check an endpoint before they deliver events to it. If the check fails, you cannot \
         register the endpoint.";
    FilterNotFound = ("filter-not-found", Error):
        "No listener in this document has a Latchkey filter, so nothing is guarded.";
    ConfigurationDiffers = ("configuration-differs", Note):
        "Envoy runs the embedded configuration. This check used the file.";
    RouteNamesNoRule = ("route-names-no-rule", Error):
        "The filter rejects every request on a route that names an unknown rule.";
    FilterOffOnRoute = ("filter-off-on-route", Warning):
        "Requests that match a rule pass unguarded on this route, and no response says so.";
    StopIterationNotAllowed = ("stop-iteration-not-allowed", Error):
        "The filter holds the headers until its claim is answered. Without this setting it never \
         sees a body, and guarded requests with a body hang.";
    FailurePolicyOpen = ("failure-policy-open", Error):
        "If the filter fails, every request passes unguarded.";
    FailurePolicyNotReload = ("failure-policy-not-reload", Warning):
        "If the filter fails, its worker rejects every request until Envoy restarts.";
    EnvironmentNotPassed = ("environment-not-passed", Error):
        "The filter reads its secrets and its token from the VM's environment. It does not start \
         without them.";
    DirectSkipsFilters = ("direct-skips-filters", Error):
        "A direct execution goes from the filter straight to the cluster. Filters after it do not \
         see guarded requests.";
    DirectSkipsRoute = ("direct-skips-route", Error):
        "A direct execution goes from the filter straight to the cluster. It ignores all other \
         settings of the route.";
    DirectWithoutAddress = ("direct-without-address", Error):
        "The cluster takes its address from the client's connection. A direct execution has none, so \
         every guarded request fails with 503.";
    ClusterSkipsFilters = ("cluster-skips-filters", Warning):
        "A detached execution goes through the internal listener. It skips filters that only the \
         outer listener has.";
    ListenerNotNeeded = ("listener-not-needed", Note):
        "Envoy spends about a third more CPU time on an execution through an internal listener.";
    AuthenticationAfter = ("authentication-after", Error):
        "Replays are answered before this filter runs. Clients without access could get stored \
         responses.";
    AuthenticationMissing = ("authentication-missing", Warning):
        "Every caller reaches your service, and can get the stored response of another by its key.";
    ClientForgeable = ("client-forgeable", Error):
        "Keys belong to a client. A client that can choose its name can get another's responses.";
    ApiKeyPublic = ("api-key-public", Warning):
        "Latchkey's manual prints this key. Any program on this machine, and any client of a proxy there, can use it.";
    ClientUnproven = ("client-unproven", Note):
        "Keys belong to a client. This check cannot see whether a filter before Latchkey overwrites \
         this header.";
    JwtPayloadMissing = ("jwt-payload-missing", Error):
        "The filter reads the claim from the payload that jwt_authn stores as metadata. Without it, \
         no client has a name.";
    ClientCertificateOptional = ("client-certificate-optional", Error):
        "The filter reads the client's name from its certificate. Envoy must require and verify \
         one.";
    BufferTooSmall = ("buffer-too-small", Warning):
        "Envoy holds a body until the claim is answered. If the body exceeds this buffer, Envoy \
         rejects the request with a plain-text 413 before the rule's own limit applies.";
    BufferTooSmallToStore = ("buffer-too-small-to-store", Error):
        "Envoy holds the response of an attached execution until it is stored. If it exceeds this \
         buffer, the client gets a 500 although the upstream executed the request.";
    RepliesRewritten = ("replies-rewritten", Error):
        "Envoy treats the filter's responses and replays as local replies. This setting would \
         replace their status or body.";
    MarkersMissing = ("markers-missing", Error):
        "Two headers tell the filter whether a response comes from the upstream or from Envoy, and \
         whether the request reached the upstream. Without them, every outcome is unknown.";
    ResponseHeadersLimited = ("response-headers-limited", Error):
        "The internal listener adds headers to the service's response. If the response then exceeds \
         the cluster's limit, Envoy drops it, and the outcome is unknown although the service has \
         executed the request.";
    RouteRetries = ("route-retries", Error):
        "Envoy could execute a request several times under one claim, and the filter would see only \
         one response.";
    RouteRetriesUnsent = ("route-retries-unsent", Note):
        "Envoy retries only what did not reach the upstream. Nothing is executed twice.";
    RouteHedges = ("route-hedges", Error):
        "Envoy could execute a request several times at once under one claim.";
    RouteMirrors = ("route-mirrors", Error):
        "Every execution is copied to another cluster, without a claim.";
    RouteRedirects = ("route-redirects", Error):
        "Envoy would follow the upstream's redirect with another request under the same claim.";
    OuterTimeoutMissing = ("outer-timeout-missing", Warning):
        "Route timeouts do not cover a client that waits for its claim or its response. If the \
         filter fails meanwhile, nothing ends the request.";
    OuterTimeoutTooShort = ("outer-timeout-too-short", Warning):
        "Envoy would end a client's request, without a response, while the filter still works on \
         it.";
    InnerTimeoutTooShort = ("inner-timeout-too-short", Error):
        "Envoy would end an execution too early, and its outcome would be unknown.";
    RouteTimeoutTooShort = ("route-timeout-too-short", Error):
        "Envoy would end an execution too early, and its outcome would be unknown. The default \
         timeout of a route is 15 s.";
    ListeningCutShort = ("listening-cut-short", Note):
        "After a timeout, the gateway listens for a late answer. Envoy would end that call early, so the \
         outcome would stay unknown.";
    ListeningFillsCluster = ("listening-fills-cluster", Note):
        "If the service hangs, calls that only listen could fill this circuit breaker. New requests would \
         then be rejected for minutes after the service has recovered.";
    IdleTimeoutMissing = ("idle-timeout-missing", Warning):
        "If the service closes an idle connection just as Envoy sends a request on it, the outcome \
         is unknown.";
    PathNotNormalised = ("path-not-normalised", Warning):
        "Rules match by path. If a resource has several spellings, some of them are unguarded.";
    HostsOpen = ("hosts-open", Warning):
        "The service also answers under other names, such as its IP address. Requests with such a \
         `Host` match no rule and pass unguarded.";
    ClusterMissing = ("cluster-missing", Error):
        "The filter calls this cluster, but it does not exist.";
    StateWithoutTls = ("state-without-tls", Warning):
        "Anyone on the network between Envoy and the server can read the token and the stored \
         responses, and answer payments that never ran.";
    StateWithoutHealthChecks = ("state-without-health-checks", Note):
        "Envoy goes on calling a server that is down, so some requests get 503.";
    StateUsesHttp2 = ("state-uses-http2", Warning):
        "The server only speaks HTTP/1.1 with gateways. Unless a proxy translates, requests get 503.";
    StateTimeoutTooShort = ("state-timeout-too-short", Error):
        "Calls to the state time out on this link. Requests get 503, or large responses are not stored.";
    WriteTooSlow = ("write-too-slow", Warning):
        "If this link is between server and store, the store rejects such a write with any timeout.";
    ClusterNotInternal = ("cluster-not-internal", Error):
        "Executions through a cluster need an internal listener, which adds two headers to every \
         response. Without them, every outcome is unknown.";
    InternalListenerMissing = ("internal-listener-missing", Error):
        "Executions go to this internal listener, but it does not exist.";
    InternalListenersOff = ("internal-listeners-off", Error):
        "Without this extension Envoy cannot connect to its own internal listeners.";
    ClientsLookInternal = ("clients-look-internal", Warning):
        "Envoy adds `x-envoy-internal: true` to direct executions. If your service trusts this header, \
         it trusts clients from the internet.";
    HeaderLost = ("header-lost", Note):
        "Your service gets this header with unguarded requests, but not with guarded ones.";
    CorsHidesReplays = ("cors-hides-replays", Warning):
        "The filter exposes its headers to scripts in browsers. This policy replaces them with its \
         own list, so scripts cannot tell a replay from a first response.";
    CorsBlocksKeys = ("cors-blocks-keys", Warning):
        "Browsers only send headers that the policy allows. Requests with keys never arrive.";
    CorsAfter = ("cors-after", Warning):
        "Replays and errors are answered before this filter runs, so scripts in browsers cannot \
         read them.";
    KeysForgotten = ("keys-forgotten", Error):
        "The gateway no longer finds these keys, so a retry of a finished request runs a second time.";
    KeysRefused = ("keys-refused", Error):
        "Retries get an error instead of their response. If a client then uses a new key, its \
         request runs twice.";
    UnguardedNow = ("unguarded-now", Error):
        "Requests without a rule pass unguarded, also retries of finished requests.";
    PreviousRemoved = ("previous-removed", Warning):
        "This is only safe after the retention has passed since a gateway or client last used the \
         earlier value.";
    ChangeNotJudged = ("change-not-judged", Warning):
        "The check cannot tell whether this change keeps the stored keys.";
    KeysKeepOldTerms = ("keys-keep-old-terms", Note):
        "These values are stored with each key.";
    EnforcedNow = ("enforced-now", Note):
        "A retry can still run if its observed request has not finished, or if it reaches a gateway \
         that still observes.";
    NotJudged = ("not-judged", Note):
        "It is not in this document, or this check does not support it. Check it yourself.";
}
