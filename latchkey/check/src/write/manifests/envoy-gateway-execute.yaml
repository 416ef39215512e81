# Envoy executes guarded requests through this listener, with the Gateway's own routes. CHANGE: add the filters
# that follow Latchkey before the router.
- type: type.googleapis.com/envoy.config.listener.v3.Listener
  name: latchkey_execute
  operation:
    op: add
    value:
      $manager
- type: type.googleapis.com/envoy.config.cluster.v3.Cluster
  name: latchkey_execute # cluster
  operation:
    op: add
    value:
      $cluster
