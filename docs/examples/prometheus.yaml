# Prometheus for Latchkey. Copy deploy/status-alerts.yaml next to this file, and adapt the lines marked CHANGE.
# Set `url` at the top of that file, so that each alert links to your copy of the manual.
rule_files: [ status-alerts.yaml ]

scrape_configs:
# One job for each store, with its servers and its gateways. Copy the job for another store.
- job_name: latchkey
  scrape_interval: 30s
  static_configs:
  # CHANGE: `metrics_listen` of each server. With `tls_cert_file`, add the label `__scheme__: https`,
  # and a `tls_config` with your authority.
  - targets: [ "127.0.0.1:7071" ]
  # CHANGE: the admin address of each Envoy that must have the filter, and of no other. That address
  # can also stop Envoy, so let only Prometheus reach it.
  - targets: [ "127.0.0.1:9901" ]
    labels: { __metrics_path__: /stats/prometheus }
