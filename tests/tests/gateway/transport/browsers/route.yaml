response_headers_to_add:
- header: { key: access-control-allow-origin, value: "ORIGIN" }
- header: { key: access-control-allow-credentials, value: "true" }
