access_log:
- name: envoy.access_loggers.file
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.access_loggers.file.v3.FileAccessLog
    path: PATH
    log_format:
      json_format:
        case: "%REQ(X-CASE)%"
        status: "%RESPONSE_CODE%"
        details: "%RESPONSE_CODE_DETAILS%"
        rule: "%FILTER_STATE(wasm.latchkey_rule:PLAIN)%"
        outcome: "%FILTER_STATE(wasm.latchkey_outcome:PLAIN)%"
        attempt: "%FILTER_STATE(wasm.latchkey_attempt:PLAIN)%"
        replayed: "%FILTER_STATE(wasm.latchkey_replayed:PLAIN)%"
