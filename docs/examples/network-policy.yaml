apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: latchkey, namespace: latchkey }
spec:
  podSelector: { matchLabels: { app.kubernetes.io/name: latchkey } }
  ingress:
  - from: [ { namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: envoy-gateway-system } } } ]
    ports: [ { port: 7070 } ]
  - from: [ { namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } } } ]
    ports: [ { port: 7071 } ]
