# Latchkey in the sidecar of a service. docs/platforms.md explains how to install it.
#
# `latchkey envoy-config --for istio-sidecar` prints this with your rules and names. Adapt the lines marked
# CHANGE. The sidecar's environment needs these variables. Add a container `istio-proxy` with `image: auto`
# and this `env` to the pod's template:
#
#   - $variable

# Without this, Istio's cluster for the service takes its address from the client's connection. The filter's
# own requests have none.
apiVersion: networking.istio.io/v1
kind: Sidecar
metadata: { name: latchkey, namespace: $namespace }
spec:
  workloadSelector: { labels: { app: $workload } }
  ingress:
  - port: { number: $listener, protocol: HTTP, name: http }
    defaultEndpoint: 0.0.0.0:$listener
  # CHANGE: less than your service's keep-alive timeout. If the service closes a connection just as Envoy
  # sends a payment on it, the outcome is unknown.
  inboundConnectionPool: { http: { idleTimeout: 4s } }
---
# Clients are known by their certificates.
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: { name: latchkey, namespace: $namespace }
spec:
  selector: { matchLabels: { app: $workload } }
  mtls: { mode: STRICT }
---
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: { name: latchkey, namespace: $namespace }
spec:
  workloadSelector: { labels: { app: $workload } }
  configPatches:
  $patches
  - applyTo: LISTENER
    match: { context: SIDECAR_INBOUND }
    # Envoy holds bodies until their claim is answered.
    patch: { operation: MERGE, value: { per_connection_buffer_limit_bytes: 2097152 } }
