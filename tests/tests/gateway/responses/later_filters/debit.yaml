- name: debit
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
    default_source_code:
      inline_string: |
        function envoy_on_request(request)
          local path = request:headers():get("x-debit")
          if path then
            request:httpCall("scripted", { [":method"] = "POST", [":path"] = path, [":authority"] = "ledger" }, "1", 60000)
          end
        end
        function envoy_on_response(response)
          if response:headers():get(":status") == "503" then
            response:headers():replace("idempotency-outcome", "ambiguous")
          end
        end
