# Prometheus alerting rules for Latchkey. Copy this file next to your Prometheus, and add it to
# `rule_files`. Prometheus has to scrape the servers (`/metrics`, port 7071) and Envoy
# (`/stats/prometheus`) at least every 30 s. docs/metrics.md describes the metrics.
#
# severity: page    act now: clients get errors, or requests may have run twice
# severity: ticket  act on the next working day
#
# Alerts are grouped by `job` and `namespace`. Give each store with its servers and gateways its own
# job, as in docs/examples/prometheus.yaml, and keep the job's name when you replace instances. The
# comments give the reason for each threshold. Change those marked CHANGE if the reason does not fit
# your traffic.
#
# Alerts about missing servers and gateways remember them for 4 days, which covers a long weekend.
# If you remove some on purpose, silence the alert for that time. An alert that reads its own
# `ALERTS` series stays until the repair shows in the metrics.
#
# With several regions, give servers and gateways a `region` label. Otherwise a healthy region hides
# one that has lost the store. With one region, you need no label.
#
# Some alerts fire for each server, gateway or rule. To get one message for all of them, give
# Alertmanager's route `group_by: [ alertname, job, namespace ]`.
groups:
- name: latchkey-settings
  rules:
  # CHANGE: set `url` to your dashboard's address and `/docs`, as https://latchkey.bank.example/docs.
  # Each `runbook_url` then opens its section of the manual. Until then, it opens the alert in
  # Prometheus, at its `--web.external-url`. For links that work while all servers are down, use the
  # `docs` folder in your copy of this repository. On GitHub, its address ends with `/blob/main/docs`.
  - record: latchkey:docs
    expr: vector(1)
    labels: { url: "" }

# The server's own answer to "must I act?", as in `latchkey status`, the dashboard and notifications.
# If you take only one alert, take this one. The others name single causes, or see what no server can.
- name: latchkey-status
  rules:
  # After a start, no gateway has called yet, and during a rollout gateways differ. Both end within minutes.
  - alert: LatchkeyMustAct
    expr: max by (job, namespace) (latchkey_must_act) == 1
    for: 2m
    labels: { severity: page }
    annotations:
      summary: The status of Latchkey needs a person
      description: >-
        The status of {{ $labels.job }} has a finding, or cannot be read. Why: guarded requests get
        errors or pass unguarded, a key waits for a decision, or the store may lose keys. What to do:
        run `latchkey status`, or open the dashboard. Both name each finding with its remedy.
      runbook: docs/status.md#findings
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/status.md#findings
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyMustAct'}" }}{{ end }}

# Whether requests are still guarded. These faults can happen while every part looks healthy.
- name: latchkey-protection
  rules:
  # Requests have moved: guarded ones fell by a quarter and 10 more, and unguarded ones rose by half
  # of that number. A quiet night or a wave of logins does only one of the two. The alert then stays
  # until the guarded share is back at 90% of the week's, because the last hour soon looks normal.
  # If only some rules fail, their new share becomes normal after about five days, or earlier if
  # Prometheus has less than a week of history.
  # CHANGE: it needs about one request a minute. With fewer, set `on_unmatched: reject` and
  # `key.required`. LatchkeyRuleUnused finds a rule with a small part of the requests.
  - alert: LatchkeyProtectionLost
    expr: |
      (
        sum by (job, namespace) (increase(latchkey_first_executions[15m]))
          < 0.75 * sum by (job, namespace) (increase(latchkey_first_executions[1h] offset 30m)) / 4 - 10
        and
        sum by (job, namespace) (
          increase(latchkey_unmatched[15m]) + increase(latchkey_unkeyed[15m])
            + increase(latchkey_first_executions[15m]) / 2
        ) > sum by (job, namespace) (
          increase(latchkey_unmatched[1h] offset 30m) + increase(latchkey_unkeyed[1h] offset 30m)
            + increase(latchkey_first_executions[1h] offset 30m) / 2
        ) / 4
      ) or (
        max by (job, namespace) (last_over_time(ALERTS{alertname="LatchkeyProtectionLost", alertstate="firing"}[10m]))
        and sum by (job, namespace) (increase(latchkey_first_executions[7d])) > 0
        unless
        sum by (job, namespace) (rate(latchkey_first_executions[15m])) / sum by (job, namespace) (
          rate(latchkey_first_executions[15m]) + rate(latchkey_unmatched[15m]) + rate(latchkey_unkeyed[15m])
        ) > 0.9 * sum by (job, namespace) (rate(latchkey_first_executions[7d])) / sum by (job, namespace) (
          rate(latchkey_first_executions[7d]) + rate(latchkey_unmatched[7d]) + rate(latchkey_unkeyed[7d])
        )
      )
    for: 5m
    labels: { severity: page }
    annotations:
      summary: Requests that were guarded now run without protection
      description: >-
        The gateways of {{ $labels.job }} guard far fewer requests than usual, and pass more without
        protection. Their retries run again. Why: a rule no longer matches, because its path or host
        or that of the API has changed. Or clients no longer send keys, or a proxy removes them. What
        to do: if `latchkey_unmatched` rose, correct the rule's `match`. If `latchkey_unkeyed` rose,
        undo the latest change of the client or the proxy. Then check the service for duplicates.
        If you removed a rule on purpose, silence this alert for a week.
      runbook: docs/metrics.md#what-the-filter-counts
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/metrics.md#what-the-filter-counts
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyProtectionLost'}" }}{{ end }}
  # A rule that had 10 claims in half an hour now has none, and unguarded requests rose by a half to
  # three times that number. A larger rise has another cause, such as a wave of logins. A rule that
  # was also quiet at this time yesterday does not count. The alert stays until the rule has a claim.
  # Servers count the claims, and gateways the unguarded requests. Gateways in a Kubernetes namespace
  # without servers belong to the servers of their job, which is the second case.
  # CHANGE: if your unguarded requests vary by more than a rule has claims, it can miss that rule, or
  # take its pause for a fault. Give their routes the rule `off`, so that they are not counted.
  - alert: LatchkeyRuleUnused
    expr: |
      (
        sum by (job, namespace) (
          increase(latchkey_unmatched[30m]) - increase(latchkey_unmatched[1h] offset 45m) / 2
            + increase(latchkey_unkeyed[30m]) - increase(latchkey_unkeyed[1h] offset 45m) / 2
        ) / on (job, namespace) group_right () (
          sum by (job, namespace, rule) (increase(latchkey_claims_total[1h] offset 45m)) / 2 >= 10
            unless sum by (job, namespace, rule) (increase(latchkey_claims_total[30m] offset 1d)) == 0
        ) > 0.5 < 3
        unless on (job, namespace) ALERTS{alertname="LatchkeyProtectionLost"}
        or sum by (job) (
          increase(latchkey_unmatched[30m]) - increase(latchkey_unmatched[1h] offset 45m) / 2
            + increase(latchkey_unkeyed[30m]) - increase(latchkey_unkeyed[1h] offset 45m) / 2
          unless on (job, namespace) last_over_time(latchkey_build_info[4d])
          unless on (job, namespace) ALERTS{alertname="LatchkeyProtectionLost"}
        ) / on (job) group_right () (
          sum by (job, namespace, rule) (increase(latchkey_claims_total[1h] offset 45m)) / 2 >= 10
            unless sum by (job, namespace, rule) (increase(latchkey_claims_total[30m] offset 1d)) == 0
        ) > 0.5 < 3
        or (
          max by (job, namespace, rule) (last_over_time(ALERTS{alertname="LatchkeyRuleUnused", alertstate="firing"}[10m]))
          and sum by (job, namespace, rule) (increase(latchkey_claims_total[4d])) > 0
        )
      ) unless sum by (job, namespace, rule) (increase(latchkey_claims_total[30m])) > 0
    for: 5m
    labels: { severity: page }
    annotations:
      summary: A rule no longer guards its requests
      description: >-
        The rule {{ $labels.rule }} of {{ $labels.job }} has guarded no request for half an hour, and
        about as many more pass without protection. Their retries run again. Why: the rule no longer
        matches, or its clients no longer send keys. What to do: search the gateways' access logs for
        a `latchkey_outcome` of `unmatched` or `unkeyed`. Correct the rule's `match`, or undo the
        latest change of the client. Then check the service for duplicates. If you removed the rule
        on purpose, silence this alert for 4 days.
      runbook: docs/metrics.md#what-the-access-log-can-tell
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/metrics.md#what-the-access-log-can-tell
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyRuleUnused'}" }}{{ end }}
  # 1 for 20 guarded requests, for longer than the window, so that the restart of a server does not
  # count. It stays while there are no requests. CHANGE: raise both numbers if clients without a name
  # are normal.
  - alert: LatchkeyRequestsBypassed
    expr: |
      sum by (job, namespace) (rate(latchkey_bypassed[10m]))
        > 0.05 * sum by (job, namespace) (rate(latchkey_first_executions[10m]))
      or (
        sum by (job, namespace) (rate(latchkey_bypassed[10m]))
        and on (job, namespace) last_over_time(ALERTS{alertname="LatchkeyRequestsBypassed", alertstate="firing"}[10m])
        unless sum by (job, namespace) (rate(latchkey_first_executions[10m])) > 0
      )
    for: 15m
    labels: { severity: page }
    annotations:
      summary: Requests with keys run without protection
      description: >-
        The gateways of {{ $labels.job }} pass requests unguarded, although they have a key. Their
        retries run again. Why: a rule says `client.missing: bypass`, and authentication no longer
        names the client. Or it says `on_state_failure: pass`, and the server is down. What to do: if
        LatchkeyStateFailures is firing, start there. Otherwise undo the latest change of the
        authentication. Then check the service for duplicates.
      runbook: docs/identify.md
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/identify.md
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyRequestsBypassed'}" }}{{ end }}
  # An Envoy without the filter's metrics, in a job that has had them. 5 minutes: longer than a
  # gateway takes to start. CHANGE: if the job also has Envoys that need no filter, exclude them here.
  - alert: LatchkeyFilterMissing
    expr: |
      envoy_server_live == 1
      unless on (job, namespace, instance) latchkey_executions_in_flight
      and on (job, namespace) last_over_time(latchkey_executions_in_flight[4d])
    for: 5m
    labels: { severity: page }
    annotations:
      summary: A gateway runs without the filter
      description: >-
        {{ $labels.instance }} runs without the filter, so retries through it run again. Why: its
        configuration lacks the filter, or Envoy could not load the listener that has it. What to
        do: take this gateway out of rotation. Read its log, and compare its configuration with that
        of the others. Then check the service for duplicates.
      runbook: docs/metrics.md#what-envoy-counts
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/metrics.md#what-envoy-counts
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyFilterMissing'}" }}{{ end }}
  # For traffic that is too low for LatchkeyStateFailures: a failure now, another over 10 minutes
  # ago, and no success for 10 minutes. A restart is shorter. It stays until a new request runs.
  - alert: LatchkeyAllClaimsFail
    expr: |
      sum by (job, namespace, region) (increase(latchkey_state_failures[6h] offset 10m))
      and (
        sum by (job, namespace, region) (increase(latchkey_state_failures[5m])) > 0
          and sum by (job, namespace, region) (increase(latchkey_state_failures[6h] offset 10m)) > 0
        or max by (job, namespace, region) (last_over_time(ALERTS{alertname="LatchkeyAllClaimsFail", alertstate="firing"}[10m]))
      )
      unless sum by (job, namespace, region) (increase(latchkey_first_executions[10m])) > 0
    for: 3m
    labels: { severity: page }
    annotations:
      summary: No new request can claim its key
      description: >-
        All new requests with keys of {{ $labels.job }}{{ with $labels.region }} in {{ . }}{{ end }}
        get 503, or run without protection if the rule allows it. Why: the store's disk or memory is
        full, the store is read-only or down, the servers are down, or the token is wrong. What to
        do: read the server's log, which has the store's error. If the disk is full, add space, and
        do not delete the store's files. If that log has no error, look for `a call to the state
        failed` in Envoy's log. This alert ends when a request with a new key runs.
      runbook: docs/guarantees.md#stores-and-faults
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/guarantees.md#stores-and-faults
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyAllClaimsFail'}" }}{{ end }}

# Counted by the store. All its servers return the same number, so use max, never sum.
- name: latchkey-outcomes
  rules:
  # Any increase: with `hold` this counter stays at zero. The alert needs both expressions.
  # `increase` misses what was counted while servers were replaced or the store was down. The
  # difference to the value of half an hour ago misses what was counted after the store was wiped.
  # CHANGE: if rules use `reexecute` and their services deduplicate by the derived key, a few are
  # normal. Replace the zeros with your normal number.
  - alert: LatchkeySuspectedDuplicates
    expr: |
      max by (job, namespace) (increase(latchkey_suspected_duplicates_total[30m])) > 0
      or
      max by (job, namespace) (latchkey_suspected_duplicates_total)
        - max by (job, namespace) (last_over_time(latchkey_suspected_duplicates_total[1d] offset 30m)) > 0
    # The counter only rises, so there is no reason to wait.
    for: 0m
    labels: { severity: page }
    annotations:
      summary: Requests may have run twice
      description: >-
        About {{ $value | printf "%.0f" }} requests may have run twice in the last half hour. Why: a
        rule uses `reexecute` and the service did not respond, or a gateway died or was
        disconnected for longer than a lease. Retries of keys that an operator released do not count.
        What to do: open the dashboard's page May have run twice, or run `latchkey duplicates`.
        Check in your service, by each label or upstream key, whether the request ran twice. Undo
        the duplicates, and mark the entries as checked. If the number
        keeps rising, repair the service first or set the rule to `hold`. Retries are then
        rejected, and nothing else runs twice. A huge number after a failover of the store is not a
        count: the store has lost data, and retries of lost requests may have run again.
      runbook: docs/duplicates.md
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/duplicates.md
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeySuspectedDuplicates'}" }}{{ end }}
  # It ends with the acknowledgement, which is in the store, so a restart does not end it.
  - alert: LatchkeyStoreLostData
    expr: max by (job, namespace) (latchkey_store_loss_open) > 0
    for: 0m
    labels: { severity: page }
    annotations:
      summary: The store has lost data
      description: >-
        The store of {{ $labels.job }} lacks keys that it had. Their retries run again, unless the
        rule says `on_store_loss: reject`. Then all its new requests get 503. Why: the store was
        emptied, restored, replaced or damaged, or it failed over to a replica that lagged behind.
        What to do: the server's log and `latchkey store check` name the missing time. Restore your
        latest backup, and tell the owners of the services. Then run `latchkey store acknowledge`.
      runbook: docs/backups.md#if-the-store-has-lost-data
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/backups.md#if-the-store-has-lost-data
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyStoreLostData'}" }}{{ end }}
  # Any increase: a store that keeps its data never causes this.
  - alert: LatchkeyRecordsRestored
    expr: max by (job, namespace) (increase(latchkey_restored_total[30m])) > 0
    # The counter only rises, so there is no reason to wait.
    for: 0m
    labels: { severity: page }
    annotations:
      summary: The store has lost records
      description: >-
        The store lost about {{ $value | printf "%.0f" }} records of running requests. The gateways
        restored them. Records of finished requests cannot be restored: their retries run again.
        LatchkeyStoreLostData has more. Why: the store was wiped, evicts keys, or failed over to a replica that
        lagged behind. What to do: check whether the number keeps rising. Redis needs
        `maxmemory-policy noeviction` and free memory. After a failover, check whether you can still
        read the old primary. Tell the owners of the services when the store lost records, so that
        they can look for duplicates of older requests.
      runbook: docs/guarantees.md#what-happens-when-something-dies
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/guarantees.md#what-happens-when-something-dies
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyRecordsRestored'}" }}{{ end }}
  # 20 in 15 minutes: more than one a minute, which is too many to check by hand. A service or a
  # gateway is failing. CHANGE with your traffic, in both places. The counter includes keys that the
  # service decides without you. So where servers have `--ask`, the second part counts instead by how
  # many the keys that need a decision have grown.
  - alert: LatchkeyManyKeysHeld
    expr: |
      (
        max by (job, namespace) (increase(latchkey_holds_total[15m])) > 20
        unless on (job, namespace) last_over_time(latchkey_asking_keys{rule!=""}[15m])
      ) or (
        sum by (job, namespace) (max by (job, namespace, rule) (latchkey_held_keys))
        - min_over_time((sum by (job, namespace) (max by (job, namespace, rule) (latchkey_held_keys)))[15m:1m]) > 20
        and on (job, namespace) last_over_time(latchkey_asking_keys{rule!=""}[15m])
      )
    # The counter only rises, so there is no reason to wait.
    for: 0m
    labels: { severity: page }
    annotations:
      summary: Many requests end with an unknown outcome
      description: >-
        About {{ $value | printf "%.0f" }} requests ended with an unknown outcome in the last 15
        minutes. Their retries get 409 until you release or resolve the keys. Why: a service
        returns 500, 502, 503 or 504, is too slow, or closes connections without a response. Or
        gateways died while requests were running. What to do: repair the service or the gateway
        first, because every new request may add a key. Do not set the rule to `reexecute` to get
        rid of the keys: requests may run twice. Then continue with LatchkeyKeysHeld, which names
        the rules.
      runbook: docs/stuck-keys.md
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/stuck-keys.md
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyManyKeysHeld'}" }}{{ end }}
  # A deploy's few seconds without answers do not count: the server waits a minute before it sets the gauge.
  - alert: LatchkeyQuestionsUnanswered
    expr: max by (job, namespace, rule) (latchkey_ask_address_failing) > 0
    for: 0m
    labels: { severity: page }
    annotations:
      summary: A service does not answer questions
      description: >-
        The address for questions of the rule {{ $labels.rule }} has given no valid answer for a
        minute. Requests with an unknown outcome stay held, and their clients wait. Why: the service
        is down, or its endpoint has moved, rejects the signature or sends another format. What to
        do: `latchkey status` shows the last failure. Repair the endpoint. The server goes on asking,
        so you need not decide these keys.
      runbook: docs/asking.md
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/asking.md
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyQuestionsUnanswered'}" }}{{ end }}
  # Any key: each needs a decision. The alert ends when all keys of the rule have one, or expired. It
  # stays while no server reports the number. Route or silence it by `rule`. All rules have the same
  # text, so Alertmanager's `group_by` from above makes one ticket of them.
  - alert: LatchkeyKeysHeld
    expr: |
      max by (job, namespace, rule) (latchkey_held_keys) > 0
      or (
        max by (job, namespace, rule) (last_over_time(latchkey_held_keys[4d]))
        and on (job, namespace, rule) ALERTS{alertname="LatchkeyKeysHeld", alertstate="firing"}
        unless on (job, namespace) latchkey_held_keys
      )
    for: 5m
    labels: { severity: ticket }
    annotations:
      summary: Keys need a decision
      description: >-
        We could not confirm the result of some requests. The rules with the most keys are
        {{ range $i, $it := printf "topk(10, max by (rule) (latchkey_held_keys{job=%q, namespace=%q}) > 0)" $labels.job $labels.namespace | query | sortByLabel "rule" -}}
        {{ if $i }}, {{ end }}{{ or $it.Labels.rule "others" }} ({{ $it.Value }}){{ else }}unknown while no server reports them{{ end }}.
        Their retries get 409, and nothing runs again. Why: the rule uses `hold`, and a response was
        lost, the service returned 500, 502, 503 or 504, or a gateway died. If the rule uses `ask`,
        the key's page says why the service has not decided it. What to do: this can
        wait until morning. Check in the service, by the upstream key, whether each
        request went through. Then resolve or release its key with `latchkey keys` or in the
        dashboard. Keys without a decision expire after `held_ttl_s`. If you need more time, run
        `latchkey keys keep`.
      runbook: docs/stuck-keys.md
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/stuck-keys.md
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyKeysHeld'}" }}{{ end }}
  # Like LatchkeyKeysHeld, for keys that have used all their attempts. It looks at latchkey_held_keys to
  # see whether servers count, so that it also ends after a rollback to servers without the new gauge.
  - alert: LatchkeyKeysOutOfAttempts
    expr: |
      max by (job, namespace, rule) (latchkey_exhausted_keys) > 0
      or (
        max by (job, namespace, rule) (last_over_time(latchkey_exhausted_keys[4d]))
        and on (job, namespace, rule) ALERTS{alertname="LatchkeyKeysOutOfAttempts", alertstate="firing"}
        unless on (job, namespace) latchkey_held_keys
      )
    for: 5m
    labels: { severity: ticket }
    annotations:
      summary: Keys are out of attempts
      description: >-
        Some requests ran `retry.attempts_max` times without a known result. Their retries get 409,
        and nothing runs again. Why: each attempt timed out, got an error such as 500, or lost its
        gateway. What to do: this can wait until morning. Find the keys with
        `latchkey keys list --stuck`. Check in the service, by the upstream key, whether
        each request went through. Then resolve or release its key. Keys without a decision expire
        after `held_ttl_s`. If you need more time, run `latchkey keys keep`.
      runbook: docs/stuck-keys.md
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/stuck-keys.md
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyKeysOutOfAttempts'}" }}{{ end }}
  # Any event, for 4 days, also while no server can be scraped.
  - alert: LatchkeyEventsRefused
    expr: |
      time() - max by (job, namespace) (last_over_time(latchkey_last_refused_event_timestamp_seconds[4d])) < 4 * 86400
    for: 0m
    labels: { severity: ticket }
    annotations:
      summary: Events did not reach your service
      description: >-
        A gateway refused an event {{ $value | humanizeDuration }} ago. The latest rules are
        {{ range $i, $it := printf "bottomk(10, time() - max by (rule, reason) (last_over_time(latchkey_last_refused_event_timestamp_seconds{job=%q, namespace=%q}[4d])) < 4 * 86400)" $labels.job $labels.namespace | query | sortByLabel "rule" -}}
        {{ if $i }}, {{ end }}{{ $it.Labels.rule }} ({{ $it.Labels.reason }}){{ end }}.
        Why: no retry of these events can pass, or their sender does not retry.
        A request without an id can also come from a stranger. What to do: the dashboard's overview
        links to the events with their ids, and to what to change. Then have the sender deliver them
        again, and silence this alert. Some senders keep events for only three days.
      runbook: docs/events.md#refused-events
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/events.md#refused-events
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyEventsRefused'}" }}{{ end }}
  # Any increase: `held_ttl_s` should be longer than you need for a decision. It stays for 4 days, so
  # that you see it on the next working day.
  - alert: LatchkeyExpiredUnresolved
    expr: max by (job, namespace) (increase(latchkey_expired_unresolved_total[4d])) > 0
    for: 5m
    labels: { severity: ticket }
    annotations:
      summary: Keys expired before their outcome was known
      description: >-
        About {{ $value | printf "%.0f" }} keys expired in the last 4 days, and their requests may
        have had an effect. If a client retries now, the request runs as a new one. Why: no operator
        made a decision within `held_ttl_s`, or the client did not retry an unknown outcome within
        `ttl_s`. What to do: `latchkey audit --action expire` lists the keys with their labels and
        upstream keys. Find the requests in the service, and tell the clients the results. Then
        look for warnings in `latchkey keys list --stuck`, and give those keys more time with
        `latchkey keys keep`. A higher `held_ttl_s` helps only new keys. Then silence this alert.
      runbook: docs/stuck-keys.md#when-a-stuck-key-expires
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/stuck-keys.md#when-a-stuck-key-expires
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyExpiredUnresolved'}" }}{{ end }}

# The servers. A dead server has no metrics, so these alerts look for missing ones.
- name: latchkey-server
  rules:
  # 2 minutes: a restart takes seconds, and a single scrape may fail.
  - alert: LatchkeyServersAbsent
    expr: |
      count by (job, namespace) (last_over_time(latchkey_build_info[4d]))
        unless count by (job, namespace) (latchkey_build_info)
      or on () absent(latchkey_build_info)
    for: 2m
    labels: { severity: page }
    annotations:
      summary: Prometheus sees no Latchkey server
      description: >-
        Prometheus gets no metrics from any server{{ with $labels.job }} of {{ . }}{{ end }}.
        Why: all servers are down, or Prometheus cannot
        reach port 7071 (`metrics_listen`, by default only on loopback). What to do: check
        LatchkeyStateFailures and whether clients get 503. If they do, the servers are down: read
        the end of their logs. Exit code 2 means an invalid configuration, 1 an unusable store or
        address. Start a server: it needs no local data, and gateways then store the outcomes of
        running requests. If the servers are up, repair the scraping. Until then, no other alert
        about servers and outcomes can fire.
      runbook: docs/guarantees.md#what-happens-when-something-dies
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/guarantees.md#what-happens-when-something-dies
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyServersAbsent'}" }}{{ end }}
  # Fewer than the highest number that lasted for an hour. A rollout that adds a server for some
  # minutes does not count. CHANGE: with autoscaling, compare with your minimum instead.
  - alert: LatchkeyServerLost
    expr: |
      count by (job, namespace) (latchkey_build_info)
        < max_over_time(min_over_time((count by (job, namespace) (latchkey_build_info))[1h:30m])[4d:1h])
    # Longer than it takes to replace a server.
    for: 10m
    labels: { severity: ticket }
    annotations:
      summary: Fewer Latchkey servers than before
      description: >-
        Prometheus sees only {{ $value }} servers of {{ $labels.job }}. Why: a server died, cannot
        be scraped, or was removed on purpose. What to do: nothing is lost, because the other
        servers do its work. Make sure that at least two are running. Read the log of the missing
        server, and start it again. If you removed it on purpose, silence this alert for 4 days.
      runbook: docs/guarantees.md#what-happens-when-something-dies
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/guarantees.md#what-happens-when-something-dies
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyServerLost'}" }}{{ end }}
  # A store counts as down after 3 s without a response. The alert waits 1 minute more, because a
  # failover can take half of it.
  - alert: LatchkeyStoreDown
    expr: |
      max by (job, namespace, region) (latchkey_store_up) == 0
      unless max by (job, namespace, region) (latchkey_store_unwritable) == 1
    for: 1m
    labels: { severity: page }
    annotations:
      summary: The store is down
      description: >-
        No server of {{ $labels.job }}{{ with $labels.region }} in {{ . }}{{ end }}
        can reach the store. Requests with keys get 503 and do not
        run. If a rule says `on_state_failure: pass`, they run without protection. Why: the store or
        the network to it is down, or the store hangs. A Redis also counts as down if it is a replica,
        or has too few replicas. Redis also exits if its disk is full. What to
        do: `/readyz` and the server's log have the error. Bring
        the store back with its data. Gateways then store the outcomes of running requests. Do not
        replace it with an empty store: all retries would run again.
      runbook: docs/guarantees.md#what-happens-when-something-dies
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/guarantees.md#what-happens-when-something-dies
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyStoreDown'}" }}{{ end }}
  # Servers try to write even without requests. 1 minute: a store can be read-only during a failover.
  # On a full disk, a write still succeeds now and then. So the alert stays while less than 1% is free.
  - alert: LatchkeyStoreUnwritable
    expr: |
      max by (job, namespace, region) (latchkey_store_unwritable) == 1
      unless max by (job, namespace, region) (latchkey_store_up) == 1
      or max by (job, namespace, region) (
        latchkey_store_free_bytes / latchkey_store_capacity_bytes < 0.01
        and max_over_time(latchkey_store_unwritable[30m]) == 1
      )
    for: 1m
    labels: { severity: page }
    annotations:
      summary: The store is full, or rejects writes
      description: >-
        The store of {{ $labels.job }}{{ with $labels.region }} in {{ . }}{{ end }} responds, but
        takes no new keys. New requests get 503, or run without protection if the rule allows it.
        Why: its disk is full, Redis has reached `maxmemory`, or the store is read-only. What to do:
        the server's log and `/readyz` on port 7070 say which. Add disk space, raise `maxmemory`, or make the store
        writable. Do not delete its files or keys, and do not turn on eviction: retries would run again.
      runbook: docs/guarantees.md#stores-and-faults
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/guarantees.md#stores-and-faults
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyStoreUnwritable'}" }}{{ end }}
  # Less than 10% is free. Or less than half, and the last day's growth fills the rest within 4 days.
  # A new store grows until its first keys expire, so growth counts only from its third day.
  # CHANGE: if `ttl_s` is above a day, add the difference to `offset 2d`. Postgres, and Redis without
  # `maxmemory`, do not report their space. Watch their machines, and the disk of every Redis.
  - alert: LatchkeyStoreNearlyFull
    expr: |
      min by (job, namespace) (latchkey_store_free_bytes / latchkey_store_capacity_bytes) < 0.1
      or (
        min by (job, namespace) (latchkey_store_free_bytes / latchkey_store_capacity_bytes) < 0.5
        and predict_linear((min by (job, namespace) (latchkey_store_free_bytes))[1d:1h], 4 * 86400) < 0
        and min by (job, namespace) (last_over_time(latchkey_store_free_bytes[1h] offset 2d))
      )
    for: 15m
    labels: { severity: ticket }
    annotations:
      summary: The store will soon be full
      description: >-
        The store of {{ $labels.job }} has {{ $value | humanizePercentage }} of its disk or
        `maxmemory` left. When it is full, all new requests get 503. Why: more requests, larger
        responses, a longer `ttl_s`, or other files on the disk. What to do: run `latchkey store size`.
        Add disk space, or raise `maxmemory`. A SQLite file reuses space, but does not shrink.
      runbook: docs/data.md#how-large
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/data.md#how-large
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyStoreNearlyFull'}" }}{{ end }}
  # Other servers reach the store. Load balancing by `/readyz` has time to skip this one.
  - alert: LatchkeyServerNotReady
    expr: |
      latchkey_store_up == 0
      unless on (job, namespace, region) max by (job, namespace, region) (latchkey_store_up) == 0
    for: 5m
    labels: { severity: ticket }
    annotations:
      summary: One server cannot use the store
      description: >-
        {{ $labels.instance }} cannot reach the store or write to it, but other servers can. Why: its
        network, its credentials, or an outdated address that leads to a replica. What to do: make
        sure that Envoy's cluster checks `/readyz`, so that gateways skip this server. Otherwise stop
        it: the other servers do its work. Its log names the failure.
      runbook: docs/server.md
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/server.md
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyServerNotReady'}" }}{{ end }}
  # 1 in 100: gateways retry, so clients do not notice single failures.
  - alert: LatchkeyBatchesUnavailable
    expr: |
      sum by (job, namespace, region) (rate(latchkey_batches_total{result="unavailable"}[5m]))
        / sum by (job, namespace, region) (rate(latchkey_batches_total[5m])) > 0.01
    for: 10m
    labels: { severity: ticket }
    annotations:
      summary: Servers return 503 to the gateways
      description: >-
        {{ $value | humanizePercentage }} of the batches of {{ $labels.job }}{{ with $labels.region }} in {{ . }}{{ end }}
        got 503. Why: the store's disk or memory is full, the store is slow or fails sometimes, or
        more than 256 batches wait at one server. What to do: read the server's log, which has the
        store's error. If the disk is full, add space. Otherwise check the store's latency, its disk
        (SQLite flushes with every transaction) or the duration of its commands (Redis). More
        servers help only if the store is healthy and the servers are busy.
      runbook: docs/limits.md#the-server
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/limits.md#the-server
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyBatchesUnavailable'}" }}{{ end }}
  # Any for 10 minutes: correctly configured gateways never cause this. Rotating tokens and upgrades
  # take less time.
  - alert: LatchkeyBatchesRefused
    expr: |
      sum by (job, namespace, result) (rate(latchkey_batches_total{result=~"invalid|unauthorised"}[5m])) > 0
    for: 10m
    labels: { severity: ticket }
    annotations:
      summary: A server rejects calls from gateways
      description: >-
        Servers reject batches as `{{ $labels.result }}`. Why: `unauthorised` means that the server
        does not have the token of a gateway, or that the caller is not a gateway. `invalid` means a
        filter of another version, or not a filter. What to do: find the gateways with
        LatchkeyStateFailures or LatchkeyGatewayCutOff. All their requests with keys fail. Give them
        a token that the servers have, or the same version as the others. If no gateway fails,
        another program calls the state endpoint: check who can reach it.
      runbook: docs/server-details.md#the-token
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/server-details.md#the-token
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyBatchesRefused'}" }}{{ end }}
  # Any increase: servers only meet unknown records while versions are mixed. The record stays without
  # further retries, so the alert stays for 4 days.
  - alert: LatchkeyRecordsUnreadable
    expr: sum by (job, namespace) (increase(latchkey_operations_total{result="unreadable"}[4d])) > 0
    for: 5m
    labels: { severity: ticket }
    annotations:
      summary: A server cannot read records in the store
      description: >-
        About {{ $value | printf "%.0f" }} operations in the last 4 days found a record that the
        server cannot read. Requests cannot claim these keys, and the records were not changed. Why:
        a newer version of Latchkey or another program has written to this store. What to do: run
        the newest version on all servers. If you already do, find out what else writes to the
        store. Copy the store before you remove anything. Then silence this alert.
      runbook: docs/metrics.md#what-this-server-counts
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/metrics.md#what-this-server-counts
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyRecordsUnreadable'}" }}{{ end }}
  # Any jump, for 4 days: it takes a moment, but you need to see it on the next working day.
  - alert: LatchkeyStoreClockJumped
    expr: max by (job, namespace) (increase(latchkey_store_clock_jumps_total[4d])) > 0
    for: 0m
    labels: { severity: ticket }
    annotations:
      summary: The store's clock jumped
      description: >-
        The clock of the store of {{ $labels.job }} jumped by more than 2 s in the last 4 days. After
        a jump forward, keys expire early, and their retries run again. Why: the time was set, a
        virtual machine was paused, or the store failed over to a machine with another time. What to
        do: find the size of the jump in the server's log, and repair the time synchronisation of the
        store's machine. After a jump of over an hour, you have six hours for that before stuck keys
        and the audit log expire by the wrong time. If the jump is close to a rule's `ttl_s` or
        larger, check the service for duplicates. Then silence this alert.
      runbook: docs/guarantees.md#stores-and-faults
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/guarantees.md#stores-and-faults
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyStoreClockJumped'}" }}{{ end }}
  # 13107 is 80% of the limit, 16384. Further connections wait in the kernel.
  - alert: LatchkeyConnectionsNearLimit
    expr: latchkey_connections > 13107
    for: 10m
    labels: { severity: ticket }
    annotations:
      summary: A server is close to its connection limit
      description: >-
        {{ $labels.instance }} has {{ $value }} of 16384 connections. Why: there are too many
        gateways for one server, or a client opens connections and does not close them. What to do:
        add a server to the gateways' cluster. At the limit, further gateways wait, and their
        clients get 503.
      runbook: docs/limits.md#the-server
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/limits.md#the-server
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyConnectionsNearLimit'}" }}{{ end }}

# The gateways, from Envoy's statistics.
- name: latchkey-gateways
  rules:
  # 1 in 20: more than the restart of a server causes. And 6 in two minutes, so that a single
  # request in a quiet night does not page: LatchkeyStoreDown finds the cause without requests.
  # Failures that end within two minutes do not page.
  - alert: LatchkeyStateFailures
    expr: |
      sum by (job, namespace, region) (rate(latchkey_state_failures[2m]))
        / (
          sum by (job, namespace, region) (rate(latchkey_state_failures[2m]))
          + sum by (job, namespace, region) (rate(latchkey_first_executions[2m]))
          + sum by (job, namespace, region) (rate(latchkey_reexecutions[2m]))
          + sum by (job, namespace, region) (rate(latchkey_replays[2m]))
          + sum by (job, namespace, region) (rate(latchkey_conflicts[2m]))
        ) > 0.05
      and sum by (job, namespace, region) (rate(latchkey_state_failures[2m])) > 0.05
    for: 2m
    labels: { severity: page }
    annotations:
      summary: Gateways cannot reach the server, and reject requests
      description: >-
        {{ $value | humanizePercentage }} of the requests with keys of {{ $labels.job }}{{ with $labels.region }} in {{ . }}{{ end }}
        could not claim their key. They got 503, or ran without protection if the rule allows it.
        Why: the store's disk or memory is full, the servers or the store are down or slower than
        `state.timeout_ms`, the network is broken, or the token is wrong. What to do: if
        LatchkeyStoreDown, LatchkeyStoreUnwritable or LatchkeyServersAbsent is firing, start there.
        Otherwise read the
        server's log, which has the store's error. If it has none, look for `a call to the state
        failed` in Envoy's log, and check the health of the cluster in `state.cluster`. Requests
        that got 503 did not run: clients can retry with the same key.
      runbook: docs/guarantees.md#what-happens-when-something-dies
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/guarantees.md#what-happens-when-something-dies
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyStateFailures'}" }}{{ end }}
  # An idle worker calls every 10 s, and a gateway has at least two (one is Envoy's main thread). A
  # disconnected gateway therefore fails at least 0.2 calls a second. The threshold is half of that.
  - alert: LatchkeyGatewayCutOff
    expr: sum by (job, namespace, instance) (rate(latchkey_state_calls_failed[2m])) > 0.1
    for: 5m
    labels: { severity: ticket }
    annotations:
      summary: A gateway cannot reach the server
      description: >-
        {{ $labels.instance }} fails {{ $value | printf "%.2f" }} calls to the server a second. Why:
        it cannot reach the servers, its token is wrong, or the servers are slower than
        `state.timeout_ms`. What to do: if only one gateway fails, take it out of rotation. It
        stores its outcomes when it is connected again, unless another gateway has taken over. Its
        log has the reason (`a call to the state failed`). For a 503, the server's log has more, such
        as a full disk. If all gateways fail, continue with LatchkeyStateFailures.
      runbook: docs/guarantees.md#what-happens-when-something-dies
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/guarantees.md#what-happens-when-something-dies
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyGatewayCutOff'}" }}{{ end }}
  # Any for 10 minutes: after a short failure of the store, gateways store the outcomes a moment
  # later.
  - alert: LatchkeyAnswersUnstored
    expr: sum by (job, namespace, region) (rate(latchkey_unstored[5m])) > 0
    for: 10m
    labels: { severity: ticket }
    annotations:
      summary: Clients get responses before they are stored
      description: >-
        {{ $value | printf "%.2f" }} responses a second have `Idempotency-Status: unstored`. The
        gateway retries storing them. If it dies before that, the outcome is unknown, and the rule's
        `on_ambiguous` decides what a retry gets. Why: the server is down or slow, or the gateway is
        at its limits. What to do: do not restart these gateways until
        a server is back and `latchkey drain` has succeeded. Otherwise you lose the outcomes that are
        not stored yet. Then continue with LatchkeyStateFailures.
      runbook: docs/problems.md
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/problems.md
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyAnswersUnstored'}" }}{{ end }}
  # Any: an attacker can write to the store, or to the connection to it. No metric shows that the
  # attacker is gone, so the alert stays for a day.
  - alert: LatchkeyResponseForged
    expr: sum by (job, namespace, instance) (increase(latchkey_forged[1d])) > 0
    for: 0m
    labels: { severity: page }
    annotations:
      summary: A stored response was changed
      description: >-
        {{ $labels.instance }} rejected a stored response, because it does not belong to the request.
        The client got 503, and nothing ran. Why: it was changed in the store, or on the way from it.
        A gateway with another secret under the same id is a harmless reason. What to do: compare the
        secrets of the gateways. If they are equal, treat the store as compromised. Then silence
        this alert.
      runbook: docs/security.md
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/security.md
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyResponseForged'}" }}{{ end }}
  # A few are normal while a change rolls out. CHANGE: set `for` above the time of your rollouts.
  - alert: LatchkeyRuleChanged
    expr: sum by (job, namespace) (rate(latchkey_rule_changed[5m])) > 0
    for: 15m
    labels: { severity: page }
    annotations:
      summary: Retries fail after a change of the configuration
      description: >-
        Retries get 503 instead of their response. Nothing runs twice. Why: some gateways still have
        the old configuration, or the new one lacks the secret or the fingerprint of stored keys.
        What to do: finish the rollout. If all gateways have the same configuration, run
        `latchkey check new.json --against old.json`, and add what it prints.
      runbook: docs/check.md#before-a-change
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/check.md#before-a-change
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyRuleChanged'}" }}{{ end }}
  # Some clients always reuse keys, so this compares with the hour before.
  # CHANGE: 10 in 10 minutes, on top of five times the usual number.
  - alert: LatchkeyMismatchesJumped
    expr: >-
      sum by (job, namespace) (increase(latchkey_mismatches[10m]))
      > 10 + 5 * (
        sum by (job, namespace) (increase(latchkey_mismatches[1h] offset 10m)) / 6
        or 0 * sum by (job, namespace) (latchkey_mismatches)
      )
    for: 2m
    labels: { severity: page }
    annotations:
      summary: Many more requests than usual do not match their key
      description: >-
        Clients get 422. If they then use a new key, requests may run twice. Why: the API's host or path
        has changed, or a client changes its requests between retries. What to do: undo the latest
        change of the gateway or the client. Then check the service for duplicates.
      runbook: docs/problems.md
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/problems.md
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyMismatchesJumped'}" }}{{ end }}
  # Any: the next restart can turn it into an outage. A file that is not valid YAML counts as a
  # `failure`, and so does a lost connection to a control plane. CHANGE: remove that line if you
  # have a control plane. `increase` misses a rejection at the start, which the third line finds. The
  # alert stays until an update succeeds, or Envoy restarts without a rejection.
  - alert: LatchkeyListenerRejected
    expr: |
      increase(envoy_listener_manager_lds_update_rejected[10m]) > 0
      or increase(envoy_listener_manager_lds_update_failure[10m]) > 0
      or (envoy_listener_manager_lds_update_rejected > 0 and envoy_listener_manager_lds_update_success == 0)
      or (
        last_over_time(envoy_listener_manager_lds_update_rejected[10m])
          + last_over_time(envoy_listener_manager_lds_update_failure[10m]) > 0
        and on (job, namespace, instance) ALERTS{alertname="LatchkeyListenerRejected", alertstate="firing"}
        unless increase(envoy_listener_manager_lds_update_success[10m]) > 0
      )
    for: 0m
    labels: { severity: page }
    annotations:
      summary: Envoy did not accept its new listeners
      description: >-
        {{ $labels.instance }} keeps its old listeners. After a restart it has no port for clients,
        although `/ready` returns 200. Why: the new configuration is invalid, or the filter does not
        start with it. What to do: do not restart Envoy. Find the reason in its log, and correct the
        configuration. This alert ends within 10 minutes after Envoy accepts an update.
      runbook: docs/metrics.md#what-envoy-counts
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/metrics.md#what-envoy-counts
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyListenerRejected'}" }}{{ end }}
  # Any for 5 minutes: clients get 503 although the service may be healthy.
  - alert: LatchkeyGatewayOverloaded
    expr: sum by (job, namespace, instance) (rate(latchkey_overloads[5m])) > 0
    for: 5m
    labels: { severity: page }
    annotations:
      summary: A gateway is at its limit and rejects requests
      description: >-
        {{ $labels.instance }} rejects {{ $value | printf "%.2f" }} requests a second before they
        run. Why: a worker has reached `limits.executions_max` (4096 by default) or
        `limits.bytes_max`. Usually the service is slow, or the server is slow and outcomes wait to
        be stored. High traffic is a rare cause. What to do: compare running attempts with first
        attempts in Grafana. If only running attempts grow, the service or the server is
        slow: repair it, or lower `execute.timeout_ms`. If both grow, add gateways. Raise a limit
        only if the machine has enough memory.
      runbook: docs/filter.md#fields
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/filter.md#fields
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyGatewayOverloaded'}" }}{{ end }}
  # 1 in 10 first attempts, for 15 minutes. Budgets reject retries in an outage, and their window
  # is 10 s. If this takes so long, the outage lasts, or the budget is too small for normal traffic.
  - alert: LatchkeyRetriesOverBudget
    expr: |
      sum by (job, namespace) (rate(latchkey_over_budget[5m]))
        > 0.1 * sum by (job, namespace) (rate(latchkey_first_executions[5m]))
    for: 15m
    labels: { severity: ticket }
    annotations:
      summary: A retry budget has rejected retries for 15 minutes
      description: >-
        {{ $value | printf "%.2f" }} retries a second are rejected, because too many others ran.
        Nothing runs twice, and no key is lost. Why: a service fails, so most requests need a
        retry. Or a client retries without waiting. Or the budget is too small. What to do: check
        the service, and repair it. Do not disable the budget while the service is down: the
        retries would keep it down. If the service is healthy, wait until the budget has let all
        waiting retries through. Raise `ratio` if the service can handle more.
      runbook: docs/rule-details.md#retry-budgets
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/rule-details.md#retry-budgets
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyRetriesOverBudget'}" }}{{ end }}
  # 1 in 5, and 0.1 a second, so that a few at night do not count. Conflicts come from clients that
  # retry before they get the response. They are rare if the timeouts fit.
  - alert: LatchkeyConflictRateHigh
    expr: |
      sum by (job, namespace) (rate(latchkey_conflicts[15m]))
        / (
          sum by (job, namespace) (rate(latchkey_conflicts[15m]))
          + sum by (job, namespace) (rate(latchkey_first_executions[15m]))
          + sum by (job, namespace) (rate(latchkey_reexecutions[15m]))
          + sum by (job, namespace) (rate(latchkey_replays[15m]))
        ) > 0.2
      and sum by (job, namespace) (rate(latchkey_conflicts[15m])) > 0.1
    for: 15m
    labels: { severity: ticket }
    annotations:
      summary: Many clients retry while their request is still running
      description: >-
        {{ $value | humanizePercentage }} of the requests with keys get 409, because another request
        with the same key is still running. Why: the service is slower than the clients' timeout.
        Or a client uses one key for all its requests (reused keys rise too). Or a gateway died, and
        its leases have not ended yet. What to do: compare the service's latency with the clients'
        timeout. If the service is slow, repair it. Otherwise find the client on the dashboard's
        Rejections page, or with `latchkey stats --by client`. If requests are always slow, set
        `on_conflict: wait`: clients then get the response instead of 409.
      runbook: docs/rule-details.md#duplicates-that-wait
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/rule-details.md#duplicates-that-wait
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyConflictRateHigh'}" }}{{ end }}
  # Workers call every 10 s even without requests. Servers count them for a minute.
  - alert: LatchkeyGatewaysSilent
    expr: max by (job, namespace) (latchkey_gateway_workers) == 0
    for: 3m
    labels: { severity: page }
    annotations:
      summary: No gateway calls the server
      description: >-
        No gateway has called a server of {{ $labels.job }} for four minutes. Why: Envoy is down,
        cannot reach the servers, or runs without the filter. Without the filter, requests run
        **without protection**. What to do: send a request with a key through the gateway. If you
        get 503 `idempotency-state-unavailable`, the gateway is disconnected: check its cluster and
        network. If a retry has no `Idempotent-Replayed` header, the filter is missing: check
        whether Envoy's configuration was replaced, and restore it at once. Silence this alert while
        you have no gateways yet.
      runbook: docs/metrics.md#what-this-server-counts
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/metrics.md#what-this-server-counts
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyGatewaysSilent'}" }}{{ end }}
  # 70% of the median of the last hour. Replacing one gateway does not count, unless you have only
  # two or three. The expression takes the highest number of all servers, so that a lost server does
  # not look like lost gateways. The alert then stays until 70% of the highest number that lasted
  # for an hour are back. So autoscaling in small steps does not start it.
  - alert: LatchkeyGatewaysFewer
    expr: |
      max by (job, namespace) (latchkey_gateway_workers)
        < 0.7 * quantile_over_time(0.5, (max by (job, namespace) (latchkey_gateway_workers))[1h:1m])
      or (
        max by (job, namespace) (latchkey_gateway_workers)
          < 0.7 * max_over_time(min_over_time((max by (job, namespace) (latchkey_gateway_workers))[1h:30m])[4d:1h])
        and on (job, namespace) last_over_time(ALERTS{alertname="LatchkeyGatewaysFewer", alertstate="firing"}[30m])
      )
    for: 10m
    labels: { severity: ticket }
    annotations:
      summary: Fewer gateways than before
      description: >-
        Only {{ $value }} workers of gateways call {{ $labels.job }}, far fewer than before.
        Why: gateways died, are disconnected, run without the filter, or were removed on
        purpose. What to do: if LatchkeyGatewayCutOff is firing, start there. Otherwise find the
        Envoys that are missing, and check that all others still have the filter in their
        configuration. Without it, requests run without protection. Requests that ran on a dead
        gateway appear as keys that need a decision or as requests that may have run twice.
      runbook: docs/guarantees.md#what-happens-when-something-dies
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/guarantees.md#what-happens-when-something-dies
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyGatewaysFewer'}" }}{{ end }}
  # 5 minutes: longer than a gateway takes to start.
  - alert: LatchkeyGatewayMetricsAbsent
    expr: |
      count by (job, namespace) (last_over_time(latchkey_executions_in_flight[4d]))
        unless count by (job, namespace) (latchkey_executions_in_flight)
      or on () absent(latchkey_executions_in_flight)
    for: 5m
    labels: { severity: ticket }
    annotations:
      summary: Prometheus sees no gateway
      description: >-
        Prometheus gets the filter's metrics from no Envoy{{ with $labels.job }} of {{ . }}{{ end }}.
        Why: Prometheus does not scrape Envoy's
        `/stats/prometheus`, or no Envoy runs the filter. What to do: if LatchkeyGatewaysSilent is
        firing, start there. Otherwise let Prometheus scrape the gateways. Until then, no alert
        fires when they reject requests.
      runbook: docs/metrics.md#what-the-filter-counts
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/metrics.md#what-the-filter-counts
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyGatewayMetricsAbsent'}" }}{{ end }}

# Certificates and tokens. Both alerts stay after the end, until you renew or remove what expired.
# Envoy reports whole days for the first of all its certificates, and a huge number if it has none.
# A gateway counts only if it had 2 days left in the last month, so that Istio's daily ones do not.
# CHANGE: if certificates renew themselves with less than 14 days left, set both limits below the time
# that they have left then.
- name: latchkey-expiry
  rules:
  - alert: LatchkeyExpiryNear
    expr: |
      min by (job, namespace, kind, name) (last_over_time(latchkey_expiry_timestamp_seconds[15m]))
        - time() < 14 * 86400
      or (
        86400 * min by (job, namespace) (envoy_server_days_until_first_cert_expiring) < 14 * 86400
        and max_over_time((min by (job, namespace) (envoy_server_days_until_first_cert_expiring) < 36500)[30d:6h]) >= 2
        and on (job, namespace) latchkey_executions_in_flight
      )
    for: 5m
    labels: { severity: ticket }
    annotations:
      summary: A certificate or token expires within 14 days
      description: >-
        {{ with $labels.kind }}The {{ . }} `{{ $labels.name }}`{{ else }}A certificate in a gateway{{ end }} of {{ $labels.job }}
        {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else if $labels.kind }}has expired{{ else }}has less than a day left, or has expired{{ end }}.
        Why: it was not renewed. What to do: for a certificate, replace its file. Envoy's `/certs` lists
        those of a gateway. For a gateway's token, add a new one to `token_file`, give it to the
        gateways, and remove the old line. For an admin token, run `latchkey token create`, and revoke
        the old one. Servers need no restart.
      runbook: docs/server.md
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/server.md
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyExpiryNear'}" }}{{ end }}
  # An admin token does not page, because requests do not need it.
  - alert: LatchkeyExpiryImminent
    expr: |
      min by (job, namespace, kind, name) (last_over_time(latchkey_expiry_timestamp_seconds{kind=~"certificate|gateway_token"}[15m]))
        - time() < 2 * 86400
      or (
        86400 * min by (job, namespace) (envoy_server_days_until_first_cert_expiring) < 2 * 86400
        and max_over_time((min by (job, namespace) (envoy_server_days_until_first_cert_expiring) < 36500)[30d:6h]) >= 2
        and on (job, namespace) latchkey_executions_in_flight
      )
    for: 5m
    labels: { severity: page }
    annotations:
      summary: A certificate or token that gateways need expires within 2 days
      description: >-
        {{ with $labels.kind }}The {{ . }} `{{ $labels.name }}`{{ else }}A certificate in a gateway{{ end }} of {{ $labels.job }}
        {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else if $labels.kind }}has expired{{ else }}has less than a day left, or has expired{{ end }}.
        Without it, requests with keys can get 503. Why: it was not renewed. What to do: for a
        certificate, replace its file. Envoy's `/certs` lists those of a gateway. For a token, change
        `expires` in its line of `token_file`, and rotate it later. If no gateway uses the token, remove
        the line. Servers need no restart.
      runbook: docs/server-details.md#the-token
      runbook_url: >-
        {{ with query "latchkey:docs{url!=''}" }}{{ first . | label "url" }}/server-details.md#the-token
        {{- else }}{{ $externalURL }}{{ tableLink "ALERTS{alertname='LatchkeyExpiryImminent'}" }}{{ end }}
