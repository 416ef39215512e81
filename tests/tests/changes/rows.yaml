# Each group is a line of the table in docs/changes.md. rows.rs explains the fields, and version.rs has the usual rule.

- change: A rule's `name`, or which rule matches, with the same `client`, `key` and `fingerprint`
  keys: kept
  rows:
    rule renamed: { new: { name: cards } }
    rule split: { new: { rules: [{ name: post, match: { methods: [POST] } }, { match: { methods: [PATCH] } }] } }
    prefix to regex: { new: { match: { path_prefix: null, path_regex: "/payments.*" } } }
    specific rule first: { new: { rules: [&cards { name: cards, match: &on_cards { path_prefix: /payments/cards } }, {}] } }
    rules swapped: { old: { rules: [{}, *cards] }, new: { rules: [*cards, {}] } }
    path moved: { old: { rules: [*cards, {}] } }

- change: "`execute`, `lease_ms`, `on_conflict`, `outcomes`, `retry.budget`, `store`, or `profile` to `stripe`"
  keys: kept
  rows:
    execute to direct: { new: &direct { execute: { cluster: null, direct: true } } }
    execute from direct: { old: *direct }
    execute to attached: { new: &attached { execute: { cluster: null, timeout_ms: null, mode: attached } }, check: [protection-dropped] }
    execute from attached: { old: *attached }
    execute.timeout_ms: { new: { execute: { timeout_ms: 300000 } }, check: [protection-dropped] }
    lease_ms: { new: { lease_ms: 300000 } }
    on_conflict: { new: { on_conflict: { reject: null, wait: { timeout_ms: 1 } } } }
    outcomes to final: { new: { outcomes: { final: [429, 500] } } }
    outcomes to retryable: { new: { outcomes: { retryable: [500] } } }
    retry.budget: { new: { retry: { budget: { min_per_s: 1000 } } } }
    store.no_store: { new: { store: { no_store: tombstone } }, newer: replay-unavailable }
    store.response_body_max_bytes: { new: { store: { response_body_max_bytes: 4 } }, newer: replay-unavailable }
    profile to stripe: { new: { profile: stripe }, check: [protection-dropped] }

- change: "`ttl_s`, `held_ttl_s`, `retry.attempts_max`, `on_ambiguous`, `key.upstream`"
  keys: kept
  check: [keys-keep-old-terms]
  advice: "Stored keys keep their expiry and upstream key. The lower `attempts_max` and the stricter `on_ambiguous` count: `hold` wins over `ask`, and `ask` over `reexecute`. Give the servers their [address](asking.md) before a rule asks."
  rows:
    ttl_s up: { new: { ttl_s: 172800 } }
    ttl_s down: { new: { ttl_s: 3600 }, check: [keys-keep-old-terms, protection-dropped] }
    held_ttl_s up: { new: { held_ttl_s: 5184000 } }
    held_ttl_s down: { new: { held_ttl_s: 86400 }, check: [keys-keep-old-terms, protection-dropped] }
    key.upstream to client: { both: &reexecute { on_ambiguous: reexecute }, new: { key: { upstream: client } }, except: { held: next attempt } }
    key.upstream to derived: { both: *reexecute, old: { key: { upstream: client } }, except: { held: next attempt } }
    attempts_max up: { both: *reexecute, old: { retry: { attempts_max: 1 } }, except: { held: attempts-exhausted } }
    attempts_max down: { both: *reexecute, new: { retry: { attempts_max: 1 } }, except: { held: attempts-exhausted } }
    on_ambiguous to reexecute: { new: *reexecute, check: [keys-keep-old-terms, protection-dropped] }
    on_ambiguous to hold: { old: *reexecute }

- change: Secrets or `fingerprint`, [in steps](changes.md#change-a-fingerprint). `key.header`, with the old one in `key.also`.
  keys: kept
  rows:
    secret added: { new: &added { file: { secrets: [&one { id: "1", env: LATCHKEY_SECRET }, &two { id: "2", env: SECRET_2 }] } } }
    secrets swapped: { old: *added, new: &swapped { file: { secrets: [*two, *one] } } }
    fingerprint.previous added: { new: { fingerprint: { previous: [{ body: json }] } } }
    fingerprint.body in steps: { old: { fingerprint: { previous: [{ body: json }] } }, new: { fingerprint: { body: json, previous: [{}] } } }
    fingerprint.headers in steps: { old: { fingerprint: { previous: [{ headers: [x-other] }] } }, new: { fingerprint: { headers: [x-other], previous: [{}] } } }
    fingerprint.query_exclude in steps:
      both: &query { request: { path: "/payments/cards?time=1" } }
      old: { fingerprint: { previous: [{ query_exclude: [time] }] } }
      new: { fingerprint: { query_exclude: [time], previous: [{}] } }
    fingerprint.host and body_exclude in steps:
      old: { fingerprint: { previous: [{ host: ignore, body: json, body_exclude: [currency] }] } }
      new: { fingerprint: { host: ignore, body: json, body_exclude: [currency], previous: [{}] } }
    key.header with also: { new: { key: { header: x-key, also: [idempotency-key] } } }

- change: A new secret or fingerprint comes first, before all gateways know it
  keys: kept
  advice: Retries of newer requests get 503 at gateways with the old file.
  rows:
    secrets swapped early: { new: *swapped, check: [keys-refused], newer: rule-changed }
    fingerprint swapped early: { new: { fingerprint: { body: json, previous: [{}] } }, newer: rule-changed }

- change: The host's case or port. API keys, if the client's name stays. Envoy restarts.
  keys: kept
  advice: A restart cuts off running requests, so [drain](upgrading.md#the-drain) first.
  rows:
    host in capitals: { new: { request: { headers: { host: PAYMENTS.example } } } }
    host with port: { new: { request: { headers: { host: "payments.example:8443" } } } }
    new API key: { new: { request: { new_api_key: true } } }
    restart: { new: { envoy: { restart: true } } }

- change: Back to the file that stored the keys
  keys: kept
  advice: For newer keys, see [Go back](changes.md#go-back).
  rows:
    back from no rule: { via: &no_rule { name: orders, match: { path_prefix: /orders } } }
    back from observe: { via: &observe { file: { mode: observe } } }
    back from another scope: { via: &endpoint { key: { scope: endpoint } } }
    back from another secret: { via: &second { file: { secrets: [*two] } } }

- change: "`client`, `key` or `fingerprint`, but your requests give the same values as before"
  keys: kept
  check: [keys-forgotten]
  fix: true
  advice: The check does not know your requests.
  rows:
    same client in another header: { new: { client: { header: x-same } } }
    same client in a claim: { both: { envoy: { jwt: true } }, new: { client: { header: null, jwt_claim: sub, jwt_payload: verified } } }
    same client fixed: { new: { client: { header: null, fixed: acme } }, newer: rule-changed }
    same key in the body: { new: { key: { body: id } } }
    opaque with bare keys: { new: { key: { syntax: opaque } } }
    strict with quoted keys: { both: &quoted { request: { headers: { idempotency-key: '"KEY"' } } }, new: { key: { syntax: strict } }, check: [keys-refused] }
    fingerprint.headers unused: { new: { fingerprint: { headers: [x-never] } }, check: [keys-refused] }
    fingerprint.query_exclude unused: { new: { fingerprint: { query_exclude: [never] } }, check: [keys-refused] }

- change: "`client`, `key.scope`, `namespace`, or a path gets a rule that differs in these"
  keys: run-again
  check: [keys-forgotten]
  fix: true
  rows:
    client in another header: { new: { client: { header: x-other } } }
    client in a claim: { both: { envoy: { jwt: true } }, new: { client: { header: null, jwt_claim: tenant, jwt_payload: verified } } }
    client fixed: { new: { client: { header: null, fixed: all } } }
    client in a certificate: { both: { envoy: { tls: true } }, new: { client: { header: null, uri_san: true } } }
    client anonymous: { new: { client: { header: x-never, missing: anonymous } }, check: [keys-forgotten, protection-dropped] }
    client bypassed: { new: { client: { header: x-never, missing: bypass } }, needs_previous: true, check: [keys-forgotten, protection-dropped] }
    scope client to endpoint: { new: *endpoint }
    scope client to url: { new: &url { key: { scope: url } } }
    scope endpoint to client: { old: *endpoint }
    scope endpoint to url: { old: *endpoint, new: *url }
    scope url to client: { old: *url }
    scope url to endpoint: { old: *url, new: *endpoint }
    namespace: { new: { file: { namespace: prod } } }
    different rule first: { new: { rules: [&scoped { name: cards, match: *on_cards, key: { scope: endpoint } }, {}] } }
    different rules swapped: { old: { rules: [{}, *scoped] }, new: { rules: [*scoped, {}] } }
    path moved to a different rule: { old: { rules: [*scoped, {}] } }

- change: "`source`, or `profile` to `acp` or `ucp`"
  keys: run-again
  check: [keys-forgotten, keys-keep-old-terms]
  fix: true
  rows:
    # Duplicates get an answer at once, and the limit of bodies stays.
    source added: { both: &plain { request_body_max_bytes: 1048576 }, old: { key: { body: id } }, new: { source: stripe-events } }
    source removed: { both: *plain, old: { source: stripe-events }, new: { key: { body: id } }, check: [keys-forgotten, keys-keep-old-terms, protection-dropped] }
    source replaced: { both: { request: { headers: { webhook-id: hook-KEY } } }, old: { source: stripe-events }, new: { source: standard-webhooks }, check: [keys-forgotten, keys-keep-old-terms, protection-dropped] }
    profile to acp: { new: { profile: acp } }
    profile to ucp: { new: { profile: ucp } }

- change: "`key.body`. `key.syntax` to `opaque`. `key.header` or `key.also` of an optional key."
  keys: run-again
  check: [keys-forgotten]
  fix: true
  rows:
    another key in the body: { new: { key: { body: order } } }
    opaque with quoted keys: { both: *quoted, new: { key: { syntax: opaque } } }
    optional key.header: { both: { key: { required: false } }, new: { key: { header: x-key } }, later: &x_key { request: { headers: { idempotency-key: null, x-key: KEY } } } }
    optional key.also removed: { both: { key: { required: false, header: x-key } }, old: { key: { also: [idempotency-key] } }, later: *x_key }

- change: "`match` fits fewer requests, or you remove a rule"
  keys: run-again
  check: [unguarded-now]
  advice: "Set `on_unmatched: reject` first."
  rows:
    prefix to exact: { new: { match: { path_prefix: null, path_exact: /payments } } }
    ignore_case off: { both: { request: { path: /Payments/cards } }, new: { match: { ignore_case: false } } }
    other hosts: { new: { match: { hosts: [api.example] } } }
    fewer methods: { new: { match: { methods: [PATCH] } } }
    rule removed: { new: *no_rule }

- change: "`mode` to `observe`"
  keys: run-again
  check: [keys-forgotten]
  advice: "[Observe mode](observe.md) lists duplicates, but does not stop them."
  rows:
    mode to observe: { new: *observe }
    mode of a rule to observe: { new: { mode: observe } }

- change: You add a rule, or set `mode` to `enforce`
  keys: run-again
  unseen: true
  advice: "These requests were not guarded before. Observe first: retries of finished requests then get 409 at gateways that enforce."
  rows:
    rule added: { old: *no_rule, new: { rules: [*no_rule, {}] } }
    mode to enforce: { old: *observe, check: [enforced-now], except: { finished: replay-unavailable, held: outcome-unknown } }

- change: "API keys, if `client.header` is the API key. The path with `scope: endpoint`, or the host with `scope: url`. Envoy skips the filter."
  keys: run-again
  unseen: true
  advice: Give clients [stable names](identify.md). Let them retry at the old address. To find a missing filter, compare Envoy's files.
  rows:
    new API key as the client:
      both: { client: { header: x-api-key }, envoy: { replace: { "hide_credentials: true": "hide_credentials: false" } } }
      new: { request: { new_api_key: true } }
    another path in the scope: { both: *endpoint, new: &path { request: { path: /payments/v2/cards } } }
    another host in the scope: { both: *url, new: &host { request: { headers: { host: api.example } } } }
    filter off: { new: { envoy: { replace: { "- name: latchkey\n": "- name: latchkey\n            disabled: true\n" } } } }

- change: "`fingerprint`. `key.header` or `key.also` of a required key. `key.syntax` to `strict`. A lower `key.length_max`."
  keys: rejected
  check: [keys-refused]
  fix: true
  rows:
    fingerprint.body: { new: { fingerprint: { body: json } }, error: rule-changed }
    fingerprint.headers: { new: { fingerprint: { headers: [x-other] } }, error: rule-changed }
    fingerprint.query_exclude: { both: *query, new: { fingerprint: { query_exclude: [time] } }, error: rule-changed }
    key.header: { new: { key: { header: x-key } }, later: *x_key, error: key-missing }
    key.also removed: { both: { key: { header: x-key } }, old: { key: { also: [idempotency-key] } }, later: *x_key, error: key-missing }
    strict with bare keys: { new: { key: { syntax: strict } }, later: *quoted, error: key-invalid }
    key.length_max down: { new: { key: { length_max: 8 } }, needs_previous: true, error: key-invalid }

- change: "You remove a secret, or change its `id`. A lower `request_body_max_bytes`. No rule matches, with `on_unmatched: reject`."
  keys: rejected
  check: [keys-refused]
  advice: Go back, and wait until the keys expire.
  rows:
    secret removed early: { old: *added, new: *second, error: rule-changed }
    secret with another id: { new: { file: { secrets: [{ id: "3", env: LATCHKEY_SECRET }] } }, error: rule-changed }
    request_body_max_bytes down: { new: { request_body_max_bytes: 8 }, error: payload-too-large }
    rule removed with reject: { both: { file: { on_unmatched: reject } }, new: *no_rule, error: rule-missing }

- change: A secret's value. The host or path that clients call.
  keys: rejected
  unseen: true
  advice: Restore the secret. Let clients retry at the old address.
  rows:
    secret with another value: { both: *second, new: { envoy: { replace: { "SECRET_2: f": "SECRET_2: e", "vm_id: latchkey": "vm_id: another" } } }, error: rule-changed }
    another host: { new: *host, error: key-reused, except: { failed: next attempt } }
    another path: { new: *path, error: key-reused, except: { failed: next attempt } }
    path in capitals: { new: { request: { path: /payments/Cards } }, error: key-reused, except: { failed: next attempt } }
    path with a final slash: { new: { request: { path: /payments/cards/ } }, error: key-reused, except: { failed: next attempt } }

- change: "`client.header` to one that is never set, or `namespace` to one that the token does not allow"
  keys: rejected
  check: [keys-forgotten]
  advice: Change authentication or [the token](install.md#the-token) first. The fix alone does not help.
  rows:
    client never set: { new: { client: { header: x-never } }, error: client-unknown }
    namespace without a token: { both: { file: { state: { token_env: DEMO_TOKEN } } }, new: { file: { namespace: prod, state: { timeout_ms: 100 } } }, error: state-unavailable }

- change: A rule's `name`, while a route has the old one
  keys: rejected
  check_envoy: route-names-no-rule
  advice: Change both together.
  rows:
    rule of a route renamed:
      both: { envoy: { replace: { "route: { cluster": "metadata: { filter_metadata: { latchkey: { rule: payments } } }\n                route: { cluster" } } }
      new: { name: cards }
      error: rule-unknown

- change: "`state.cluster` or `execute.cluster` to one that does not exist"
  keys: rejected
  check_envoy: cluster-missing
  advice: Add the cluster first.
  rows:
    state.cluster missing: { new: { file: { state: { cluster: missing, timeout_ms: 10 } } }, check: [change-not-judged], error: state-unavailable }
    execute.cluster missing:
      new: { execute: { cluster: missing } }
      error: upstream-unavailable
      except: { finished: replay, held: outcome-unknown, running: request-in-progress }
