# Passes a body's first piece on, and then makes Envoy buffer. So Latchkey is shown that piece a second time.
- name: late_buffering
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
    default_source_code:
      inline_string: |
        function envoy_on_request(request)
          if not request:headers():get("x-buffers") then return end
          local pieces = 0
          for _ in request:bodyChunks() do
            pieces = pieces + 1
            if pieces == 2 then break end
          end
          request:httpCall("latchkey", { [":method"] = "GET", [":path"] = "/", [":authority"] = "127.0.0.1" }, "", 30000)
        end
