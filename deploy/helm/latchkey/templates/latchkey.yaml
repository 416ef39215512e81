{{- $preStop := kindIs "invalid" .Values.preStopSeconds | ternary 5 .Values.preStopSeconds | int }}
{{- $grace := dig "terminationGracePeriodSeconds" 30 (.Values.pod | default dict) | int }}
{{- if lt $grace (add $preStop 10) }}
{{- fail (printf "Kubernetes would kill servers during requests, which have 10 s to finish after preStopSeconds. Set pod.terminationGracePeriodSeconds to at least %d." (add $preStop 10)) }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
{{ include "latchkey.metadata" (list . dict) }}
spec:
  {{- if and .Values.replicas (not (.Values.autoscaling).enabled) }}
  replicas: {{ .Values.replicas }}
  {{- end }}
  selector: { matchLabels: {{ include "latchkey.selector" . }} }
  template:
    metadata:
      labels: {{ include "latchkey.labels" (list . .Values.podLabels) }}
      {{- $annotations := deepCopy (.Values.podAnnotations | default dict) }}
      {{- with include "latchkey.storeChecksum" . }}{{ $_ := set $annotations "checksum/store" . }}{{ end }}
      {{- with $annotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- range $name, $value := .Values.pod }}
      {{ $name }}: {{ toJson $value }}
      {{- end }}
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
        labelSelector: { matchLabels: {{ include "latchkey.selector" . }} }
      containers:
      - name: latchkey
        image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
        {{- with .Values.image.pullPolicy }}
        imagePullPolicy: {{ . }}
        {{- end }}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: { drop: [ ALL ] }
        env:
        - { name: LATCHKEY_LISTEN, value: "0.0.0.0:7070" }
        - { name: LATCHKEY_METRICS_LISTEN, value: "0.0.0.0:7071" }
        - name: LATCHKEY_STORE
          valueFrom: { secretKeyRef: { name: {{ .Values.existingSecret | quote }}, key: store } }
        # The server reads files again when they change.
        - { name: LATCHKEY_TOKEN_FILE, value: /run/latchkey/token }
        {{- range $name, $value := .Values.settings }}
        {{- /* Helm reads numbers as floats, and would write 1e+06. */}}
        {{- $value = kindIs "float64" $value | ternary (int64 $value) $value }}
        - { name: "LATCHKEY_{{ upper $name }}", value: {{ $value | toString | quote }} }
        {{- end }}
        {{- if .Values.tlsSecret }}
        - { name: LATCHKEY_TLS_CERT_FILE, value: /run/tls/tls.crt }
        - { name: LATCHKEY_TLS_KEY_FILE, value: /run/tls/tls.key }
        {{- end }}
        {{- range .Values.extraEnv }}
        {{- if and (hasPrefix "LATCHKEY_" .name) (not (has .name (list "LATCHKEY_SECRET" "LATCHKEY_ADMIN_TOKEN" "LATCHKEY_WEBHOOK_SECRET" "LATCHKEY_NOTIFY_URL"))) }}
        {{- fail (printf "extraEnv has %s, and the chart cannot check its spelling there. Move it to settings." .name) }}
        {{- end }}
        - {{ toJson . }}
        {{- end }}
        {{- with .Values.extraEnvFrom }}
        envFrom: {{ toJson . }}
        {{- end }}
        volumeMounts:
        - { name: secret, mountPath: /run/latchkey, readOnly: true }
        {{- if .Values.tlsSecret }}
        - { name: tls, mountPath: /run/tls, readOnly: true }
        {{- end }}
        {{- range .Values.extraVolumeMounts }}
        - {{ toJson . }}
        {{- end }}
        ports:
        - { name: state, containerPort: 7070 }
        - { name: metrics, containerPort: 7071 }
        {{- with include "latchkey.admin" . }}
        - { name: admin, containerPort: {{ . }} }
        {{- end }}
        # The server listens when its store has answered, which it waits for up to 30 s.
        startupProbe:
          {{ include "latchkey.probe" (merge (dict "path" "/healthz") .) }}
          periodSeconds: 1
          failureThreshold: 40
        readinessProbe:
          {{ include "latchkey.probe" (merge (dict "path" "/readyz?exclude=full") .) }}
          periodSeconds: 5
        livenessProbe:
          {{ include "latchkey.probe" (merge (dict "path" "/healthz") .) }}
        {{- if and $preStop (semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version) }}
        # Kubernetes still sends connections for a moment after it has begun to stop a pod.
        lifecycle: { preStop: { sleep: { seconds: {{ $preStop }} } } }
        {{- end }}
        resources: {{ toJson .Values.resources }}
      volumes:
      - { name: secret, secret: { secretName: {{ .Values.existingSecret | quote }}, defaultMode: 0440 } }
      {{- if .Values.tlsSecret }}
      - { name: tls, secret: { secretName: {{ .Values.tlsSecret | quote }}, defaultMode: 0440 } }
      {{- end }}
      {{- range .Values.extraVolumes }}
      - {{ toJson . }}
      {{- end }}
---
apiVersion: v1
kind: Service
{{ include "latchkey.metadata" (list . .Values.service) }}
spec:
  selector: {{ include "latchkey.selector" . }}
  ports:
  - { name: state, port: 7070, targetPort: state, appProtocol: {{ ternary "https" "http" (ne .Values.tlsSecret "") }} }
  - { name: metrics, port: 7071, targetPort: metrics }
  {{- with include "latchkey.admin" . }}
  - { name: admin, port: {{ . }}, targetPort: admin }
  {{- end }}
---
# Its name leads to the address of each ready server, so Envoy can check them one by one.
apiVersion: v1
kind: Service
{{ include "latchkey.metadata" (list . (dict "suffix" "-headless")) }}
spec:
  clusterIP: None
  selector: {{ include "latchkey.selector" . }}
  # With the port `metrics`, the ServiceMonitor would scrape each server twice.
  ports:
  - { name: state, port: 7070, targetPort: state, appProtocol: {{ ternary "https" "http" (ne .Values.tlsSecret "") }} }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "latchkey.metadata" (list . dict) }}
spec:
  maxUnavailable: 1
  selector: { matchLabels: {{ include "latchkey.selector" . }} }
{{- if (.Values.autoscaling).enabled }}
{{- $min := .Values.autoscaling.minReplicas | default 2 | int }}
{{- $max := .Values.autoscaling.maxReplicas | default 6 | int }}
{{- if gt $min $max }}
{{- fail "autoscaling.minReplicas is above autoscaling.maxReplicas. Change one of them." }}
{{- end }}
{{- $resources := .Values.resources | default dict }}
{{- if not (or .Values.autoscaling.metrics ($resources.requests).cpu ($resources.limits).cpu) }}
{{- fail "The autoscaler cannot measure CPU use without a request. Set resources.requests.cpu or autoscaling.metrics." }}
{{- end }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
{{ include "latchkey.metadata" (list . dict) }}
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: {{ .Release.Name | quote }} }
  minReplicas: {{ $min }}
  maxReplicas: {{ $max }}
  {{- with .Values.autoscaling.metrics }}
  metrics: {{ toJson . }}
  {{- else }}
  metrics:
  - type: Resource
    resource: { name: cpu, target: { type: Utilization, averageUtilization: {{ .Values.autoscaling.cpuPercent | default 70 }} } }
  {{- end }}
  {{- with .Values.autoscaling.behavior }}
  behavior: {{ toJson . }}
  {{- end }}
{{- end }}
