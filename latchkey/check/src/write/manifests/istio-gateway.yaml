# Latchkey in an Istio ingress gateway. docs/platforms.md explains how to install it.
#
# `latchkey envoy-config --for istio-gateway` prints this with your rules and names. Adapt the lines marked
# CHANGE. The gateway's environment needs these variables, for example from `envVarFrom` of the Helm chart
# istio/gateway:
#
#   - $variable

apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata:
  name: latchkey
  namespace: $namespace
  # No route names the state, so Istio could leave its cluster out.
  annotations: { envoyfilter.istio.io/referenced-services: $host }
spec:
  workloadSelector: { labels: { istio: $workload } }
  configPatches:
  $patches
  - applyTo: LISTENER
    match: { context: GATEWAY, listener: { portNumber: $listener } }
    # Envoy holds bodies until their claim is answered.
    patch: { operation: MERGE, value: { per_connection_buffer_limit_bytes: 2097152 } }
  $execute
