# An Envoy that enforces Idempotency-Key in front of a payments service, through Latchkey.
#
#   latchkey envoy-config > envoy.yaml   # also writes the filter, and the secret in latchkey.env
#   set -a; . ./latchkey.env; set +a
#   latchkey serve &
#   envoy -c envoy.yaml
#
# Keep latchkey.env, and keep it private. With another secret, retries of earlier requests get 503.
# You can run it unchanged with Envoy 1.36 or later. Adapt the lines marked CHANGE.
#
#   client ── ingress ── authentication ── latchkey ── payments
#                                             ┊
#                                  latchkey cluster (claims, outcomes)
#
# Guarded requests go from the filter straight to their route's cluster. If they need other filters after
# Latchkey, or if their routes rewrite them, add the listener in execute-listener.yaml.
node: { id: gateway-1, cluster: gateways } # CHANGE: the dashboard shows the gateway's id

admin:
  address: { socket_address: { address: "127.0.0.1", port_value: 9901 } }

overload_manager:
  resource_monitors:
  # CHANGE: as many connections of clients as the machine has memory for.
  - name: envoy.resource_monitors.global_downstream_max_connections
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig
      max_active_downstream_connections: 10000
  # CHANGE: below the memory that Envoy may use. Near this limit, it rejects requests instead of being killed.
  - name: envoy.resource_monitors.fixed_heap
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.resource_monitors.fixed_heap.v3.FixedHeapConfig
      max_heap_size_bytes: 4294967296
  actions:
  - name: envoy.overload_actions.stop_accepting_requests
    triggers: [ { name: envoy.resource_monitors.fixed_heap, threshold: { value: 0.95 } } ]

# Lets Envoy connect to its internal listener.
bootstrap_extensions:
- name: envoy.bootstrap.internal_listener
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.bootstrap.internal_listener.v3.InternalListener

static_resources:
  listeners:
  - name: ingress
    address: { socket_address: { address: "127.0.0.1", port_value: 10000 } }
    # Envoy holds bodies until their claim is answered. Keep this above the request_body_max_bytes
    # of every rule. Otherwise Envoy rejects large requests in plain text, before the rule can
    # answer with a problem document.
    per_connection_buffer_limit_bytes: 67108864
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: ingress
          # HTTP/2 holds a body in its stream's window instead of the connection's buffer.
          http2_protocol_options: { initial_stream_window_size: 67108864 }
          # The alerts send you to this log. docs/metrics.md explains its fields.
          access_log:
          - name: envoy.access_loggers.stdout
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.access_loggers.stream.v3.StdoutAccessLog
              log_format:
                json_format:
                  time: "%START_TIME%"
                  method: "%REQ(:METHOD)%"
                  path: "%PATH(NQ)%"
                  status: "%RESPONSE_CODE%"
                  details: "%RESPONSE_CODE_DETAILS%"
                  duration_ms: "%DURATION%"
                  request_id: "%REQ(X-REQUEST-ID)%"
                  trace_id: "%TRACE_ID%"
                  latchkey_rule: "%FILTER_STATE(wasm.latchkey_rule:PLAIN)%"
                  latchkey_identity: "%FILTER_STATE(wasm.latchkey_identity:PLAIN)%"
                  latchkey_outcome: "%FILTER_STATE(wasm.latchkey_outcome:PLAIN)%"
                  latchkey_attempt: "%FILTER_STATE(wasm.latchkey_attempt:PLAIN)%"
                  latchkey_claim_us: "%FILTER_STATE(wasm.latchkey_claim_us:PLAIN)%"
                  latchkey_upstream_us: "%FILTER_STATE(wasm.latchkey_upstream_us:PLAIN)%"
                  latchkey_store_us: "%FILTER_STATE(wasm.latchkey_store_us:PLAIN)%"
          # Route timeouts do not cover requests that wait for their claim, but these do. Keep both
          # above every rule's execute.timeout_ms and on_conflict.wait.timeout_ms. The first also ends
          # slower uploads, which hold memory. The second ends streams that are silent for this long.
          request_timeout: 300s
          stream_idle_timeout: 300s
          # Authentication needs all headers, so this is how long a stranger can hold their memory.
          request_headers_timeout: 10s
          # Other upgrades get 403. Envoy may forward their bytes before your service has agreed, and
          # the service could read those bytes as requests that nothing has checked.
          upgrade_configs: [ { upgrade_type: websocket } ]
          # In `attached` mode, Envoy answers if the upstream sends half a response. This tells the
          # client that its request may have been executed.
          local_reply_config:
            mappers:
            - filter:
                and_filter:
                  filters:
                  - response_flag_filter: { flags: [ UC, UR, LR, UPE ] }
                  - extension_filter:
                      name: half_a_response
                      typed_config:
                        "@type": type.googleapis.com/envoy.extensions.access_loggers.filters.cel.v3.ExpressionFilter
                        expression: >-
                          response.code_details.startsWith('upstream_reset_after_response_started')
                          && 'wasm.latchkey_pass' in filter_state
              body_format_override:
                content_type: application/problem+json
                json_format:
                  type: https://latchkey.dev/problems/idempotency-outcome-unknown
                  title: The result of the request is unknown
                  status: "%RESPONSE_CODE%"
                  detail: >-
                    The service did not send a complete response. The request may have been processed.
                    Retry with the same key to learn more.
                  retryable: true
              headers_to_add:
              - header: { key: x-should-retry, value: "true" }
              - header: { key: stripe-should-retry, value: "true" }
              - header: { key: cache-control, value: no-store }
          http_filters:
          # Authentication must come before Latchkey, because keys belong to a client, and clients without access
          # must not get replays. No token is valid until the cluster `latchkey_jwks` leads to your issuer.
          - name: envoy.filters.http.jwt_authn
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication
              providers:
                jwt_payload:
                  issuer: https://issuer.example # CHANGE: the `iss` of your tokens
                  audiences: [ payments.example ] # CHANGE: their `aud`
                  remote_jwks:
                    http_uri: { uri: "https://issuer.example/jwks.json", cluster: latchkey_jwks, timeout: 5s } # CHANGE
                  # The rules read their claim from here.
                  payload_in_metadata: jwt_payload
                  # Your service gets the token too.
                  forward: true
              rules:
              - match: { prefix: / }
                requires:
                  requires_any:
                    requirements:
                    - provider_name: jwt_payload
                    # Other rules know their clients by API keys, so every caller needs an API key. A rule with
                    # `jwt_claim` needs a valid token as well.
                    - allow_missing_or_failed: {}
          # Authentication must come before Latchkey, because keys belong to a client, and clients
          # without access must not get replays. CHANGE: use any filter that sets a stable client
          # name, which clients cannot forge (JWT, mutual TLS, external authorisation). Envoy's
          # security team does not support this one yet.
          - name: envoy.filters.http.api_key_auth
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.api_key_auth.v3.ApiKeyAuth
              key_sources: [ { header: x-api-key } ]
              # CHANGE: the example's keys are public. `latchkey envoy-config` takes yours from LATCHKEY_API_KEYS.
              credentials:
              - { key: acme-demo-key, client: acme }
              - { key: globex-demo-key, client: globex }
              forwarding: { header: x-client-id, hide_credentials: true }
          - name: latchkey
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.wasm.v3.Wasm
              config:
                name: latchkey
                root_id: latchkey
                # The filter holds the headers until the claim is answered. Without this setting, it
                # never sees a body.
                allow_on_headers_stop_iteration: true
                # With FAIL_OPEN, requests could pass unguarded.
                failure_policy: FAIL_RELOAD
                vm_config:
                  # Before Envoy 1.39, an update with other variables needs another id too.
                  vm_id: latchkey
                  runtime: envoy.wasm.runtime.v8
                  code: { local: { filename: "latchkey_plugin.wasm" } } # CHANGE
                  # Secrets come from Envoy's environment, because config dumps show this file.
                  environment_variables: { host_env_keys: [ LATCHKEY_SECRET, LATCHKEY_TOKEN ] }
                configuration:
                  "@type": type.googleapis.com/google.protobuf.StringValue
                  # CHANGE: docs/filter.md explains each field.
                  value: |
                    {
                     "namespace": "recorded",
                     "secrets": [
                      {
                       "id": "1",
                       "env": "LATCHKEY_SECRET"
                      }
                     ],
                     "state": { "cluster": "latchkey", "timeout_ms": 2500, "token_env": "LATCHKEY_TOKEN", "token_optional": true },
                     "rules": [
                      {
                       "name": "hold",
                       "match": {
                        "path_exact": "/hold"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "hold",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "reexecute",
                       "match": {
                        "path_exact": "/reexecute"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "attached",
                       "match": {
                        "path_exact": "/attached"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "mode": "attached"
                       },
                       "on_ambiguous": "hold",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "internal",
                       "match": {
                        "path_exact": "/internal"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "cluster": "latchkey_execute"
                       },
                       "on_ambiguous": "hold",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "observe",
                       "match": {
                        "path_exact": "/observe"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "hold",
                       "mode": "observe",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "optional",
                       "match": {
                        "path_exact": "/optional"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "hold",
                       "key": {
                        "required": false
                       },
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "strict",
                       "match": {
                        "path_exact": "/strict"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "hold",
                       "key": {
                        "syntax": "strict"
                       },
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "stripe",
                       "match": {
                        "path_exact": "/stripe"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "hold",
                       "profile": "stripe",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "acp",
                       "match": {
                        "path_exact": "/acp"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "profile": "acp",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "ucp",
                       "match": {
                        "path_exact": "/ucp"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "hold",
                       "profile": "ucp",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "events",
                       "match": {
                        "path_exact": "/events"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "hold",
                       "profile": "events",
                       "key": {
                        "header": "x-own-id"
                       },
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "own-key-stripe",
                       "match": {
                        "path_exact": "/own-key-stripe"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "hold",
                       "profile": "stripe",
                       "key": {
                        "header": "x-own-id"
                       },
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "own-key-cloud-events",
                       "match": {
                        "path_exact": "/own-key-cloud-events"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "hold",
                       "source": "cloud-events",
                       "key": {
                        "header": "x-own-id"
                       },
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "wait",
                       "match": {
                        "path_exact": "/wait"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "hold",
                       "on_conflict": {
                        "wait": {
                         "timeout_ms": 30000
                        }
                       },
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "hasty-hold",
                       "match": {
                        "path_exact": "/hasty-hold"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true,
                        "timeout_ms": 2000
                       },
                       "on_ambiguous": "hold",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "hasty-reexecute",
                       "match": {
                        "path_exact": "/hasty-reexecute"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true,
                        "timeout_ms": 2000
                       },
                       "on_ambiguous": "reexecute",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "hasty-internal",
                       "match": {
                        "path_exact": "/hasty-internal"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "cluster": "latchkey_execute",
                        "timeout_ms": 2000
                       },
                       "on_ambiguous": "reexecute",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "hasty-no-listening",
                       "match": {
                        "path_exact": "/hasty-no-listening"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true,
                        "timeout_ms": 2000,
                        "listen_ms": 0
                       },
                       "on_ambiguous": "reexecute",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "operation",
                       "match": {
                        "path_exact": "/operation"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "hold",
                       "key": {
                        "upstream": "operation"
                       },
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "nested",
                       "match": {
                        "path_exact": "/v1/payments"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "hold",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "no-budget",
                       "match": {
                        "path_exact": "/no-budget"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "retry": {
                        "budget": {
                         "ratio": 0.001,
                         "min_per_s": 0
                        },
                        "client_budget": null
                       }
                      },
                      {
                       "name": "one-attempt",
                       "match": {
                        "path_exact": "/one-attempt"
                       },
                       "client": {
                        "header": "x-client-id"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "retry": {
                        "budget": null,
                        "client_budget": null,
                        "attempts_max": 1
                       }
                      },
                      {
                       "name": "nameless-reject",
                       "match": {
                        "path_exact": "/nameless-reject"
                       },
                       "client": {
                        "jwt_claim": "sub"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "hold",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "nameless-bypass",
                       "match": {
                        "path_exact": "/nameless-bypass"
                       },
                       "client": {
                        "jwt_claim": "sub",
                        "missing": "bypass"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "hold",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "nameless-anonymous",
                       "match": {
                        "path_exact": "/nameless-anonymous"
                       },
                       "client": {
                        "jwt_claim": "sub",
                        "missing": "anonymous"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "hold",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "standard-webhooks",
                       "match": {
                        "path_exact": "/standard-webhooks"
                       },
                       "client": {
                        "fixed": "standard-webhooks"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "source": "standard-webhooks",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "stripe-events",
                       "match": {
                        "path_exact": "/stripe-events"
                       },
                       "client": {
                        "fixed": "stripe-events"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "source": "stripe-events",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "github-events",
                       "match": {
                        "path_exact": "/github-events"
                       },
                       "client": {
                        "fixed": "github-events"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "source": "github-events",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "cloud-events",
                       "match": {
                        "path_exact": "/cloud-events"
                       },
                       "client": {
                        "fixed": "cloud-events"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "source": "cloud-events",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "pubsub-push",
                       "match": {
                        "path_exact": "/pubsub-push"
                       },
                       "client": {
                        "fixed": "pubsub-push"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "source": "pubsub-push",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "sns",
                       "match": {
                        "path_exact": "/sns"
                       },
                       "client": {
                        "fixed": "sns"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "source": "sns",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "shopify",
                       "match": {
                        "path_exact": "/shopify"
                       },
                       "client": {
                        "fixed": "shopify"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "source": "shopify",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "paypal",
                       "match": {
                        "path_exact": "/paypal"
                       },
                       "client": {
                        "fixed": "paypal"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "source": "paypal",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "adyen",
                       "match": {
                        "path_exact": "/adyen"
                       },
                       "client": {
                        "fixed": "adyen"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "source": "adyen",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "slack",
                       "match": {
                        "path_exact": "/slack"
                       },
                       "client": {
                        "fixed": "slack"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "source": "slack",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "square",
                       "match": {
                        "path_exact": "/square"
                       },
                       "client": {
                        "fixed": "square"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "source": "square",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "mollie",
                       "match": {
                        "path_exact": "/mollie"
                       },
                       "client": {
                        "fixed": "mollie"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "source": "mollie",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "twilio",
                       "match": {
                        "path_exact": "/twilio"
                       },
                       "client": {
                        "fixed": "twilio"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "source": "twilio",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      },
                      {
                       "name": "eventbridge",
                       "match": {
                        "path_exact": "/eventbridge"
                       },
                       "client": {
                        "fixed": "eventbridge"
                       },
                       "execute": {
                        "direct": true
                       },
                       "on_ambiguous": "reexecute",
                       "source": "eventbridge",
                       "retry": {
                        "budget": null,
                        "client_budget": null
                       }
                      }
                     ]
                    }
          - name: envoy.filters.http.router
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
          # The routes of unguarded requests.
          route_config:
            name: ingress
            virtual_hosts:
            - name: all
              domains: [ "*" ]
              routes:
              # The filter cannot look for a key in the body of an upgrade. WebSockets begin with GET.
              - match:
                  prefix: /
                  headers: [ { name: upgrade, present_match: true }, { name: ":method", string_match: { exact: GET }, invert_match: true } ]
                direct_response: { status: 403 }
              - match: { path: "/hold", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/hold/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/reexecute", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/reexecute/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/attached", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/attached/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/internal", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/internal/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/observe", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/observe/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/optional", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/optional/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/strict", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/strict/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/stripe", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/stripe/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/acp", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/acp/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/ucp", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/ucp/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/events", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/events/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/own-key-stripe", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/own-key-stripe/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/own-key-cloud-events", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/own-key-cloud-events/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/wait", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/wait/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/hasty-hold", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/hasty-hold/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/hasty-reexecute", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/hasty-reexecute/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/hasty-internal", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/hasty-internal/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/hasty-no-listening", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/hasty-no-listening/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/operation", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/operation/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/v1/payments", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/v1/payments/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/no-budget", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/no-budget/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/one-attempt", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/one-attempt/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/nameless-reject", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/nameless-reject/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/nameless-bypass", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/nameless-bypass/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/nameless-anonymous", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/nameless-anonymous/", case_sensitive: false }
                route: { cluster: payments, timeout: 0s }
              - match: { path: "/standard-webhooks", case_sensitive: false, headers: [ { name: ":method", string_match: { safe_regex: { regex: "POST|PATCH|GET|HEAD|OPTIONS" } } }, { name: x-client-id, present_match: false } ] }
                route: { cluster: payments, timeout: 0s }
                metadata: { filter_metadata: { latchkey: { rule: standard-webhooks } } }
                # This sender has no credentials, so your service must check its signatures.
                typed_per_filter_config:
                  envoy.filters.http.api_key_auth:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
                  envoy.filters.http.jwt_authn:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
              - match: { path: "/stripe-events", case_sensitive: false, headers: [ { name: ":method", string_match: { safe_regex: { regex: "POST|PATCH|GET|HEAD|OPTIONS" } } }, { name: x-client-id, present_match: false } ] }
                route: { cluster: payments, timeout: 0s }
                metadata: { filter_metadata: { latchkey: { rule: stripe-events } } }
                # This sender has no credentials, so your service must check its signatures.
                typed_per_filter_config:
                  envoy.filters.http.api_key_auth:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
                  envoy.filters.http.jwt_authn:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
              - match: { path: "/github-events", case_sensitive: false, headers: [ { name: ":method", string_match: { safe_regex: { regex: "POST|PATCH|GET|HEAD|OPTIONS" } } }, { name: x-client-id, present_match: false } ] }
                route: { cluster: payments, timeout: 0s }
                metadata: { filter_metadata: { latchkey: { rule: github-events } } }
                # This sender has no credentials, so your service must check its signatures.
                typed_per_filter_config:
                  envoy.filters.http.api_key_auth:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
                  envoy.filters.http.jwt_authn:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
              - match: { path: "/cloud-events", case_sensitive: false, headers: [ { name: ":method", string_match: { safe_regex: { regex: "POST|PATCH|GET|HEAD|OPTIONS" } } }, { name: x-client-id, present_match: false } ] }
                route: { cluster: payments, timeout: 0s }
                metadata: { filter_metadata: { latchkey: { rule: cloud-events } } }
                # This sender has no credentials, so your service must check its signatures.
                typed_per_filter_config:
                  envoy.filters.http.api_key_auth:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
                  envoy.filters.http.jwt_authn:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
              - match: { path: "/pubsub-push", case_sensitive: false, headers: [ { name: ":method", string_match: { safe_regex: { regex: "POST|PATCH|GET|HEAD|OPTIONS" } } }, { name: x-client-id, present_match: false } ] }
                route: { cluster: payments, timeout: 0s }
                metadata: { filter_metadata: { latchkey: { rule: pubsub-push } } }
                # This sender has no credentials, so your service must check its signatures.
                typed_per_filter_config:
                  envoy.filters.http.api_key_auth:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
                  envoy.filters.http.jwt_authn:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
              - match: { path: "/sns", case_sensitive: false, headers: [ { name: ":method", string_match: { safe_regex: { regex: "POST|PATCH|GET|HEAD|OPTIONS" } } }, { name: x-client-id, present_match: false } ] }
                route: { cluster: payments, timeout: 0s }
                metadata: { filter_metadata: { latchkey: { rule: sns } } }
                # This sender has no credentials, so your service must check its signatures.
                typed_per_filter_config:
                  envoy.filters.http.api_key_auth:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
                  envoy.filters.http.jwt_authn:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
              - match: { path: "/shopify", case_sensitive: false, headers: [ { name: ":method", string_match: { safe_regex: { regex: "POST|PATCH|GET|HEAD|OPTIONS" } } }, { name: x-client-id, present_match: false } ] }
                route: { cluster: payments, timeout: 0s }
                metadata: { filter_metadata: { latchkey: { rule: shopify } } }
                # This sender has no credentials, so your service must check its signatures.
                typed_per_filter_config:
                  envoy.filters.http.api_key_auth:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
                  envoy.filters.http.jwt_authn:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
              - match: { path: "/paypal", case_sensitive: false, headers: [ { name: ":method", string_match: { safe_regex: { regex: "POST|PATCH|GET|HEAD|OPTIONS" } } }, { name: x-client-id, present_match: false } ] }
                route: { cluster: payments, timeout: 0s }
                metadata: { filter_metadata: { latchkey: { rule: paypal } } }
                # This sender has no credentials, so your service must check its signatures.
                typed_per_filter_config:
                  envoy.filters.http.api_key_auth:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
                  envoy.filters.http.jwt_authn:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
              - match: { path: "/adyen", case_sensitive: false, headers: [ { name: ":method", string_match: { safe_regex: { regex: "POST|PATCH|GET|HEAD|OPTIONS" } } }, { name: x-client-id, present_match: false } ] }
                route: { cluster: payments, timeout: 0s }
                metadata: { filter_metadata: { latchkey: { rule: adyen } } }
                # This sender has no credentials, so your service must check its signatures.
                typed_per_filter_config:
                  envoy.filters.http.api_key_auth:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
                  envoy.filters.http.jwt_authn:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
              - match: { path: "/slack", case_sensitive: false, headers: [ { name: ":method", string_match: { safe_regex: { regex: "POST|PATCH|GET|HEAD|OPTIONS" } } }, { name: x-client-id, present_match: false } ] }
                route: { cluster: payments, timeout: 0s }
                metadata: { filter_metadata: { latchkey: { rule: slack } } }
                # This sender has no credentials, so your service must check its signatures.
                typed_per_filter_config:
                  envoy.filters.http.api_key_auth:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
                  envoy.filters.http.jwt_authn:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
              - match: { path: "/square", case_sensitive: false, headers: [ { name: ":method", string_match: { safe_regex: { regex: "POST|PATCH|GET|HEAD|OPTIONS" } } }, { name: x-client-id, present_match: false } ] }
                route: { cluster: payments, timeout: 0s }
                metadata: { filter_metadata: { latchkey: { rule: square } } }
                # This sender has no credentials, so your service must check its signatures.
                typed_per_filter_config:
                  envoy.filters.http.api_key_auth:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
                  envoy.filters.http.jwt_authn:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
              - match: { path: "/mollie", case_sensitive: false, headers: [ { name: ":method", string_match: { safe_regex: { regex: "POST|PATCH|GET|HEAD|OPTIONS" } } }, { name: x-client-id, present_match: false } ] }
                route: { cluster: payments, timeout: 0s }
                metadata: { filter_metadata: { latchkey: { rule: mollie } } }
                # This sender has no credentials, so your service must check its signatures.
                typed_per_filter_config:
                  envoy.filters.http.api_key_auth:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
                  envoy.filters.http.jwt_authn:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
              - match: { path: "/twilio", case_sensitive: false, headers: [ { name: ":method", string_match: { safe_regex: { regex: "POST|PATCH|GET|HEAD|OPTIONS" } } }, { name: x-client-id, present_match: false } ] }
                route: { cluster: payments, timeout: 0s }
                metadata: { filter_metadata: { latchkey: { rule: twilio } } }
                # This sender has no credentials, so your service must check its signatures.
                typed_per_filter_config:
                  envoy.filters.http.api_key_auth:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
                  envoy.filters.http.jwt_authn:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
              - match: { path: "/eventbridge", case_sensitive: false, headers: [ { name: ":method", string_match: { safe_regex: { regex: "POST|PATCH|GET|HEAD|OPTIONS" } } }, { name: x-client-id, present_match: false } ] }
                route: { cluster: payments, timeout: 0s }
                metadata: { filter_metadata: { latchkey: { rule: eventbridge } } }
                # This sender has no credentials, so your service must check its signatures.
                typed_per_filter_config:
                  envoy.filters.http.api_key_auth:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
                  envoy.filters.http.jwt_authn:
                    "@type": type.googleapis.com/envoy.config.route.v3.FilterConfig
                    disabled: true
              # Without a timeout, streams and slow requests take as long as they need.
              - match: { prefix: "/" }
                route: { cluster: payments, timeout: 0s }

  # CHANGE: add the filters that follow Latchkey before the router, and your routes.
  - name: latchkey_execute
    internal_listener: {}
    per_connection_buffer_limit_bytes: 1048576
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: latchkey_execute
          # The filter ends each call itself, after the rule's execute.timeout_ms and listen_ms.
          stream_idle_timeout: 0s
          # The first listener adds a few headers.
          max_request_headers_kb: 96
          common_http_protocol_options: { max_headers_count: 200 }
          server_header_transformation: PASS_THROUGH
          # The first listener has already checked or removed x-forwarded-client-cert.
          forward_client_cert_details: ALWAYS_FORWARD_ONLY
          http_filters:
          - name: latchkey_execute
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
              mutations:
                # One claim is one request, and only the filter ends it. These
                # override the retry policies and timeouts of all routes.
                request_mutations:
                - append: { header: { key: x-envoy-max-retries, value: "0" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
                - append: { header: { key: x-envoy-upstream-rq-timeout-ms, value: "0" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
                - append: { header: { key: x-envoy-upstream-rq-per-try-timeout-ms, value: "0" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
                # These tell the filter whether a response comes from the upstream or from Envoy, and
                # whether the request reached the upstream. Without them, a refused connection looks
                # like a lost response.
                response_mutations:
                - append: { header: { key: x-latchkey-details, value: "%RESPONSE_CODE_DETAILS%" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
                - append: { header: { key: x-latchkey-attempts, value: "%UPSTREAM_REQUEST_ATTEMPT_COUNT%" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
                # The host that the service has got, for conditions on `Location`.
                - append: { header: { key: x-latchkey-host, value: "%REQ(:AUTHORITY)%" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
                # Only present after a redirect, which starts the count of attempts again.
                - append: { header: { key: x-latchkey-redirected, value: "%REQ(X-ENVOY-ORIGINAL-URL):4%" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
          - name: envoy.filters.http.router
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
          route_config:
            name: latchkey_execute
            virtual_hosts:
            - name: all
              domains: [ "*" ]
              routes:
              - match: { prefix: "/" }
                route: { cluster: payments }

  clusters:
  - name: payments # CHANGE: your service
    type: STATIC
    connect_timeout: 1s
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        # CHANGE: less than your service's keep-alive timeout. If the service closes a connection
        # just as Envoy sends a payment on it, the outcome is unknown.
        common_http_protocol_options: { idle_timeout: 1s }
        explicit_http_config: { http_protocol_options: {} }
        # Envoy marks the filter's direct requests as internal, also for clients from the internet. This
        # removes the mark from all requests to the service.
        http_filters:
        - name: not_internal
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.header_mutation.v3.HeaderMutation
            mutations: { request_mutations: [ { remove: x-envoy-internal } ] }
        - name: envoy.filters.http.upstream_codec
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.upstream_codec.v3.UpstreamCodec
    # The filter gives each client a share. With Envoy's default of 1024 requests, one client's slow
    # requests could take the place of all others here.
    circuit_breakers:
      thresholds:
      - { max_connections: 16384, max_pending_requests: 16384, max_requests: 16384 }
    load_assignment:
      cluster_name: payments
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: "127.0.0.1", port_value: 8080 } } }

  # CHANGE: add TLS from state-tls/cluster.yaml if the server is on another machine.
  - name: latchkey # the state endpoint of `latchkey serve`
    type: STATIC
    connect_timeout: 1s
    # With several servers, Envoy skips those that are not ready.
    health_checks:
    - http_health_check: { path: /readyz }
      timeout: 1s
      # Give each health check a jitter. Otherwise the first one times out while Envoy compiles the filter.
      initial_jitter: 0.01s
      interval: 1s
      no_traffic_interval: 1s
      healthy_threshold: 1
      unhealthy_threshold: 1
    ignore_health_on_host_removal: true
    # Only if none is ready, it tries all. So a single server is used as soon as it is back.
    common_lb_config: { healthy_panic_threshold: { value: 1 } }
    load_assignment:
      cluster_name: latchkey
      endpoints:
      - lb_endpoints:
        - endpoint: { address: { socket_address: { address: "127.0.0.1", port_value: 7070 } } }

  - name: latchkey_execute
    connect_timeout: 1s
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        # The internal listener adds a few headers to each response. With Envoy's default limits,
        # responses with many headers would be lost here. Idle connections delay the end of a pod.
        common_http_protocol_options: { max_headers_count: 200, max_response_headers_kb: 160, idle_timeout: 5s }
        explicit_http_config: { http_protocol_options: {} }
    # The filter's executions_max limits these calls. A lower limit here would reject requests that
    # are already claimed.
    circuit_breakers:
      thresholds:
      - { max_connections: 16384, max_pending_requests: 16384, max_requests: 16384 }
    load_assignment:
      cluster_name: latchkey_execute
      endpoints:
      - lb_endpoints:
        - endpoint:
            address: { envoy_internal_address: { server_listener_name: latchkey_execute, endpoint_id: one } }

  # Where Envoy gets the public keys of your tokens' issuer. CHANGE: uncomment the lines below, and write your
  # issuer's host in place of issuer.example.
  - name: latchkey_jwks
    type: STRICT_DNS
    connect_timeout: 5s
    dns_lookup_family: V4_PREFERRED
    # load_assignment:
    #   cluster_name: latchkey_jwks
    #   endpoints:
    #   - lb_endpoints:
    #     - endpoint: { address: { socket_address: { address: issuer.example, port_value: 443 } } }
    # transport_socket:
    #   name: envoy.transport_sockets.tls
    #   typed_config:
    #     "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
    #     sni: issuer.example
    #     auto_sni_san_validation: true
    #     common_tls_context:
    #       validation_context: { trusted_ca: { filename: /etc/ssl/certs/ca-certificates.crt } }
