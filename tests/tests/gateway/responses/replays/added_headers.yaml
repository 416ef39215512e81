response_headers_to_add:
- header: { key: x-frame-options, value: DENY }
- header: { key: cache-control, value: no-store }
- header: { key: set-cookie, value: route=1 }
- header: { key: link, value: <b> }
- header: { key: x-started, value: "%START_TIME(%s.%9f)%" }
- header: { key: x-overwritten, value: route }
  append_action: OVERWRITE_IF_EXISTS_OR_ADD
- header: { key: x-default, value: route }
  append_action: ADD_IF_ABSENT
