# Latchkey in Envoy Gateway. docs/kubernetes.md explains how to install it.

# STAGE 2 switches the filter on.
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: EnvoyExtensionPolicy
metadata: { name: latchkey, namespace: default }
spec:
  targetRefs:
  - { group: gateway.networking.k8s.io, kind: HTTPRoute, name: payments }
  mergeType: StrategicMerge
  wasm:
  - name: latchkey
    rootID: latchkey
    failOpen: false
    code:
      type: Image
      image:
        url: "127.0.0.1:5000/filter:1"
        # If your registry needs a login, name a Secret from `kubectl create secret docker-registry`.
        # pullSecretRef: { name: latchkey-registry }
    env: { hostKeys: [ LATCHKEY_SECRET, LATCHKEY_TOKEN ] }
    config:
      {
        "state": { "token_env": "LATCHKEY_TOKEN" },
        "rules": [ {
          "client": { "jwt_claim": "sub", "jwt_payload": "shop" },
          "execute": { "cluster": "latchkey_execute" },
          "key": { "required": true },
          "paths": [ "/payments" ]
        } ]
      }
