- name: down
  load_assignment:
    cluster_name: down
    endpoints:
    - lb_endpoints:
      - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 1 } } }
