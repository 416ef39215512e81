# Prometheus alerting rules for Latchkey. Copy this file next to your Prometheus, and add it to `rule_files`.
# Scrape a store's servers and gateways in one job, at least every 30 s, as in docs/examples/prometheus.yaml.
#
# severity: page    act now: clients get errors, or requests may have run twice
# severity: ticket  act on the next working day
#
# Give Alertmanager's route `group_by: [ alertname, job, namespace, kind, rule ]`. Each finding is then an
# incident of its own, and gateways with the same fault share one.
#
# Alerts remember a job's servers and gateways for 4 days, which covers a long weekend. If you remove them on
# purpose, silence the alerts for that time.
groups:
- name: latchkey-settings
  rules:
  # CHANGE: set `url` to your dashboard's address followed by `/docs`. Each `runbook_url` then opens its section
  # of the manual. For links that work while all servers are down, use the `docs` folder of your repository.
  - record: latchkey:docs
    expr: vector(1)
    labels: { url: "" }

# One alert for each finding of `latchkey status`, so that an open finding does not hide the next.
- name: latchkey-findings
  rules:
  # A partial rise of your service's own 4xx, or of declines, is only a note, and fires no alert.
  # 2 minutes: longer than a restart of your service.
  - alert: LatchkeyUrgentFinding
    expr: max by (job, namespace, kind, rule) (latchkey_finding{urgent="true"})
    for: 2m
    labels: { severity: page }
    annotations:
      summary: The status has an urgent finding
      description: >-
        {{ $labels.job }} has the finding `{{ $labels.kind }}`{{ with $labels.rule }} for the rule {{ . }}{{
        end }}. Why: requests are failing or unguarded now, or some may have run twice. What to do: run
        `latchkey status`, or open the dashboard. Both name the remedy.
      runbook: docs/status.md#what-pages-you
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/status.md#what-pages-you
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyUrgentFinding'}" }}{{ end }}
  # 5 minutes: longer than gateways take to connect after a start.
  - alert: LatchkeyFinding
    expr: max by (job, namespace, kind, rule) (latchkey_finding{urgent="false"})
    for: 5m
    labels: { severity: ticket }
    annotations:
      summary: The status has a finding that can wait
      description: >-
        {{ $labels.job }} has the finding `{{ $labels.kind }}`{{ with $labels.rule }} for the rule {{ . }}{{
        end }}. Why: something waits for a person, such as a stuck key. What to do: run `latchkey status`, or
        open the dashboard. Both name the remedy.
      runbook: docs/status.md#findings
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/status.md#findings
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyFinding'}" }}{{ end }}

# What the status cannot tell you.
- name: latchkey-outside
  rules:
  # Without this alert, no finding would look like no problem. The last line finds a Prometheus that has
  # never seen a server.
  - alert: LatchkeyStatusMissing
    expr: |
      count by (job, namespace) (last_over_time(latchkey_build_info[4d]))
        unless count by (job, namespace) (latchkey_must_act)
      or on () absent(latchkey_must_act)
    for: 2m
    labels: { severity: page }
    annotations:
      summary: No server reports the status
      description: >-
        Prometheus gets no findings{{ with $labels.job }} from {{ . }}{{ end }}. Why: all servers are down,
        and new requests fail. Or Prometheus scrapes no server that has the admin API. What to do: read the
        servers' logs, and start them with their store. Never replace the store with an empty one. If they
        run, check their `metrics_listen`.
      runbook: docs/guarantees.md#what-happens-when-something-dies
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/guarantees.md#what-happens-when-something-dies
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyStatusMissing'}" }}{{ end }}
  # Such a gateway cannot report its errors. Workers call every 10 s, so this needs no traffic.
  - alert: LatchkeyGatewayIsolated
    expr: max_over_time(latchkey_state_reached_at[1m]) == 0
    for: 2m
    labels: { severity: page }
    annotations:
      summary: A gateway gets no answer from any server
      description: >-
        New requests through {{ $labels.instance }} fail or run unguarded. Why: the network, its token, the
        servers or the store fail. What to do: find the reason in its log. Do not restart it, or you lose the
        results that it could not store yet.
      runbook: docs/guarantees.md#what-happens-when-something-dies
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/guarantees.md#what-happens-when-something-dies
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyGatewayIsolated'}" }}{{ end }}
  # 5 minutes: longer than a gateway takes to start. CHANGE: if the job also has Envoys that need no filter,
  # exclude them here.
  - alert: LatchkeyGatewayUnguarded
    expr: |
      envoy_server_live == 1
      unless on (job, namespace, instance) latchkey_executions_in_flight
      and on (job) (latchkey_build_info or last_over_time(latchkey_executions_in_flight[4d]))
    for: 5m
    labels: { severity: page }
    annotations:
      summary: A gateway runs without the filter
      description: >-
        Retries through {{ $labels.instance }} run again. Why: its configuration lacks the filter, or Envoy
        could not load the listener that has it. What to do: take this gateway out of rotation, and read its
        log. Then check your service for duplicates.
      runbook: docs/metrics.md#what-envoy-counts
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/metrics.md#what-envoy-counts
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyGatewayUnguarded'}" }}{{ end }}
  # The next restart would be an outage. The last part keeps the alert until an update succeeds. CHANGE: if
  # you have a control plane, remove the second line, which also counts lost connections.
  - alert: LatchkeyUpdateRejected
    expr: |
      increase(envoy_listener_manager_lds_update_rejected[10m]) > 0
      or increase(envoy_listener_manager_lds_update_failure[10m]) > 0
      or increase(envoy_extension_config_discovery_http_filter_latchkey_update_failure[10m]) > 0
      or (
        last_over_time(envoy_listener_manager_lds_update_rejected[10m])
          + last_over_time(envoy_listener_manager_lds_update_failure[10m]) > 0
        unless increase(envoy_listener_manager_lds_update_success[10m]) > 0
        and on (job, namespace, instance) ALERTS{alertname="LatchkeyUpdateRejected", alertstate="firing"}
      )
    for: 0m
    labels: { severity: page }
    annotations:
      summary: A gateway has rejected its new configuration
      description: >-
        {{ $labels.instance }} keeps its old rules, and would not serve clients after a restart. Why: the new
        configuration is invalid. What to do: do not restart Envoy. Find the reason in its log, and correct
        the configuration.
      runbook: docs/metrics.md#what-envoy-counts
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/metrics.md#what-envoy-counts
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyUpdateRejected'}" }}{{ end }}
  # 10 minutes: longer than a restart. The last line finds a job in which no gateway is scraped.
  - alert: LatchkeyInstanceDown
    expr: |
      up == 0 and on (job) last_over_time(latchkey_build_info[4d])
      or latchkey_store_up == 0
      or count by (job) (latchkey_build_info) unless count by (job) (latchkey_executions_in_flight)
    for: 10m
    labels: { severity: ticket }
    annotations:
      summary: A server or gateway is down, or is not scraped
      description: >-
        Check {{ or $labels.instance "the gateways" }} of {{ $labels.job }}. Why: an instance has stopped or
        cannot use the store, or Prometheus cannot scrape it. What to do: look at the targets in Prometheus,
        and read the instance's log.
      runbook: docs/metrics.md
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/metrics.md
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyInstanceDown'}" }}{{ end }}
  # Nothing fails yet, so the status has no finding. A gateway's certificate counts only if it had 2 days left
  # in the last month, so that Istio's daily ones do not. CHANGE: lower the 14 days if your certificates renew
  # later.
  - alert: LatchkeyRunningOut
    expr: |
      min by (job, namespace, kind, name) (latchkey_expiry_timestamp_seconds) - time() < 14 * 86400
      or label_replace(
        min by (job, namespace) (latchkey_store_free_bytes / latchkey_store_capacity_bytes) < 0.1,
        "kind", "store_space", "", ""
      )
      or label_replace(
        min by (job, namespace) (envoy_server_days_until_first_cert_expiring) < 14
        and max_over_time((min by (job, namespace) (envoy_server_days_until_first_cert_expiring) < 36500)[30d:6h]) >= 2
        and on (job, namespace) latchkey_executions_in_flight,
        "kind", "gateway_certificate", "", ""
      )
    for: 15m
    labels: { severity: ticket }
    annotations:
      summary: A certificate, a token or the store's space will soon run out
      description: >-
        The {{ $labels.kind }} {{ $labels.name }} of {{ $labels.job }} runs out. Why: a certificate or token
        has less than 14 days left, or the store less than a tenth of its space. What to do: renew it, or give
        the store more room. Servers need no restart.
      runbook: docs/install.md
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/install.md
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyRunningOut'}" }}{{ end }}
