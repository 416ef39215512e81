# A template of envoy.py.
resources:
- "@type": type.googleapis.com/envoy.config.listener.v3.Listener
  name: $name
  address: { socket_address: { address: 127.0.0.1, port_value: $port } }
  per_connection_buffer_limit_bytes: 4194304
  filter_chains:
  - name: all
$chain
    filters:
    - name: envoy.filters.network.http_connection_manager
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
        stat_prefix: edge
        route_config:
          virtual_hosts:
          - name: api
            domains: ["*"]
$host
$filters
        - name: latchkey
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.wasm.v3.Wasm
            config:
              name: $name
              allow_on_headers_stop_iteration: true
              vm_config:
                vm_id: latchkey
                runtime: envoy.wasm.runtime.v8
                code: { local: { filename: latchkey_plugin.wasm } }
                environment_variables: { host_env_keys: [ LATCHKEY_SECRET, LATCHKEY_SECRET_2, LATCHKEY_TOKEN ] }
              configuration:
                "@type": type.googleapis.com/google.protobuf.StringValue
                value: |
                  $config
        - name: envoy.filters.http.router
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
