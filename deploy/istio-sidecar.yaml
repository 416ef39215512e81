# Latchkey in the sidecar of a service. docs/platforms.md explains how to install it.
# This file has both stages. Apply it as a whole only to update Latchkey. To install or remove Latchkey, print
# one stage at a time with --stage 1 and --stage 2.
# `latchkey envoy-config --for istio-sidecar --envoy DUMP` reads the names and routes of your Envoy. Without
# --envoy, you have to check the lines marked CHANGE.

# STAGE 1 prepares the pods, and changes no request. Add these fields to the pod's template:
#
#   metadata:
#     # A pod that stops waits for running payments. By default, Istio ends Envoy after 5 s.
#     annotations: { proxy.istio.io/config: "terminationDrainDuration: 60s" }
#   spec:
#     terminationGracePeriodSeconds: 70
#     containers:
#     - name: istio-proxy
#       image: auto
#       env:
#       - { name: LATCHKEY_SECRET, valueFrom: { secretKeyRef: { name: latchkey-filter, key: secret } } }
#       - { name: LATCHKEY_TOKEN, valueFrom: { secretKeyRef: { name: latchkey-filter, key: token } } }
#
# If the filter's registry needs a login, create the Secret latchkey-registry with `kubectl create secret
# docker-registry`, and add these too. Istio has no pull secrets for an EnvoyFilter.
#
#       - { name: DOCKER_CONFIG, value: /etc/latchkey-registry }
#       volumeMounts: [ { name: latchkey-registry, mountPath: /etc/latchkey-registry, readOnly: true } ]
#     volumes:
#     - name: latchkey-registry
#       secret: { secretName: latchkey-registry, items: [ { key: .dockerconfigjson, path: config.json } ] }

# Without this, Istio's cluster for the service takes its address from the client's connection. The filter's
# own requests have none. Only one Sidecar applies to a pod. So if the pod, its namespace or the mesh has one, copy
# its `egress` and `outboundTrafficPolicy` into this one, or the pod loses these limits.
apiVersion: networking.istio.io/v1
kind: Sidecar
metadata: { name: latchkey, namespace: payments }
spec:
  workloadSelector: { labels: { app: payments } }
  ingress:
  - port: { number: 8080, protocol: HTTP, name: http }
    defaultEndpoint: 0.0.0.0:8080
  # CHANGE: below your service's keep-alive timeout. If the service closes a connection just as Envoy
  # sends a payment on it, the outcome is unknown.
  inboundConnectionPool: { http: { idleTimeout: 4s } }
---
# STAGE 2 switches the filter on.
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: { name: latchkey, namespace: payments }
spec:
  workloadSelector: { labels: { app: payments } }
  configPatches:
  # The filter. Istio downloads the image. If that fails, it rejects all requests.
  - applyTo: EXTENSION_CONFIG
    match: { context: SIDECAR_INBOUND }
    patch:
      operation: ADD
      value:
        name: latchkey
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.wasm.v3.Wasm
          config:
            name: latchkey
            root_id: latchkey
            # The filter holds the headers until the claim is answered. Without this setting, which
            # WasmPlugin does not have, it never sees a body.
            allow_on_headers_stop_iteration: true
            # With FAIL_OPEN, requests could pass unguarded.
            failure_policy: FAIL_RELOAD
            vm_config:
              vm_id: latchkey
              runtime: envoy.wasm.runtime.v8
              # Build and push this image yourself, and pass its name with --filter: see docs/install.md#images.
              # The default name is not in a registry of this project. Do not pull it.
              code: { remote: { http_uri: { uri: "oci://ghcr.io/latchkey/filter:0.6.0", timeout: 30s } } } # CHANGE
              environment_variables: { host_env_keys: [ LATCHKEY_SECRET, LATCHKEY_TOKEN ] }
            configuration:
              "@type": type.googleapis.com/google.protobuf.StringValue
              value: |
                {
                  "namespace": "demo",
                  "secrets": [ { "id": "1", "env": "LATCHKEY_SECRET" } ],
                  "state": { "cluster": "outbound|7070||latchkey.latchkey.svc.cluster.local", "token_env": "LATCHKEY_TOKEN" },
                  "rules": [
                    {
                      "name": "payments",
                      "match": { "methods": [ "POST" ], "path_prefix": "/payments" },
                      "key": { "required": true },
                      "client": { "uri_san": true, "missing": "reject" },
                      "execute": { "direct": true, "timeout_ms": 30000 },
                      "on_conflict": { "wait": { "timeout_ms": 35000 } },
                      "on_ambiguous": "hold"
                    }
                  ]
                }
  # Just before the router: authentication and authorisation come first.
  - applyTo: HTTP_FILTER
    match:
      context: SIDECAR_INBOUND
      listener:
        portNumber: 8080
        filterChain: { filter: { name: envoy.filters.network.http_connection_manager, subFilter: { name: envoy.filters.http.router } } }
    patch:
      operation: INSERT_BEFORE
      value:
        name: latchkey
        config_discovery:
          config_source: { ads: {}, initial_fetch_timeout: 0s, resource_api_version: V3 }
          type_urls:
          - type.googleapis.com/envoy.extensions.filters.http.wasm.v3.Wasm
          - type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC
  - applyTo: NETWORK_FILTER
    match:
      context: SIDECAR_INBOUND
      listener: { portNumber: 8080, filterChain: { filter: { name: envoy.filters.network.http_connection_manager } } }
    patch:
      operation: MERGE
      value:
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          # Timeouts of routes do not cover requests that wait for their claim, and Istio sets no other.
          # CHANGE: these apply to all routes. request_timeout ends slow uploads.
          request_timeout: 60s
          stream_idle_timeout: 300s
          # Next to Istio's own logs, a line for each request that Latchkey handles. The alerts send you to it.
          access_log:
          - name: latchkey
            filter:
              extension_filter:
                name: envoy.access_loggers.extension_filters.cel
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.access_loggers.filters.cel.v3.ExpressionFilter
                  expression: "'wasm.latchkey_rule' in filter_state || 'wasm.latchkey_outcome' in filter_state"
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
  - applyTo: LISTENER
    match: { context: SIDECAR_INBOUND }
    # Envoy holds bodies until their claim is answered.
    patch: { operation: MERGE, value: { per_connection_buffer_limit_bytes: 2097152 } }
  - applyTo: CLUSTER
    match: { context: SIDECAR_INBOUND, cluster: { portNumber: 8080 } }
    patch:
      operation: MERGE
      value:
        typed_extension_protocol_options:
          envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
            "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
            # These replace Istio's options, so they repeat the timeout and protocol of the Sidecar above.
            common_http_protocol_options: { idle_timeout: 4s }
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
