# Envoy executes guarded requests through this listener, with the gateway's own routes. CHANGE: add the filters
# that follow Latchkey before the router.
- applyTo: LISTENER
  match: { context: GATEWAY }
  patch:
    operation: ADD
    value:
      $manager
- applyTo: CLUSTER
  match: { context: GATEWAY }
  patch:
    operation: ADD
    value:
      $cluster
