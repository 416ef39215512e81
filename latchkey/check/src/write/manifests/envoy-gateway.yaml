# Latchkey in Envoy Gateway. docs/platforms.md explains how to install it.
#
# `latchkey envoy-config --for envoy-gateway` prints this with your rules and names. Adapt the lines marked
# CHANGE.

# The Envoys of the Gateway. Its `infrastructure.parametersRef` has to name this. If the Gateway or its
# GatewayClass already has an EnvoyProxy, add these fields to that one instead: only one applies.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyProxy
metadata: { name: latchkey, namespace: $namespace }
spec:
  # Envoy Gateway puts Wasm filters before authorisation and rate limits, so clients without access could
  # get stored responses. An entry has no effect if its second filter does not exist. So these are all that
  # can exist, in their order. They move every Wasm filter of these Envoys.
  #
  # CHANGE: if a dynamic module authenticates clients, put this first. Envoy Gateway 1.7 does not know it.
  # - { name: envoy.filters.http.wasm, after: envoy.filters.http.dynamic_modules }
  filterOrder:
  - { name: envoy.filters.http.wasm, after: envoy.filters.http.rbac }
  - { name: envoy.filters.http.wasm, after: envoy.filters.http.local_ratelimit }
  - { name: envoy.filters.http.wasm, after: envoy.filters.http.ratelimit }
  bootstrap:
    type: Merge
    value: |
      $extension
  # The first entry keeps Envoy Gateway's own log. The second adds a line for each request that Latchkey
  # handles, which the alerts send you to: https://gateway.envoyproxy.io/docs/tasks/observability/proxy-accesslog/
  telemetry:
    accessLog:
      settings:
      - sinks: [ { type: File, file: { path: /dev/stdout } } ]
      - sinks: [ { type: File, file: { path: /dev/stdout } } ]
        type: Route
        matches: [ "'wasm.latchkey_rule' in filter_state || 'wasm.latchkey_outcome' in filter_state" ]
        format:
          type: JSON
          json:
            $log
  provider:
    type: Kubernetes
    kubernetes:
      envoyDeployment:
        container:
          env:
          - $variable
          $tls volumeMounts: [ { name: latchkey-tls, mountPath: "/etc/envoy/state-tls", readOnly: true } ]
        $tls pod:
        $tls   volumes:
        $tls   - name: latchkey-tls
        $tls     projected: { sources: [ { secret: { name: latchkey-tls } }, { configMap: { name: latchkey-tls } } ] }
$tls ---
$tls # Tells Envoy where its certificates are, and to read them again when they change. The Secret latchkey-tls has
$tls # tls.crt, tls.key and ca.crt, as cert-manager creates it.
$tls apiVersion: v1
$tls kind: ConfigMap
$tls metadata: { name: latchkey-tls, namespace: envoy-gateway-system } # CHANGE: where the Envoys run
$tls data:
$tls   certificate.yaml: |
$tls     $certificate
$tls   authority.yaml: |
$tls     $authority
---
# The filter.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyExtensionPolicy
metadata: { name: latchkey, namespace: $namespace }
spec:
  targetRefs: [ { group: gateway.networking.k8s.io, kind: HTTPRoute, name: payments } ] # CHANGE
  wasm:
  - name: latchkey
    rootID: latchkey
    failOpen: false
    # Build and push this image yourself, and pass its name with --filter: see docs/install.md#images.
    # The default name is not in a registry of this project. Do not pull it.
    code: { type: Image, image: { url: $image } } # CHANGE
    env: { hostKeys: [ LATCHKEY_SECRET, LATCHKEY_TOKEN ] }
    # CHANGE: docs/filter.md explains each field.
    config:
      $config
---
# What the policies have no field for.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyPatchPolicy
metadata: { name: latchkey, namespace: $namespace }
spec:
  targetRef: { group: gateway.networking.k8s.io, kind: Gateway, name: $workload }
  type: JSONPatch
  jsonPatches:
  # The filter holds the headers until the claim is answered. Without this setting, it never sees a body.
  - type: type.googleapis.com/envoy.config.listener.v3.Listener
    name: $xds_listener
    operation:
      op: add
      jsonPath: "..http_filters[?(@.typed_config.config.name == 'latchkey')].typed_config.config"
      path: allow_on_headers_stop_iteration
      value: true
  # Gives the patched filter its own VM. Otherwise Envoy before 1.40 goes on using a filter that it
  # loaded without the patches.
  - type: type.googleapis.com/envoy.config.listener.v3.Listener
    name: $xds_listener
    operation:
      op: add
      jsonPath: "..http_filters[?(@.typed_config.config.name == 'latchkey')].typed_config.config.vm_config"
      path: configuration
      value: { "@type": type.googleapis.com/google.protobuf.StringValue, value: patched }
  # Otherwise a failure of the filter lasts until Envoy restarts.
  - type: type.googleapis.com/envoy.config.listener.v3.Listener
    name: $xds_listener
    operation:
      op: add
      jsonPath: "..http_filters[?(@.typed_config.config.name == 'latchkey')].typed_config.config"
      path: failure_policy
      value: FAIL_RELOAD
  - type: type.googleapis.com/envoy.config.cluster.v3.Cluster
    name: latchkey # the state
    operation:
      op: add
      value:
        name: latchkey # the state endpoint of `latchkey serve`
        type: STRICT_DNS
        connect_timeout: 1s
        # With several servers, Envoy skips those that are not ready.
        health_checks:
        - http_health_check: { path: /readyz }
          timeout: 1s
          interval: 1s
          no_traffic_interval: 1s
          healthy_threshold: 1
          unhealthy_threshold: 1
        ignore_health_on_host_removal: true
        # Only if none is ready, it tries all. So a single server is used as soon as it is back.
        common_lb_config: { healthy_panic_threshold: { value: 1 } }
        load_assignment:
          cluster_name: latchkey
          $chart # One ready server of the first name is enough.
          $chart policy: { overprovisioning_factor: 10000 }
          endpoints:
          $chart # The chart's headless Service has the address of each server.
          $chart - lb_endpoints:
          $chart   - endpoint: { address: { socket_address: { address: $headless, port_value: $port } } }
          $chart # The chart's usual Service takes over while DNS lags behind a rollout, or if the first name is missing.
          - lb_endpoints:
            - endpoint: { address: { socket_address: { address: $host, port_value: $port } } }
            $chart priority: 1
        $tls $socket
  $execute
---
# Envoy holds bodies until their claim is answered, and Envoy Gateway's default limit is 32 KiB. Timeouts of
# routes do not cover requests that wait for their claim. CHANGE: these apply to all routes of the Gateway.
# requestReceivedTimeout ends slow uploads.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: ClientTrafficPolicy
metadata: { name: latchkey, namespace: $namespace }
spec:
  targetRefs: [ { group: gateway.networking.k8s.io, kind: Gateway, name: $workload } ]
  connection: { bufferLimit: 2097152 }
  timeout: { http: { requestReceivedTimeout: 60s, streamIdleTimeout: 300s } }
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: BackendTrafficPolicy
metadata: { name: latchkey, namespace: $namespace }
spec:
  targetRefs: [ { group: gateway.networking.k8s.io, kind: HTTPRoute, name: payments } ] # CHANGE
  # The filter gives each client a share. With Envoy's default of 1024 requests, one client's slow requests
  # could take the place of all others.
  circuitBreaker: { maxConnections: 16384, maxPendingRequests: 16384, maxParallelRequests: 16384 }
  # CHANGE: less than your service's keep-alive timeout. If the service closes a connection just as Envoy
  # sends a payment on it, the outcome is unknown.
  timeout: { http: { connectionIdleTimeout: 4s } }
---
# CHANGE: use any authentication that sets a stable client name, which clients cannot forge.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: { name: latchkey, namespace: $namespace }
spec:
  targetRefs: [ { group: gateway.networking.k8s.io, kind: HTTPRoute, name: payments } ] # CHANGE
  apiKeyAuth:
    credentialRefs: [ { name: payments-api-keys } ] # a Secret with an entry for each client
    extractFrom: [ { headers: [ x-api-key ] } ]
    forwardClientIDHeader: x-client-id
    sanitize: true
