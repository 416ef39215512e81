- name: envoy.filters.http.local_ratelimit
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit
    stat_prefix: limit
    token_bucket: { max_tokens: 1, tokens_per_fill: 1, fill_interval: 3600s }
    filter_enabled: { runtime_key: limit.enabled, default_value: { numerator: 100 } }
    filter_enforced: { runtime_key: limit.enforced, default_value: { numerator: 100 } }
