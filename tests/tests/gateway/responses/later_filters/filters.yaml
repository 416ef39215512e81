- name: envoy.filters.http.rbac
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC
    rules:
      action: DENY
      policies:
        denied: { permissions: [ { header: { name: x-denied, present_match: true } } ], principals: [ { any: true } ] }
- name: envoy.filters.http.fault
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.filters.http.fault.v3.HTTPFault
    headers: [ { name: x-aborted, present_match: true } ]
    abort: { http_status: 500, percentage: { numerator: 100 } }
# Calls the service itself, and passes its response on.
- name: envoy.filters.http.lua
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
    default_source_code:
      inline_string: |
        function envoy_on_request(handle)
          if handle:headers():get("x-by-filter") == nil then return end
          local call = { [":method"] = "POST", [":path"] = handle:headers():get(":path"), [":authority"] = "127.0.0.1" }
          local headers, body = handle:httpCall("scripted", call, "a charge", 20000)
          handle:respond({ [":status"] = headers[":status"], ["idempotency-outcome"] = headers["idempotency-outcome"] }, body)
        end
