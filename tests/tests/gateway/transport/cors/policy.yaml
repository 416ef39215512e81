typed_per_filter_config:
  envoy.filters.http.cors:
    "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.CorsPolicy
    allow_origin_string_match: [ { suffix: ".example" } ]
    allow_methods: "POST"
    allow_headers: "idempotency-key, x-api-key, content-type"
