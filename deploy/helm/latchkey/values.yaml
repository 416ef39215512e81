# With false, the chart makes no objects. In a parent chart, you can also use `condition: latchkey.enabled`.
enabled: true

# The objects' NAME is the release's name. nameOverride is appended to it after a hyphen, and fullnameOverride replaces it.
# Choose before you install, because the name is in your gateways' address.
nameOverride: ""
fullnameOverride: ""

image:
  # The server's image, with its registry and without a tag. If it is empty, you must set it: see docs/install.md#images.
  repository: ""
  tag: "" # By default, the chart's appVersion.
  digest: "" # Pins the image, as sha256:HEX.
  pullPolicy: "" # Always, IfNotPresent or Never. By default, Kubernetes decides.

# Servers keep nothing themselves, so any number can share the store.
# If you use `kubectl scale` or your own autoscaler, set null. Otherwise Helm 3 undoes their change, and Helm 4 fails with a
# conflict. With null, a new release starts with 1 server.
# The upgrade that changes a number to null, or that turns on `autoscaling`, can drop to 1 server once. Do it at a quiet time.
# You can also set the number as `replicaCount`, which then replaces `replicas`.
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

# Other settings of docs/settings.md. Unknown names and invalid values are errors. Ports and probes follow the settings.
# By default, `listen` is "0.0.0.0:7070", and `metrics_listen` is port 7071 of the same address. For IPv6, set `listen: "[::]:7070"`.
settings:
  log_format: json
  secret_file: /run/latchkey/secret # With "", operators cannot read and resolve keys.

# If settings.admin_listen is open to the cluster, servers start only if the store has a token. So until servers run with
# that address, the chart adds a Job that creates an expired token. If your store already has a token, you can set false.
firstTokenJob: true

# A CronJob that writes backups to your PersistentVolumeClaim, and deletes none. See docs/backups.md.
backup:
  volumeClaim: ""
  schedule: "" # By default, "0 3 * * *".

# Additions to the server's container, as Kubernetes writes them. For example, for single sign-on with a private authority:
#   settings: { admin_oidc_ca_file: /run/authority/ca.crt }
#   extraVolumes: [ { name: authority, configMap: { name: authority } } ]
#   extraVolumeMounts: [ { name: authority, mountPath: /run/authority, readOnly: true } ]
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

# Whole objects to install with the release, such as an Ingress, an HTTPRoute or an ExternalSecret. They are not templates.
extraObjects: []

labels: {} # For all objects and the pods.
commonLabels: {} # Another name for `labels`. If both have a label, `labels` wins.
annotations: {} # For all objects, but not the pods.
podLabels: {}
podAnnotations: {}
service:
  labels: {}
  annotations: {}
  type: "" # By default, ClusterIP. Other types also expose the metrics, which need no token.
  spec: {} # More fields of the Service's spec, such as ipFamilyPolicy.

# The servers do not call Kubernetes. They need an account only for your cloud's workload identity, or for a mesh.
serviceAccount:
  create: false
  name: "" # By default, the name of the other objects if `create` is true.
  automount: false # Mounts the account's token into the pods, for a sidecar that calls Kubernetes.
  annotations: {}

# More fields of the Deployment's spec, such as strategy.
deployment: {}

# Any fields of the pod's spec, and of the server's container. Maps are merged over the chart's defaults, and null or "" removes
# a default. Lists replace the default, but pod.containers and pod.volumes are added to the chart's own. For example:
#   pod:
#     containers: [ { name: proxy, image: registry.example/proxy:1 } ]
#     # Without a labelSelector, a constraint counts the servers.
#     topologySpreadConstraints: [ { maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: DoNotSchedule } ]
#   container: { livenessProbe: { timeoutSeconds: 5 } }
pod: {}
container: {}

# The usual names for some fields of `pod` and `container`. If you set a field in both places, `pod` and `container` win.
imagePullSecrets: []
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
topologySpreadConstraints: [] # By default, the servers prefer different nodes.
initContainers: []
extraContainers: [] # Sidecars, in addition to pod.containers.
podSecurityContext: {} # For OpenShift, which chooses these ids itself: { runAsUser: "", runAsGroup: "", fsGroup: "" }
securityContext: {} # Of the server's container.

# How long a stopping server still accepts connections, with Kubernetes 1.30 or later. Requests then have 10 s to finish,
# so above 20, raise pod.terminationGracePeriodSeconds too.
preStopSeconds: 5

# Helm keeps the defaults that you do not set. So for a request above 512Mi, raise the limit too.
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
  # Each store needs its own job. By default, NAMESPACE/NAME. Give its gateways the same job, and also
  # other releases that share the store.
  job: ""
  intervalSeconds: 15 # The alerts need 30 or less.
  relabelings: [] # For example `{ targetLabel: region, replacement: eu }`.
  metricRelabelings: []
  # With tlsSecret, Prometheus trusts its `ca.crt`, and expects the name NAME.NAMESPACE.svc.cluster.local. This replaces both.
  tlsConfig: {}

# Alerts for Prometheus Operator. They watch all jobs, so turn them on in one release per Prometheus.
prometheusRule:
  enabled: false
  file: status-alerts.yaml # The only file.
  labels: {} # What your Prometheus selects.
  alertLabels: {} # For all alerts, for example `team: payments`.
  # Your dashboard's address and `/docs`, or the `docs` folder in your copy of this repository (`/blob/main/docs` on GitHub).
  # Each alert's `runbook_url` then opens its section of the manual. By default, it opens the alert in Prometheus.
  docsUrl: ""
  # Changes to `enabled`, `expr`, `for`, `labels` and `annotations` of single alerts. For example:
  #   LatchkeyFinding: { for: 1h, labels: { severity: page } }
  #   LatchkeyRunningOut: { enabled: false }
  alerts: {}

# deploy/grafana.json as a ConfigMap, for Grafana's sidecar. Its title and uid name the release, so that releases do not collide.
grafanaDashboard:
  enabled: false
  labels: {} # What the sidecar selects. By default, `grafana_dashboard: "1"`.
  annotations: {}
