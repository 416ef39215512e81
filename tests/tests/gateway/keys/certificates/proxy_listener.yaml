- name: proxy_NAME
  address: { socket_address: { address: 127.0.0.1, port_value: PORT } }
  filter_chains:
  - filters:
    - name: envoy.filters.network.tcp_proxy
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy
        stat_prefix: proxy_NAME
        cluster: proxy_NAME
