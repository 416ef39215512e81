# Latchkey in the sidecar of a service. docs/kubernetes.md explains how to install it.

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
#       # Tells `latchkey envoy-config` that the pod has them.
#       - { name: ISTIO_META_LATCHKEY, value: "LATCHKEY_SECRET,LATCHKEY_TOKEN" }
#
# If the filter's registry needs a login, create the Secret latchkey-registry with `kubectl create secret
# docker-registry`, and add these too. Istio has no pull secrets for an EnvoyFilter.
#
#       - { name: DOCKER_CONFIG, value: /etc/latchkey-registry }
#       volumeMounts: [ { name: latchkey-registry, mountPath: /etc/latchkey-registry, readOnly: true } ]
#     volumes:
#     - name: latchkey-registry
#       secret: { secretName: latchkey-registry, items: [ { key: .dockerconfigjson, path: config.json } ] }

apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: { name: latchkey-stage-1, namespace: payments }
spec:
  workloadSelector: { labels: { app: payments } }
  configPatches:
  # Envoy executes guarded requests through this listener.
  - applyTo: LISTENER
    match: { context: SIDECAR_INBOUND }
    patch:
      operation: ADD
      value:
        name: latchkey_execute
        metadata: { filter_metadata: { latchkey: { stage: 1 } } }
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
                    - append: { header: { key: x-latchkey-received, value: "%UPSTREAM_WIRE_BYTES_RECEIVED%" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
                    # Only present after a redirect, which starts the count of attempts again.
                    - append: { header: { key: x-latchkey-redirected, value: "%REQ(X-ENVOY-ORIGINAL-URL):4%" }, append_action: OVERWRITE_IF_EXISTS_OR_ADD }
              # Istio's cluster takes its address from the client's connection, which the filter's call does not have.
              # One of these two is a valid address, for IPv4 or for IPv6.
              - name: latchkey_destination
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.filters.http.set_filter_state.v3.Config
                  on_request_headers:
                  - object_key: envoy.network.transport_socket.original_dst_address
                    format_string: { text_format_source: { inline_string: "%ENVIRONMENT(INSTANCE_IP)%:8080" } }
                  - object_key: envoy.network.transport_socket.original_dst_address
                    format_string: { text_format_source: { inline_string: "[%ENVIRONMENT(INSTANCE_IP)%]:8080" } }
              - name: envoy.filters.http.router
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
              route_config:
                name: latchkey_execute
                validate_clusters: false
                virtual_hosts:
                - name: all
                  domains: [ "*" ]
                  routes:
                  - match: { prefix: "/" }
                    route: { cluster: "inbound|8080||" }
  # Running payments end with this cluster, so it has to outlive the filter.
  - applyTo: CLUSTER
    match: { context: SIDECAR_INBOUND }
    patch:
      operation: ADD
      value:
        name: latchkey_execute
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
