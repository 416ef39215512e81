# Your own Envoy with Latchkey's filter. docs/kubernetes.md has the steps. Adapt the lines marked CHANGE.
apiVersion: apps/v1
kind: Deployment
metadata: { name: gateway }
spec:
  replicas: 2
  strategy: { rollingUpdate: { maxUnavailable: 0 } }
  selector: { matchLabels: { app.kubernetes.io/name: gateway } }
  template:
    metadata: { labels: { app.kubernetes.io/name: gateway } }
    spec:
      # The longest drain. An outage of the servers, or a stream that skips the filter, can use all of it.
      # CHANGE if your rules need more: 70 s, plus execute.timeout_ms (30 s), plus execute.listen_ms (300 s).
      terminationGracePeriodSeconds: 400
      automountServiceAccountToken: false
      # Kubernetes would set variables that look like settings, such as LATCHKEY_PORT.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector: { matchLabels: { app.kubernetes.io/name: gateway } }
      volumes: # CHANGE: add a Secret with your TLS keys, and mount it below.
      - { name: config, configMap: { name: gateway } }
      - { name: filter, emptyDir: {} }
      - { name: tmp, emptyDir: {} }

      initContainers:
      # The filter is too large for a ConfigMap. To upgrade the filter, upgrade your servers, and then change both tags.
      - name: filter
        image: registry.invalid/latchkey:0.10.0
        args: [ envoy-config, --filter, /filter/latchkey_plugin.wasm, --write ]
        volumeMounts: [ { name: filter, mountPath: /filter } ]
        resources:
          requests: { cpu: 100m, memory: 64Mi }
          limits: { memory: 256Mi }
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: { drop: [ ALL ] }
      # Envoy itself would start with an invalid file of rules, and answer each request with 503.
      - name: check
        image: registry.invalid/latchkey:0.10.0
        args: [ check, --start, --envoy, /etc/envoy/envoy.yaml ]
        envFrom: [ { secretRef: { name: gateway } } ]
        volumeMounts: [ { name: config, mountPath: /etc/envoy, readOnly: true } ] # CHANGE: as for Envoy below.
        resources:
          requests: { cpu: 100m, memory: 64Mi }
          limits: { memory: 256Mi }
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: { drop: [ ALL ] }

      containers:
      - name: envoy
        image: envoyproxy/envoy:v1.40.0 # The drain needs bash, which the distroless image lacks.
        ports:
        # CHANGE: your listener's port, 1024 or above. The listener must bind all addresses, and not only loopback.
        - { name: clients, containerPort: 10000 }
        - { name: metrics, containerPort: 9902 } # For Prometheus, at /stats/prometheus.
        envFrom: [ { secretRef: { name: gateway } } ]
        env:
        - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
        - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
        volumeMounts:
        - { name: config, mountPath: /etc/envoy, readOnly: true }
        - { name: filter, mountPath: /filter, readOnly: true }
        - { name: tmp, mountPath: /tmp }
        workingDir: /etc/envoy
        command: [ envoy ]
        args:
        - --config-path
        - envoy.yaml
        - --service-node # Latchkey tells gateways apart by this name.
        - $(POD_NAME)
        - --concurrency # CHANGE together with the resources. Otherwise Envoy can start a worker for each core of the node.
        - "2"
        - --drain-strategy
        - immediate
        - --disable-hot-restart
        # Envoy merges this over your file. The drain needs the admin endpoint. That endpoint can also stop Envoy,
        # so it stays on loopback, and the cluster reaches only two of its paths.
        - --config-yaml
        - |
          admin: { address: { socket_address: { address: 127.0.0.1, port_value: 9901 } } }
          static_resources:
            listeners:
            - name: pod_metrics
              stat_prefix: pod_metrics
              address: { socket_address: { address: "$(POD_IP)", port_value: 9902 } }
              filter_chains:
              - filters:
                - name: envoy.filters.network.http_connection_manager
                  typed_config:
                    "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                    stat_prefix: pod_metrics
                    route_config:
                      virtual_hosts:
                      - name: pod_metrics
                        domains: [ "*" ]
                        routes:
                        - { match: { path: /ready }, route: { cluster: pod_admin } }
                        - { match: { path: /stats/prometheus }, route: { cluster: pod_admin } }
                    http_filters:
                    - name: envoy.filters.http.router
                      typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router }
            clusters:
            - name: pod_admin
              load_assignment:
                cluster_name: pod_admin
                endpoints:
                - lb_endpoints:
                  - endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: 9901 } } }
        # Envoy compiles the filter before it listens. A listener on another port, or on loopback, stops the rollout here.
        startupProbe: { tcpSocket: { port: clients }, periodSeconds: 1, failureThreshold: 120 }
        readinessProbe: { httpGet: { path: /ready, port: metrics }, periodSeconds: 5, timeoutSeconds: 3 }
        lifecycle:
          # On SIGTERM, Envoy exits at once, and each payment that it cuts off leaves a stuck key. A sleep is
          # not enough, because open connections still bring payments after the pod has left its Service.
          # These are the steps of `latchkey drain`.
          preStop:
            exec:
              command:
              - bash
              - -c
              - |
                admin() { # Envoy's image has no curl.
                  exec 3<>/dev/tcp/127.0.0.1/9901
                  printf '%s HTTP/1.1\r\nhost: admin\r\nconnection: close\r\n\r\n' "$1" >&3
                  cat <&3
                }
                read_gauges() {
                  sleep 1
                  gauges=$(admin 'GET /stats?filter=latchkey_executions|safe_requests|latchkey_workers_reporting|downstream_.._active')
                }
                has_work() {
                  # If a stats_matcher hides a gauge, assume that requests run.
                  for name in latchkey_executions_{in_flight,listening} latchkey_unsafe_requests latchkey_workers_reporting; do
                    grep -qx "wasmcustom.$name: 0" <<<"$gauges" || return 0
                  done
                  grep -q '^http\.admin\.downstream_rq_active: ' <<<"$gauges" || return 0
                  # Each other request counts too, unless the filter knows that it changes nothing. One is our own.
                  local others=-1
                  while read -r name value; do
                    case $name in
                      *.downstream_rq_active:) others=$((others + value)) ;;
                      *.latchkey_safe_requests:) others=$((others - value)) ;;
                    esac
                  done <<<"$gauges"
                  ((others > 0))
                }
                has_connections() {
                  grep -vE '^listener\.(admin\.|pod_metrics\.|envoy_internal_)' <<<"$gauges" | grep -q '^listener\..*cx_active: [1-9]'
                }

                # Fail health checks, and close each connection after its next response. Clients get a minute to leave.
                admin 'POST /healthcheck/fail'
                admin 'POST /drain_listeners?graceful&skip_exit'
                for ((second = 0, quiet = 0; second < 60 && quiet < 6; second++)); do
                  read_gauges
                  if has_work || has_connections; then quiet=0; else quiet=$((quiet + 1)); fi
                done

                # Refuse new connections. Wait for requests that can change something, late answers and the filter's reports.
                admin 'POST /drain_listeners'
                for ((quiet = 0; quiet < 2; )); do
                  read_gauges
                  if has_work; then quiet=0; else quiet=$((quiet + 1)); fi
                done
        resources: # docs/performance.md names the memory for each worker.
          requests: { cpu: 250m, memory: 256Mi }
          limits: { memory: 1Gi }
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: { drop: [ ALL ] }
---
apiVersion: v1
kind: Service
metadata: { name: gateway }
spec:
  type: ClusterIP # CHANGE: LoadBalancer, for clients outside the cluster.
  selector: { app.kubernetes.io/name: gateway }
  ports: [ { name: clients, port: 10000, targetPort: clients } ]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: gateway }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app.kubernetes.io/name: gateway } }
