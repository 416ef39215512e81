image:
  # Build and push this image yourself, and set its name here: see docs/install.md#images.
  # The default name is not in a registry of this project. Do not pull it.
  repository: ghcr.io/latchkey/latchkey
  tag: "" # By default, the chart's appVersion.

# Servers keep nothing themselves, so any number can share the store.
replicas: 2

# The name of your Secret with `store` (the URL of Postgres or Redis), `token` (for gateways) and `secret` (the
# gateways' secret). Servers see all its entries as files in /run/latchkey.
existingSecret: latchkey

# The name of a Secret with `tls.crt` and `tls.key`, as cert-manager creates it. It turns on TLS.
tlsSecret: ""

# Other settings of docs/server.md.
settings:
  log_format: json
  secret_file: /run/latchkey/secret # With null, operators cannot read and resolve keys.

# imagePullSecrets, nodeSelector, tolerations, affinity and priorityClassName of the pods.
pod: {}

resources:
  requests: { cpu: 100m, memory: 64Mi }
  limits: { memory: 512Mi }
