- name: envoy.filters.http.jwt_authn
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication
    providers:
      issuer:
        issuer: https://issuer.example
        payload_in_metadata: verified
        local_jwks: { inline_string: 'JWKS' }
    rules:
    - match: { prefix: /payments }
      requires: { provider_name: issuer }
    - match: { prefix: / }
      requires:
        requires_any: { requirements: [ { provider_name: issuer }, { allow_missing: {} } ] }
