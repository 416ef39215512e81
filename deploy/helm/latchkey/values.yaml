image:
  # Build and push this image yourself, and set its name here: see docs/install.md#images.
  # The default name is not in a registry of this project. Do not pull it.
  repository: ghcr.io/latchkey/latchkey
  tag: "" # By default, the chart's appVersion.
  pullPolicy: "" # Always, IfNotPresent or Never. By default, Kubernetes decides.

# Servers keep nothing themselves, so any number can share the store.
# If you use `kubectl scale` or your own autoscaler, set null. Otherwise Helm 3 undoes their change, and Helm 4 fails with a
# conflict. With null, a new release starts with 1 server.
# The upgrade that changes a number to null, or that turns on `autoscaling`, can drop to 1 server once. Do it at a quiet time.
replicas: 2

# A HorizontalPodAutoscaler, which replaces `replicas`.
autoscaling:
  enabled: false
  minReplicas: 2
  maxReplicas: 6
  cpuPercent: 70 # Of resources.requests.cpu.
  metrics: [] # Replaces cpuPercent.
  behavior: {}

# The name of your Secret with `store` (the URL of Postgres or Redis), `token` (for gateways) and `secret` (the
# gateways' secret). Servers see all its entries as files in /run/latchkey.
existingSecret: latchkey

# Servers read `store` only at their start. With true, `helm upgrade` restarts them if it has changed. Helm must be able to read
# the Secret, which `helm template` and Argo CD cannot. There, use `kubectl rollout restart`, or put Reloader's annotation into
# `annotations`. Old and new servers overlap, so the new URL must lead to the same data.
restartOnNewStore: false

# The name of a Secret with `tls.crt` and `tls.key`, as cert-manager creates it. It turns on TLS, also for /metrics.
tlsSecret: ""

# Other settings of docs/settings.md. Unknown names are errors.
settings:
  log_format: json
  secret_file: /run/latchkey/secret # With null, operators cannot read and resolve keys.

# Additions to the server's container, as Kubernetes writes them. For example, for single sign-on with a private authority:
#   settings: { admin_oidc_ca_file: /run/authority/ca.crt }
#   extraVolumes: [ { name: authority, configMap: { name: authority } } ]
#   extraVolumeMounts: [ { name: authority, mountPath: /run/authority, readOnly: true } ]
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

labels: {} # For all objects and the pods.
annotations: {} # For all objects, but not the pods.
podLabels: {}
podAnnotations: {}
service:
  labels: {}
  annotations: {}

# imagePullSecrets, nodeSelector, tolerations, affinity, priorityClassName, serviceAccountName and
# terminationGracePeriodSeconds of the pods.
pod: {}

# How long a stopping server still accepts connections, with Kubernetes 1.30 or later. Requests then have 10 s to finish,
# so above 20, raise pod.terminationGracePeriodSeconds too.
preStopSeconds: 5

resources:
  requests: { cpu: 100m, memory: 64Mi }
  limits: { memory: 512Mi }

# Admits only these peers to the servers. Each list is a `from` of a NetworkPolicy, and an empty list closes its port. For example:
#   gateways: [ { namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: envoy-gateway-system } } } ]
#   metrics: [ { namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } } } ]
networkPolicy:
  enabled: false
  gateways: []
  metrics: []
  admin: [] # Your ingress, if you set settings.admin_listen. `kubectl port-forward` needs no entry.

# Lets Prometheus Operator scrape the servers. The alerts also need the metrics of your gateways: see docs/metrics.md.
serviceMonitor:
  enabled: false
  labels: {} # What your Prometheus selects, for example `release: kube-prometheus-stack`.
  # Each store needs its own job. By default, NAMESPACE/RELEASE. Give its gateways the same job, and also
  # other releases that share the store.
  job: ""
  intervalSeconds: 15 # The alerts need 30 or less.
  relabelings: [] # For example `{ targetLabel: region, replacement: eu }`.
  metricRelabelings: []
  # With tlsSecret, Prometheus trusts its `ca.crt`, and expects the name RELEASE.NAMESPACE.svc.cluster.local. This replaces both.
  tlsConfig: {}

# The alerts of deploy/alerts.yaml, for Prometheus Operator. They watch all jobs, so turn them on in one release per Prometheus.
prometheusRule:
  enabled: false
  labels: {} # What your Prometheus selects.
  alertLabels: {} # For all alerts, for example `team: payments`.
  # Your dashboard's address and `/docs`, or the `docs` folder in your copy of this repository (`/blob/main/docs` on GitHub).
  # Each alert's `runbook_url` then opens its section of the manual. By default, it opens the alert in Prometheus.
  docsUrl: ""
  # Changes to `enabled`, `expr`, `for`, `labels` and `annotations` of single alerts. For example:
  #   LatchkeyKeysHeld: { for: 1h, labels: { severity: page } }
  #   LatchkeyConflictRateHigh: { enabled: false }
  alerts: {}

# deploy/grafana.json as a ConfigMap, for Grafana's sidecar. Its title and uid name the release, so that releases do not collide.
grafanaDashboard:
  enabled: false
  labels: {} # What the sidecar selects. By default, `grafana_dashboard: "1"`.
  annotations: {}
