//! Each finding of `latchkey check`: its id, severity, reason and general fix. `latchkey explain`
//! prints them.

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

/// [`RESTART`] for `concat!`, which takes no constants.
#[macro_export]
macro_rules! drain_and_restart {
    () => {
        "drain and restart Envoy (docs/upgrading.md#the-drain)"
    };
}

/// The last step of each remedy that Envoy only applies when it starts.
///
/// Envoy exits without waiting. That cuts off running payments, and loses the last observations.
pub const RESTART: &str = drain_and_restart!();

/// Declares the lints, in the order of the documentation.
macro_rules! lints {
    ($($lint:ident = ($id:literal, $severity:ident): $why:literal $(=> $fix:expr)?;)*) => {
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

            /// What to do about it in general. A finding has the advice for its own place.
            #[must_use]
            pub const fn fix(self) -> &'static str {
                match self { $(Self::$lint => concat!($($fix)?),)* }
            }
        }
    };
}

lints! {
    ClientIsCredential = ("client-is-credential", Warning):
        "Keys belong to a client. A renewed credential, a new request id or another address looks \
         like a new client, so a retry with it runs again."
        => "Name clients by something stable: `client.jwt_claim`, or a header that your \
            authentication filter sets. If only your service can check the credential, [let the \
            rule ask it who calls](identify.md#your-service-checks-logins).";
    ClientsAnonymous = ("clients-anonymous", Warning):
        "All clients without a name share their keys. One that guesses another's key can block it. \
         If neither sends a credential, it gets the other's response."
        => "Set `client.missing` to `reject`, or to `bypass` if these clients need no guard.";
    ClientsAreOne = ("clients-are-one", Warning):
        "Under `client.fixed`, only their credentials tell callers apart. Envoy removes a \
         credential before Latchkey sees it, so callers can get each other's responses."
        => "Use `client.header` or `client.jwt_claim`, with the name that your authentication gives \
            the caller. No change is needed if you have only one caller.";
    ClientNamesShared = ("client-names-shared", Warning):
        "Clients with the same name share their keys, also across rules. One can block the keys of \
         the other."
        => "Give the newer rule a `client.realm`, unless both rules have the same clients. If that \
            rule has stored keys, keep its old `client` in `previous`.";
    RuleShadowed = ("rule-shadowed", Warning):
        "The first rule that matches applies, and an earlier rule matches every request that this \
         one would."
        => "Put the narrower rule first, or remove it.";
    StateFailurePasses = ("state-failure-passes", Note):
        "While the server is unreachable, retries run again, unguarded."
        => "Set `on_state_failure` to `reject`, unless a second attempt is harmless.";
    AskOpenToStrangers = ("ask-open-to-strangers", Warning):
        "Anyone can send a forged event. Each one that makes your service fail causes questions, \
         which delay those about real keys. A flood can also push out a key that waits for its \
         answer."
        => "Use `reexecute` for webhooks. If an earlier filter authenticates the senders, set \
         `open_to_strangers` to `false`.";
    OrderNumbersGuessable = ("order-numbers-guessable", Warning):
        "An order belongs to a client name. If shoppers share that name, one of them can send \
         another's order number first, and the real payment is then rejected."
        => "Let your service make order numbers that nobody can guess, such as random UUIDs. If it \
            checks logins itself, also [put the credential into the \
            fingerprint](identify.md#your-service-checks-logins), so that another caller gets no \
            replay. You can then ignore this finding. Or name each shopper with `client.jwt_claim` \
            or `client.header`.";
    OrderIsSession = ("order-is-session", Warning):
        "A session can outlast its order, and the next purchase then gets the last one's receipt. \
         It can also be renewed, and the same order is then paid again."
        => "Name the order's own number. If the request has none, use \
            [`one_at_a_time`](shops.md#carts-in-sessions).";
    SessionGuessable = ("session-guessable", Note):
        "Whoever sends the same request with the same value at the same time gets its response and \
         its cookies."
        => "You do not need to change anything if the value is random and secret. Otherwise name \
            the session's cookie, or add the credential to `fingerprint.headers`.";
    SessionAttached = ("session-attached", Warning):
        "A second click cancels the browser's first request. In attached mode nobody then sees its \
         end, so the session stays taken for five minutes."
        => "Use [a detached mode](envoy-files.md#how-the-filter-calls-your-service), unless your clients never hang up.";
    SessionCookieChanges = ("session-cookie-changes", Warning):
        "Some frameworks encrypt their session's cookie again for each response. After a reload, \
         the next payment then seems to have another session, and runs next to the first one."
        => "Name a cookie whose value stays, such as the id of a session that is stored on the \
            server. You can ignore this finding if your cookie has the same value on each page.";
    SessionMissingRefused = ("session-missing-refused", Warning):
        "A request without a session goes on to the next rule that matches. That rule refuses it \
         with 400 if it has no key or order."
        => "Narrow the later rule, or let guests pass with a rule between the two that has \
            `key.required: false`.";
    CooldownRefusesHonest = ("cooldown-refuses-honest", Warning):
        "Each response that may have paid starts the cooldown. If a declined card or an earlier \
         step looks like a payment, the customer's next request is refused."
        => "Write `\"cooldown_s\": 0` for each call that does not pay, and list declines in \
            `outcomes.declined`.";
    NotificationSwallowed = ("notification-swallowed", Warning):
        "Some providers send the same notification for each change of a payment. If two overlap, \
         the second gets the first one's response, and never reaches your service."
        => "If the rule is for a webhook, add `\"on_conflict\": {\"reject\": {}}`, so that the \
            provider sends it again.";
    InvisibleText = ("invisible-text", Warning):
        "Texts are compared exactly. With a pasted space or an invisible character, a path or a \
         condition fits nothing, and requests pass unguarded or are misread."
        => "Type the text again.";
    SuccessRunsAgain = ("success-runs-again", Warning):
        "If a response with this status can follow the work, the next attempt does that work \
         again. Many services answer 200 both for a refusal and for an error after the work."
        => "Name the failure by [a condition](rules.md#conditions). Or list only \
            `succeeded`, which leaves other 2xx and 3xx unknown.";
    BareWord = ("bare-word", Note):
        "The word does not say where the value is. If you meant another place, the rule finds no \
         value."
        => "Write [the part](rules.md#parts) with its place. `header:NAME` finds the same \
            values as a bare `NAME`.";
    OrdersNeedStorage = ("orders-need-storage", Note):
        "With `once_per`, the default of `ttl_s` is 30 days instead of 24 hours. So the store \
         holds about 30 times as many responses."
        => "Give the store room for 30 days of orders, or set `ttl_s` in the rule. An order that \
            has expired can be paid again. See [One payment per order](shops.md#one-payment-per-order).";
    HostCompared = ("host-compared", Note):
        "A client that retries at another host gets an error instead of its response."
        => "If the hosts are one service, set `fingerprint.host` to `ignore`. Keep the old \
            fingerprint in `fingerprint.previous`.";
    RpcIdCompared = ("rpc-id-compared", Note):
        "A JSON-RPC client that retries with a new `id` gets an error instead of its response."
        => "Set `fingerprint.body` to `json`, and add `id` to `fingerprint.body_exclude`. A replay \
            then has the `id` of its retry. Upgrade all gateways first, and keep the old \
            fingerprint in `fingerprint.previous`.";
    KeyNamesOneItem = ("key-names-one-item", Warning):
        "A later batch that begins with the same event gets a replay, so its other events never \
         reach your service."
        => "Put `body` first in `key.parts`, so that each batch has its own key. Keep the old \
            `key` in `previous`.";
    ForgeryIsFinal = ("forgery-is-final", Warning):
        "Services answer a wrong signature with this status. A forger who guesses an event's whole \
         body makes Latchkey store that refusal, and the real event then never reaches your \
         service."
        => "Remove the status from `outcomes.final`. Let your service refuse a real event for good \
            with another status, such as 410 or 422.";
    FormLosesCookie = ("form-loses-cookie", Warning):
        "After a double click, the browser keeps only the second response, which is a replay \
         without cookies. If your service has renewed the session, the customer has paid and is \
         signed out."
        => "Set `store.set_cookie` to `true`. Anyone who repeats the very request then gets the \
            cookie, so the key must be random. If the response sets no cookie, set it to \
            `false`.";
    SettingWithoutEffect = ("setting-without-effect", Note):
        "The filter ignores this setting, so the rule does not do what it says."
        => "Remove the setting, or change what the finding names as the reason.";
    KeyOptionalByDefault = ("key-optional-by-default", Warning):
        "The profile or source lets requests without a key pass unguarded, so their retries run \
         again."
        => "Set `key.required` to `true`. If requests without a key may pass, set it to `false`.";
    EndpointCheck = ("endpoint-check", Note):
        "Senders check an endpoint before they deliver events to it. If the check fails, you \
         cannot register the endpoint."
        => "Let the sender's check reach your service. The finding says what your sender needs.";
    FilterNotFound = ("filter-not-found", Error):
        "No listener in this document has a Latchkey filter, so nothing is guarded."
        => "Add the filter with `latchkey envoy-config --into envoy.yaml`, or with `--for` under a \
            control plane. If you have just applied stage 2, wait until it has reached this \
            Envoy.";
    FilterNotLoaded = ("filter-not-loaded", Error):
        "Envoy should have the filter, but does not run it, or runs it with older rules. So \
         requests fail, or pass unguarded."
        => "Envoy's log says why. Usually the image could not be downloaded, or a secret's \
            variable is not set. [Symptoms](kubernetes.md#if-requests-fail) has the remedies under a \
            control plane.";
    StateUnreachable = ("state-unreachable", Error):
        "The filter gets no answer from a server, so guarded requests get 503, or pass unguarded \
         where a rule allows that."
        => "Check that a server is ready, that Envoy can reach it, and that both have the same \
            token. Envoy's log has the reason of each failed call.";
    DrainForbidden = ("drain-forbidden", Warning):
        "Envoy's admin endpoint answers 403 to a call that `latchkey drain` needs. If Envoy \
         stops without a drain, it cuts off running requests, and leaves their keys stuck."
        => "Add the finding's entries to `admin.allow_paths`. Envoy compares the query too, so use \
            `prefix`. These paths can stop Envoy, so let the endpoint listen only on loopback.";
    DrainingUnguarded = ("draining-unguarded", Error):
        "After a change, Envoy serves open connections with the old listener until its drain time \
         ends. If that listener does not run the filter, a retry on such a connection runs again."
        => concat!("Wait for the drain, and check again. It takes 60 s in Envoy Gateway and 45 s \
                    in Istio. Otherwise it takes `--drain-time-s`, which is 600 s by default. To \
                    end it sooner, ",
         drain_and_restart!(), ".");
    RouteWithoutFilter = ("route-without-filter", Error):
        "The control plane has got a route or a listener for a guarded path after you printed the \
         manifests. The filter does not run there, so a retry runs again."
        => "Print both stages again with `--envoy`, and apply them. If the route should be \
            unguarded, narrow the rule's paths or hosts.";
    ConfigurationDiffers = ("configuration-differs", Note):
        "Envoy runs the embedded configuration, and not the file. This check has judged both."
        => "Embed the file in Envoy's configuration. To check what Envoy runs, pass only \
            `--envoy`.";
    RulesOutdated = ("rules-outdated", Warning):
        "Envoy reads its own copy of the rules, so your latest change has no effect yet."
        => "Run the command that the finding prints. See [Apply rules](changes.md#apply-the-rules).";
    FieldInherited = ("field-inherited", Note):
        "If you delete `namespace`, `previous_namespace`, `secrets`, `state` or `limits` from \
         your rules, the value in Envoy's file stays in force."
        => "Copy the field into `rules.json`. To drop it, write the value that the finding prints, \
         such as `\"limits\": {}`, and apply the rules. Stored keys depend on [the \
         namespace](changes.md#keep-the-old-keys) and [the secrets](changes.md#rotate-the-secret-and-the-token).";
    RouteNamesNoRule = ("route-names-no-rule", Error):
        "The filter rejects every request on a route that names an unknown rule."
        => "Set the route's `metadata.filter_metadata.latchkey.rule` to the name of a rule, or to \
            `off`.";
    FilterOffOnRoute = ("filter-off-on-route", Warning):
        "Requests that match a rule pass unguarded on this route, and no response says so."
        => "Enable the filter on the route. If the route should be unguarded, set its \
         `metadata.filter_metadata.latchkey.rule` to `off`.";
    RuleUnreached = ("rule-unreached", Warning):
        "This part of the rule guards nothing. If your requests arrive under another path or host, \
         their retries run again."
        => "Name the path and the host that clients send, before any rewrite. Compare the rule \
            with the list of routes. A rule without a path only guards routes that name it in \
            `metadata.filter_metadata.latchkey.rule`.";
    RuleWidened = ("rule-widened", Warning):
        "A route that names a rule gives it all of its paths, whatever the rule's own paths are. \
         These requests then need a key too, or they get 400."
        => "Name the rule on a separate route for only its paths. If you mean to guard the whole \
            route, add its path to the rule.";
    RouteBypassesRule = ("route-bypasses-rule", Warning):
        "A rule sees the path that the client sent, before any rewrite. Requests on this route \
         pass unguarded, so their retries run again."
        => "Add the route's path or host to the rule, or add the filter to the route's listener. \
            If the route should be unguarded, set its `metadata.filter_metadata.latchkey.rule` to \
            `off`.";
    RouteChanges = ("route-changes", Error):
        "Envoy chooses the route again when Latchkey changes a header, which any client can cause. \
         The request can then take another route than the one for which your filters have \
         authorised it."
        => "Let no filter change what your routes match. Change such a header in the route, with \
            `request_headers_to_add` or `request_headers_to_remove`. If routes should see the \
            change, set the filter's `clear_route_cache`.";
    RouteMayChange = ("route-may-change", Warning):
        "Envoy chooses the route again when Latchkey changes a header. If a filter has changed \
         what routes match, the request can take another route than the one for which it was \
         authorised."
        => "If routes should see the change, set the filter's `clear_route_cache`. You can ignore \
            this finding if the filter never changes what the finding names, or if a later filter \
            always clears the route.";
    UpgradeSkipsFilter = ("upgrade-skips-filter", Error):
        "An upgrade with its own `filters` does not pass `http_filters`. A request with an \
         `Upgrade` header is unguarded, so its retries run again."
        => "Remove `filters` from the item of `upgrade_configs`. Or set `enabled: false` there, \
            and enable the upgrade only in the `upgrade_configs` of unguarded routes.";
    UpstreamFilter = ("upstream-filter", Error):
        "Latchkey does not work as an upstream filter. Its own call to the cluster can enter the \
         filter again, which crashes its VM."
        => "Move the filter to the `http_filters` of the connection manager, before the router.";
    ProxyContinue = ("proxy-100-continue", Warning):
        "The filter holds the headers until it has the body, but a client that sends `Expect: \
         100-continue` holds the body until your service answers. Both wait until the client gives \
         up waiting, which takes curl 1 s. Other requests are not affected."
        => "Remove `proxy_100_continue`. Envoy then answers `100 Continue` itself. In Istio, set \
            the variable `ENABLE_100_CONTINUE_HEADERS=false` on istiod, which applies to the whole \
            mesh. You can ignore this finding if your clients do not send the header.";
    ScriptMayChangePath = ("script-may-change-path", Warning):
        "A script before Latchkey computes a header's name, or has code in another file. If it \
         writes `:path` or `:method`, the rules see another request than the client sent, and \
         requests can pass unguarded."
        => "Spell out the header's name in the script, or begin it with fixed text, as in `\"x-\" \
            .. name`. If the script does change paths, give the rules the paths as they are after \
            the script.";
    StreamHangs = ("stream-hangs", Warning):
        "In attached mode, Latchkey pauses the end of a streamed response until it is stored. \
         Behind a filter that pauses each piece too, such a response never ends for its client."
        => "Move `ext_proc` after Latchkey, set its `response_body_mode` to `NONE` or `BUFFERED`, \
            or use a detached mode.";
    GrpcBefore = ("grpc-before", Error):
        "This filter turns requests into gRPC, which Latchkey cannot replay. Latchkey rejects them \
         with 400, or lets them pass unguarded because their path has changed."
        => "Move the gRPC filter after Latchkey, and execute through an internal listener that has \
            it.";
    TranscoderBefore = ("transcoder-before", Warning):
        "The transcoder replaces the path of a request with that of its gRPC method. If it \
         transcodes a rule's requests, they pass unguarded."
        => "If the transcoder is only for other paths, disable it on the rule's routes. Otherwise \
            move it after Latchkey, and execute through an internal listener that has it.";
    BridgeBefore = ("grpc-bridge-before", Warning):
        "This filter turns calls of gRPC-Web, Connect or Protobuf into gRPC, which Latchkey \
         rejects with 400. If the rule's clients make such calls, none succeeds."
        => "Move the filter after Latchkey. You can ignore this finding if the rule's clients send \
            plain HTTP requests.";
    AllRejected = ("all-requests-rejected", Error):
        "No request of this rule can succeed. Latchkey rejects native gRPC, and requests without a \
         key."
        => "Let requests reach Latchkey with the content type and the key that the client sent.";
    GrpcUnguarded = ("grpc-unguarded", Warning):
        "Clients can also call a transcoded method with gRPC. No rule has that path, so retries of \
         such calls run again."
        => "Add the gRPC paths of the guarded methods to the rule, such as `/pay.Pay/Charge`. \
            Latchkey then rejects gRPC calls of these methods.";
    JsonUnguarded = ("json-unguarded", Warning):
        "Latchkey sees a request before the transcoder gives it the path of a gRPC method. The \
         rules have only such paths, so retries of JSON requests run again."
        => "Add the paths that JSON clients call to the rule, such as `/v1/payments`.";
    GrpcExhausted = ("grpc-exhausted-retried", Note):
        "A gRPC service fails with RESOURCE_EXHAUSTED after its work if the response is too large. \
         The transcoder turns that into 429, and the rule lets a retry run after every 429."
        => "Remove 429 from the rule's `outcomes.retryable`. Other 429s stay safe to retry.";
    StopIterationNotAllowed = ("stop-iteration-not-allowed", Error):
        "The filter holds the headers until its claim is answered. Without this setting it never \
         sees a body, and guarded requests with a body hang."
        => "Set `allow_on_headers_stop_iteration: true` in the plugin's `config`.";
    FailurePolicyOpen = ("failure-policy-open", Error):
        "If the filter fails, every request passes unguarded."
        => "Set `failure_policy: FAIL_RELOAD` in the plugin's `config`, and remove `fail_open`.";
    FailurePolicyNotReload = ("failure-policy-not-reload", Warning):
        "If the filter fails, its worker rejects every request until Envoy restarts."
        => "Set `failure_policy: FAIL_RELOAD` in the plugin's `config`.";
    EnvironmentNotPassed = ("environment-not-passed", Error):
        "The filter reads its secrets and its token from the VM's environment. It does not start \
         without them."
        => "List the variables in `vm_config.environment_variables.host_env_keys`, and set them in \
         Envoy's environment.";
    DirectSkipsFilters = ("direct-skips-filters", Error):
        "A direct attempt goes from the filter straight to the cluster. Filters after it do not \
         see guarded requests."
        => "Put the other filter before Latchkey. If it cannot go there, execute through an \
            internal listener that has it, or use attached mode.";
    DirectSkipsRoute = ("direct-skips-route", Error):
        "A direct attempt goes from the filter straight to the cluster. It ignores all other \
         settings of the route. A path such as `/help/../payments` is guarded too, so a client \
         could also evade the changes of request headers on the route of `/help`."
        => "Execute through [an internal listener](envoy-files.md#through-an-internal-listener) \
            that has your routes.";
    LoginSkipsRoute = ("login-skips-route", Error):
        "The call that asks who a client is goes straight to the cluster, with the client's own \
         headers. If only the route keeps a caller from choosing a name, that caller can get \
         another's responses."
        => "Change such headers in a `header_mutation` filter before Latchkey, and not on the \
            route. If the route rewrites the host, set `client.host`.";
    DirectWithoutAddress = ("direct-without-address", Error):
        "The cluster takes its address from the client's connection. A direct attempt has none, so \
         every guarded request fails with 503."
        => "Give the cluster an address, or execute through an internal listener. In Istio, \
         `latchkey envoy-config --for istio-sidecar --envoy` prints one.";
    ClusterUpdateCuts = ("cluster-update-cuts", Warning):
        "Envoy ends the filter's direct calls when CDS replaces their cluster, for example for a \
         new backend or a traffic policy. Your service may then have done the work, but the \
         outcome is unknown and the key is stuck."
        => "Execute through an internal listener, whose requests survive that. Under Envoy Gateway \
            and Istio, follow [Change the mode](kubernetes.md#change-the-mode).";
    ClusterFromCds = ("cluster-from-cds", Note):
        "Envoy ends the filter's calls when CDS replaces one of Latchkey's own clusters. For the \
         internal listener's cluster, each running request then leaves a stuck key."
        => "Keep these clusters [in the bootstrap](envoy-files.md#your-own-control-plane).";
    ClusterSkipsFilters = ("cluster-skips-filters", Error):
        "A detached attempt goes through the internal listener. It skips filters that only the \
         outer listener has."
        => "Put the other filter before Latchkey. If it cannot go there, add it to the internal \
            listener, or use attached mode.";
    CannotBeAdded = ("cannot-be-added", Error):
        "`latchkey envoy-config --into` cannot tell that Latchkey would guard the right requests \
         of the right clients in this file, so it changes nothing."
        => "Follow the finding's advice, and run the command again.";
    ExecutionDiffers = ("execution-differs", Error):
        "A detached attempt is a call of the filter, and not the client's own request. This \
         setting would not apply to it, so your service would get another request than before."
        => "Take the setting off the guarded routes, or use attached mode.";
    InnerRouteDiffers = ("inner-route-differs", Error):
        "Guarded requests take the routes of the internal listener. They miss what only the \
         client's route does, such as a rewrite."
        => "Run `latchkey envoy-config --into` again, or copy the setting to your own internal \
            listener.";
    InnerRoutesUnused = ("inner-routes-unused", Error):
        "The internal listener uses the routes of a listener that no longer exists. This Envoy has \
         an old copy of them, and a new pod gets none, so its guarded requests fail."
        => "Print and apply both stages again.";
    InnerRouteDoesMore = ("inner-route-does-more", Warning):
        "Guarded requests reach your service in another form than unguarded or observed ones."
        => "Give both routes the same clusters, rewrites and headers.";
    RoutesCopied = ("routes-copied", Warning):
        "The internal listener has a copy of your routes, which does not follow your edits. A route \
         that you delete or narrow still takes guarded requests, and this check cannot see that."
        => concat!("Run `latchkey envoy-config --into envoy.yaml --write`, which shares the routes. \
         In a setup by hand, share them through a YAML alias. Then ", drain_and_restart!(), ".");
    FileOutdated = ("file-outdated", Note):
        "The file is safe as it is. But `--into` would now improve it, because you have changed \
         the file or upgraded Latchkey."
        => concat!("Run `latchkey envoy-config --into envoy.yaml --config rules.json --write`. \
         Then ", drain_and_restart!(), ".");
    InnerNeedsFirstListener = ("inner-needs-first-listener", Error):
        "The internal listener has neither the client's connection nor the metadata of its \
         request. Envoy skips an empty value, so a header that a client has forged reaches your \
         service."
        => "Set the header in a filter before Latchkey, or attach the rule.";
    ResponseChangedTwice = ("response-changed-twice", Warning):
        "Latchkey's responses and replays pass all filters and the route of the first listener. A \
         change that the stored response already has is applied again."
        => "Make the change in one filter, before Latchkey.";
    ListenerNotNeeded = ("listener-not-needed", Note):
        "Envoy spends about a third more CPU time on an attempt through an internal listener."
        => "Replace `execute.cluster` with `execute.direct`, and remove the internal listener.";
    AuthenticationAfter = ("authentication-after", Error):
        "Replays are answered before this filter runs. Clients without access could get stored \
         responses."
        => "Move the authentication filter before Latchkey.";
    AuthenticationMissing = ("authentication-missing", Warning):
        "Every caller reaches your service, and can get the stored response of another by its key."
        => "Add an authentication filter before Latchkey, or require client certificates. You can \
            ignore this finding if only trusted callers can connect. If your service checks logins \
            itself, [let the rule ask it who calls](identify.md#your-service-checks-logins).";
    ClientForgeable = ("client-forgeable", Error):
        "Keys belong to a client. A client that can choose its name can get another's responses."
        => "Run `latchkey envoy-config --into` again, so that Envoy removes a caller's own header. \
            A filter before Latchkey must then set it, for example jwt_authn with \
            `claim_to_headers`. Or use `client.jwt_claim`. If a proxy in front of Envoy overwrites \
            the header, name that proxy with `--client-header-set-by`. Replace any API key that \
            comes from this manual.";
    ClientsCollide = ("clients-collide", Error):
        "Different clients can have the same name, such as the users of two issuers of tokens, or \
         all users behind one gateway. One of them then gets the responses of the other."
        => "Give the newer source a `client.realm`. If that one has stored keys, keep its old \
            `client` in `previous`. If a name always means the same client, give each filter chain \
            the same `metadata.filter_metadata.latchkey.clients`, such as `shared`. In Istio, see \
            [Who your clients are](istio.md#who-your-clients-are).";
    ClientsMayCollide = ("clients-may-collide", Note):
        "Two clients with the same name may get each other's responses, or 503. A new realm or \
         namespace does not separate them while the rule also has its previous one. And if two \
         lists of API keys differ for one name, that name may be two clients. The same holds \
         for two scripts that give clients their names."
        => "Remove `previous` or `previous_namespace` once [the old keys have \
            expired](changes.md). In lists of API keys, give each client a name of its own. A new \
            name hides the client's stored keys, so wait until it retries nothing.";
    ClientMayBeGateway = ("client-may-be-gateway", Warning):
        "In a sidecar, the certificate names the workload that calls. If that is a gateway, all \
         its users are one client, and can get each other's responses."
        => "Name clients by `jwt_claim`. Or add an AuthorizationPolicy that allows only the \
            `principals` of your calling services.";
    ApiKeyPublic = ("api-key-public", Warning):
        "Latchkey's manual prints this key. Any program on this machine, and any client of a proxy \
         there, can use it."
        => "Use your own keys. `latchkey envoy-config` takes them from `LATCHKEY_API_KEYS`.";
    ClientUnproven = ("client-unproven", Note):
        "Keys belong to a client. This check cannot see whether the proxy that you have named \
         overwrites this header."
        => "Make sure that your proxy overwrites the header on every guarded request, also if the \
            client sends it. Nobody may reach Envoy without passing that proxy.";
    RoutingHeaderIgnored = ("routing-header-ignored", Warning):
        "A header chooses the service, and is no part of the fingerprint. If a client sends two \
         services the same key and body, the second request never runs, and gets the first one's \
         response."
        => "Add the header to the rule's `fingerprint.headers`, and [keep the old \
            fingerprint](changes.md) if the rule has stored keys. Ignore this finding if the \
            services share their data, as with a canary: a retry must then get its replay from \
            either.";
    JwtPayloadMissing = ("jwt-payload-missing", Error):
        "The filter reads the claim from the payload that jwt_authn stores as metadata. Without \
         it, no client has a name."
        => "Add `payload_in_metadata: jwt_payload` to each provider of jwt_authn. If a provider \
            already uses another name, set `client.jwt_payload` to that name.";
    ClientCertificateOptional = ("client-certificate-optional", Error):
        "The filter reads the client's name from its certificate. Envoy must require and verify \
         one."
        => "Set `require_client_certificate: true` and a `trusted_ca` in the listener's TLS \
            context, and do not use `ACCEPT_UNTRUSTED`.";
    BufferTooSmall = ("buffer-too-small", Warning):
        "Envoy holds a body until the claim is answered. If the body exceeds this buffer, Envoy \
         rejects the request with a plain-text 413 before the rule's own limit applies."
        => "Raise the limit that the finding names above `request_body_max_bytes`. HTTP/1.1 uses \
            the listener's `per_connection_buffer_limit_bytes`, while HTTP/2 and HTTP/3 use \
            `initial_stream_window_size`. A route's `request_body_buffer_limit` raises all \
            three.";
    UploadStalls = ("upload-stalls", Warning):
        "`match.when` looks for its fields in the first MiB of an upload. Envoy stops reading when \
         this buffer is full, so an upload without these fields waits for 5 s before it passes."
        => "Raise the limit that the finding names, or lower `request_body_max_bytes` below it.";
    RewrittenHostUnseen = ("rewritten-host-unseen", Warning):
        "Envoy does not show a rewritten host to an attached rule. So a redirect to that host fits \
         no path in `header:location`, and its order is unknown."
        => "Add the whole URL to the condition, or execute the rule through an internal listener.";
    BufferTooSmallToStore = ("buffer-too-small-to-store", Error):
        "Envoy holds the response of an attached attempt until it is stored. If it exceeds this \
         buffer, the client gets a 500 although the service ran the request."
        => "Raise the limit that the finding names above `store.response_body_max_bytes`.";
    FrameLimitTooLow = ("frame-limit-too-low", Note):
        "The filter hands each response and replay to Envoy whole. If a slow HTTP/2 client gets \
         many large ones at once, Envoy takes their frames for a flood and closes the connection. \
         The requests have run, and a response that was too large to store is lost."
        => "Set the connection manager's `http2_protocol_options.max_outbound_frames` to 70000, \
            which is 1 GiB of responses. `envoy-config` does that, unless you have set a value.";
    RepliesRewritten = ("replies-rewritten", Error):
        "Envoy treats the filter's responses and replays as local replies. This setting would \
         replace their status or body."
        => "Remove `body_format` from `local_reply_config`, and give each mapper a \
         `response_flag_filter`. Latchkey's responses have no response flags.";
    MarkersMissing = ("markers-missing", Error):
        "Two headers tell the filter whether a response comes from the service or from Envoy, and \
         whether the request reached the service. Without them, every outcome is unknown."
        => "Add the header_mutation filter of `deploy/execute-listener.yaml` to the internal \
            listener.";
    ResponseHeadersLimited = ("response-headers-limited", Error):
        "The internal listener adds headers to the service's response. If the response then \
         exceeds the cluster's limit, Envoy drops it, and the outcome is unknown although the \
         service has run the request."
        => "Give the cluster of the internal listener a higher `max_headers_count` and \
         `max_response_headers_kb` than your service's cluster.";
    RouteRetries = ("route-retries", Error):
        "Envoy could run a request several times under one claim, and the filter would see only \
         one response."
        => "Add the header_mutation filter of `deploy/execute-listener.yaml` to the internal \
            listener. It sets `x-envoy-max-retries: 0`, which no route may change.";
    RouteRetriesUnsent = ("route-retries-unsent", Note):
        "Envoy retries only what did not reach the service. Nothing runs twice, unless \
         HAProxy refuses an HTTP/2 stream that it has passed on."
        => "You do not need to change anything.";
    RefusedStreamUnknown = ("refused-stream-unknown", Warning):
        "A host that restarts gracefully refuses some HTTP/2 streams before it reads them. HAProxy \
         also refuses a stream after it has passed the request on. Only an internal listener can \
         tell the two apart. Without one, each refused stream leaves a stuck key."
        => "Execute through [an internal listener](envoy-files.md#through-an-internal-listener). \
            Under Envoy Gateway or Istio, print and apply both stages again. If the rule has to \
            stay attached or direct, let the cluster use HTTP/1.1.";
    InnerFilterRunsAgain = ("inner-filter-runs-again", Warning):
        "After a failed connection, Latchkey calls again, and each call passes the internal \
         listener's filters. It cannot see whether such a filter has already had an effect."
        => "If the filter has side effects, let it add `Idempotency-Outcome: ambiguous` to a 503, \
            which holds the key. Otherwise put it before the Latchkey filter, where it runs once \
            for each request.";
    UnkeyedRetries = ("unkeyed-retries", Note):
        "The rule has `\"unkeyed_retries\": \"keep\"`, and Envoy can repeat a request that the \
         service has got. A request without a key can then run twice."
        => "Retry only on `connect-failure,refused-stream,reset-before-request`, or set \
            `\"unkeyed_retries\": \"strip\"`. `refused-stream` is [not safe towards \
            HAProxy](guarantees.md#haproxy-and-http2).";
    RouteHedges = ("route-hedges", Error):
        "Envoy could run a request several times at once under one claim."
        => "Add the header_mutation filter of `deploy/execute-listener.yaml` to the internal \
            listener. It sets `x-envoy-max-retries: 0`, which no route may change.";
    RouteMirrors = ("route-mirrors", Error):
        "Every attempt is copied to another cluster, without a claim."
        => "Give guarded requests a route, or a cluster, without `request_mirror_policies`.";
    RouteRedirects = ("route-redirects", Error):
        "Envoy would follow the service's redirect with another request under the same claim."
        => "Give guarded requests a route without `internal_redirect_policy`.";
    ObservedRetries = ("observed-retries", Warning):
        "An observing rule leaves Envoy's retries on. Envoy can send a request to your service \
         twice, although the client sent it once."
        => "Limit `retry_on` to `connect-failure,refused-stream,reset-before-request`, and do not \
            hedge. Or switch the rule to enforce, which turns off Envoy's retries for guarded \
            requests. `refused-stream` is [not safe towards \
            HAProxy](guarantees.md#haproxy-and-http2).";
    OuterTimeoutMissing = ("outer-timeout-missing", Warning):
        "Route timeouts do not cover a client that waits for its claim or its response. If the \
         filter fails meanwhile, nothing ends the request."
        => "Set `stream_idle_timeout` on the connection manager. The finding suggests a value.";
    OuterTimeoutTooShort = ("outer-timeout-too-short", Warning):
        "Envoy would end a client's request, without a response, while the filter still works on \
         it."
        => "Raise Envoy's timeout above `execute.timeout_ms` and `on_conflict.wait.timeout_ms`. \
            With `on_ambiguous: ask`, raise it above their sum, because a retry can first wait and \
            then run.";
    InnerTimeoutTooShort = ("inner-timeout-too-short", Error):
        "Envoy would end an attempt too early, and its outcome would be unknown."
        => "Set this timeout of the internal listener to `0s`. The rule's `execute.timeout_ms` \
            ends the attempt.";
    RouteTimeoutTooShort = ("route-timeout-too-short", Error):
        "Envoy would end an attempt too early, and its outcome would be unknown. The default \
         timeout of a route is 15 s."
        => "Set this timeout of the internal route to `0s`. The rule's `execute.timeout_ms` ends \
            the attempt.";
    RuleTimeoutBelowRoute = ("rule-timeout-below-route", Warning):
        "The rule's timeout replaces that of the route. A request that takes longer gets an error, \
         although its route would have waited."
        => "Raise the rule's `execute.timeout_ms`. Or remove that field, and run `latchkey \
            envoy-config --into` again, which takes the route's `timeout`.";
    RuleTimeoutMissing = ("rule-timeout-missing", Note):
        "A rule always has a timeout, by default 30 s. A slower request gets 504, although its \
         route would have waited."
        => "Set the rule's `execute.timeout_ms` above the time of your slowest request.";
    AttachedTimeoutDefault = ("attached-timeout-default", Warning):
        "An attached attempt ends with its route's timeout, which is 15 s by default. A slower \
         request has an unknown outcome."
        => "Set the route's `timeout` above the time of your slowest request.";
    AttachedTimeoutMissing = ("attached-timeout-missing", Warning):
        "Latchkey turns `per_try_timeout` off for an attached attempt, because Envoy could \
         otherwise hedge it. This route has no other deadline, so a frozen service keeps its \
         clients waiting."
        => "Set the route's `timeout` above the time of your slowest request.";
    ListeningCutShort = ("listening-cut-short", Note):
        "After a timeout, the gateway listens for a late response. Envoy would end that call early, \
         so the outcome would stay unknown."
        => "Set this timeout to `0s`, or lower `execute.listen_ms`.";
    ListeningFillsCluster = ("listening-fills-cluster", Warning):
        "If the service hangs, calls that only listen could fill this circuit breaker. New \
         requests would then fail for minutes after the service has recovered."
        => "Lower `limits.listening_max` to half of the calls that the circuit breaker allows, \
            or raise the circuit breaker.";
    IdleTimeoutMissing = ("idle-timeout-missing", Warning):
        "If the service closes an idle connection just as Envoy sends a request on it, the outcome \
         is unknown."
        => "Set the cluster's `idle_timeout` below your service's keep-alive timeout. Gunicorn \
            closes idle connections after 2 s, Node.js after 5 s, and nginx after 75 s.";
    PathNotNormalised = ("path-not-normalised", Warning):
        "A route here chooses a rule or turns Latchkey off. Another spelling of a guarded path, \
         such as `/open/../payments`, can take that route."
        => "Set `normalize_path`, `merge_slashes` and `path_with_escaped_slashes_action` on the \
         connection manager. They apply to all requests of the listener.";
    HostsOpen = ("hosts-open", Warning):
        "The service also answers under other names, such as its IP address. Requests with such a \
         `Host` match no rule and pass unguarded."
        => "Remove `match.hosts` from the rule, or limit the virtual host's `domains` to the \
            rule's hosts.";
    ClusterMissing = ("cluster-missing", Error):
        "The filter calls this cluster, but it does not exist."
        => "Correct the name, or add the cluster with `latchkey envoy-config --into envoy.yaml`. In a \
            setup by hand, copy it from `deploy/envoy.yaml` or `deploy/execute-listener.yaml`.";
    StateWithoutTls = ("state-without-tls", Warning):
        "Anyone on the network between Envoy and the server can read the token and your clients' \
         keys, and can let a retry run again."
        => "Add the `transport_socket` that `latchkey envoy-config --state-tls` prints. You can \
            ignore this finding if a mesh encrypts the connection.";
    StateTokenMissing = ("state-token-missing", Warning):
        "The filter sends no token. If the server requires one, every guarded request gets 503."
        => "Set `state.token_env` to `LATCHKEY_TOKEN`, and list that variable in `host_env_keys`. \
            With `state.token_optional`, the filter also starts without the variable.";
    StateWithoutToken = ("state-without-token", Note):
        "A server on the same machine needs no token. But if it has one, as the server of \
         `latchkey up` does, every guarded request gets 503."
        => "If the server has `LATCHKEY_TOKEN`, set `state.token_env` to that name, and list the \
         variable in `host_env_keys`.";
    StateWithoutHealthChecks = ("state-without-health-checks", Note):
        "Envoy goes on calling a server that is down, so some requests get 503."
        => "Add the `health_checks` and `common_lb_config` that `latchkey envoy-config` prints.";
    StateUsesHttp2 = ("state-uses-http2", Warning):
        "The server only speaks HTTP/1.1 with gateways. Unless a proxy translates, requests get \
         503."
        => "Remove `http2_protocol_options` from the server's cluster, also if you use \
            `state.stream`.";
    StateTimeoutTooShort = ("state-timeout-too-short", Error):
        "Calls to the server time out on this link. Requests get 503, or large responses are not \
         stored."
        => "Raise `state.timeout_ms`. The finding suggests a value.";
    WriteTooSlow = ("write-too-slow", Warning):
        "If this link is between server and store, the store rejects such a write with any timeout."
        => "Lower `store.response_body_max_bytes`, or put the server near its store.";
    ClusterNotInternal = ("cluster-not-internal", Error):
        "Attempts through a cluster need an internal listener, which adds two headers to every \
         response. Without them, every outcome is unknown."
        => "To call your service's cluster, use `execute.direct`. `execute.cluster` must name a \
            cluster whose endpoint is an `envoy_internal_address`.";
    InternalListenerMissing = ("internal-listener-missing", Error):
        "Attempts go to this internal listener, but it does not exist."
        => "Correct `server_listener_name` in the cluster, or add the listener with `latchkey \
         envoy-config --into envoy.yaml`. In a setup by hand, start from \
         `deploy/execute-listener.yaml`.";
    InternalListenersOff = ("internal-listeners-off", Error):
        "Without this extension Envoy cannot connect to its own internal listeners."
        => "Add `envoy.bootstrap.internal_listener` to `bootstrap_extensions`.";
    ClientsLookInternal = ("clients-look-internal", Warning):
        "Envoy adds `x-envoy-internal: true` to direct attempts, and to the call that asks who a \
         client is. If your service trusts this header, it trusts clients from the internet."
        => "Remove the header in the `http_filters` of each cluster that the finding names, as \
            `deploy/envoy.yaml` does.";
    HeaderLost = ("header-lost", Note):
        "Your service gets this header with unguarded requests, but not with guarded ones."
        => "For `traceparent`, put the filter of `deploy/trace.yaml` before Latchkey. For \
         `x-forwarded-client-cert`, set `forward_client_cert_details: ALWAYS_FORWARD_ONLY` on the \
         internal listener.";
    HeaderCaseLost = ("header-case-lost", Note):
        "The cluster keeps the case of response header names, such as `X-ReceiptID`, but Envoy \
         shows filters only lower case. So a replay has `x-receiptid`, and in a detached mode the \
         first response has too."
        => "Let your clients ignore the case of header names, as HTTP demands. Otherwise they miss \
            these headers.";
    CorsHidesReplays = ("cors-hides-replays", Warning):
        "The filter exposes its headers to scripts in browsers. This policy replaces them with its \
         own list, so scripts cannot recognise a replay, or tell whether to retry."
        => "Add `idempotent-replayed`, `retry-after` and `x-should-retry` to `expose_headers`. To \
            expose all of Latchkey's headers, also add `idempotency-status`, `ratelimit` and \
            `ratelimit-policy`.";
    CorsBlocksKeys = ("cors-blocks-keys", Warning):
        "Browsers only send headers that the policy allows. Requests with keys never arrive."
        => "Add the key's header to `allow_headers`.";
    CorsAfter = ("cors-after", Warning):
        "Replays and errors are answered before this filter runs, so scripts in browsers cannot \
         read them."
        => "Move the CORS filter before Latchkey.";
    KeysForgotten = ("keys-forgotten", Error):
        "The gateway no longer finds these keys, so a retry of a finished request runs a second \
         time."
        => "Keep the old values in `previous` or `previous_namespace`. The finding prints the \
            entry. See [Change a rule](changes.md).";
    KeysRefused = ("keys-refused", Error):
        "Retries get an error instead of their response. If a client then uses a new key, its \
         request runs twice."
        => "Keep the old fingerprint or secret until its keys have expired. The finding prints the \
         entry. See [Change a rule](changes.md).";
    UnguardedNow = ("unguarded-now", Error):
        "Requests without a rule pass unguarded, also retries of finished requests."
        => "Keep a rule for these requests. If you want to stop guarding them, follow [Remove \
         Latchkey](upgrading.md#remove-latchkey).";
    OrdersReopened = ("orders-reopened", Error):
        "The gateway no longer finds these orders, so a new key pays a paid order again."
        => "Keep the old values in `previous` or `previous_namespace`. The finding prints the \
            entry. See [Changes to orders](changes.md#changes-to-orders).";
    OrdersUnguarded = ("orders-unguarded", Warning):
        "Stored keys do not run again. But without `once_per`, a new key pays an order that is \
         already paid or still running."
        => "Keep `once_per`, unless your service itself rejects a second payment of an order.";
    OrdersNotCovered = ("orders-not-covered", Note):
        "Latchkey only knows the orders that begin after every gateway has `once_per`. A new key \
         can pay an earlier order again."
        => "Change all gateways soon after each other. Keep your service's own check for earlier \
            orders.";
    SessionsOverlap = ("sessions-overlap", Warning):
        "Requests only wait for each other under `one_at_a_time`, with the same namespace, client \
         and value."
        => "Keep `one_at_a_time`, unless the new rule has `once_per`. Change all gateways quickly, \
            at a quiet time.";
    ProtectionDropped = ("protection-dropped", Note):
        "The new rules protect less than the old rules."
        => "Add the finding's line to `rules.json`, unless you want this change.";
    PreviousRemoved = ("previous-removed", Warning):
        "This is only safe after the retention has passed since a gateway or client last used the \
         earlier value."
        => "Keep the entry until `ttl_s` has passed, or `held_ttl_s` if you still have stuck keys \
            from that time.";
    PathsRespelled = ("paths-respelled", Note):
        "The change turns `normalize_path` or `merge_slashes` on or off. A client that sends \
         `/v1//payments` then reaches other routes, or has another fingerprint."
        => "Search your access log for such paths. If clients send them, keep the old settings.";
    ClientSourceChanged = ("client-source-changed", Note):
        "After a change of `client`, one client's new name may be another's old name. It then finds \
         that client's keys and orders."
        => "Give the new `client` an unused `realm`, unless a name means the same client before and \
            after. See [Change a rule](changes.md#keep-the-old-keys).";
    RealmAdded = ("realm-added", Note):
        "Keys are stored under the realm, a colon and the client's name. If an old name looks the \
         same, the store cannot tell the two clients apart."
        => "Choose a realm with which no old name begins. If callers choose their own names, end it \
            with some random letters.";
    ClientFilterChanged = ("client-filter-changed", Note):
        "Keys are stored under the client's name. If a changed filter gives a caller another name, \
         that caller's retries run again. The check does not judge what the change does."
        => "If each caller keeps its name, you do not need to change anything. Otherwise leave the \
            header as it is, and [write the new names into a second \
            one](changes.md#change-what-sets-a-header).";
    ChangeNotJudged = ("change-not-judged", Warning):
        "The check cannot tell whether this change keeps the stored keys."
        => "Pass Envoy's whole configuration on both sides, or check the change yourself with \
            [Change a rule](changes.md).";
    KeysKeepOldTerms = ("keys-keep-old-terms", Note):
        "These values are stored with each key."
        => "You do not need to change anything. New keys get the new values.";
    EnforcedNow = ("enforced-now", Note):
        "A retry can still run if its observed request has not finished, or if it reaches a \
         gateway that still observes."
        => "Switch with [`latchkey apply`](observe.md#switch-to-enforce), which waits for both. \
            Otherwise switch all gateways soon after each other.";
    ValueUnreadable = ("value-unreadable", Warning):
        "The check needs this value, and cannot read it. It can miss a mistake, such as a timeout \
         that ends a request too early."
        => "If the file is a template, check what it renders, or the running Envoy. Otherwise \
            correct the value.";
    NotJudged = ("not-judged", Note):
        "This part is not in the document, or the check does not support it. Check it yourself."
        => "Check the running Envoy, which has the whole configuration: `latchkey check --envoy \
         http://127.0.0.1:9901`. No check can see what a script or another service does.";
}
