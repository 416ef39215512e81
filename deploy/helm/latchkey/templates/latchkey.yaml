{{- define "labels" }}{ app.kubernetes.io/name: latchkey, app.kubernetes.io/instance: {{ .Release.Name | quote }} }{{ end }}
{{- define "probe" }}
{{- if .Values.settings.gateway_ca_file }}tcpSocket: { port: state }{{/* The kubelet has no certificate. */}}
{{- else }}httpGet: { path: {{ .path }}, port: state, scheme: {{ ternary "HTTPS" "HTTP" (ne .Values.tlsSecret "") }} }{{ end }}
{{- end }}
{{- /* The admin listener's port, if other pods can reach it. */}}
{{- define "admin" }}{{ regexFind "[0-9]+$" (.Values.settings.admin_listen | default "" | toString) }}{{ end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "labels" . }}
spec:
  replicas: {{ .Values.replicas }}
  selector: { matchLabels: {{ include "labels" . }} }
  template:
    metadata:
      labels: {{ include "labels" . }}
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
        labelSelector: { matchLabels: {{ include "labels" . }} }
      containers:
      - name: latchkey
        image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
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
        volumeMounts:
        - { name: secret, mountPath: /run/latchkey, readOnly: true }
        {{- if .Values.tlsSecret }}
        - { name: tls, mountPath: /run/tls, readOnly: true }
        {{- end }}
        ports:
        - { name: state, containerPort: 7070 }
        - { name: metrics, containerPort: 7071 }
        {{- with include "admin" . }}
        - { name: admin, containerPort: {{ . }} }
        {{- end }}
        # The server listens when its store has answered, which it waits for up to 30 s.
        startupProbe:
          {{ include "probe" (merge (dict "path" "/healthz") .) }}
          periodSeconds: 1
          failureThreshold: 40
        readinessProbe:
          {{ include "probe" (merge (dict "path" "/readyz") .) }}
          periodSeconds: 5
        livenessProbe:
          {{ include "probe" (merge (dict "path" "/healthz") .) }}
        {{- if semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version }}
        # Kubernetes still sends connections for a moment after it has begun to stop a pod.
        lifecycle: { preStop: { sleep: { seconds: 5 } } }
        {{- end }}
        resources: {{ toJson .Values.resources }}
      volumes:
      - { name: secret, secret: { secretName: {{ .Values.existingSecret | quote }}, defaultMode: 0440 } }
      {{- if .Values.tlsSecret }}
      - { name: tls, secret: { secretName: {{ .Values.tlsSecret | quote }}, defaultMode: 0440 } }
      {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "labels" . }}
spec:
  selector: {{ include "labels" . }}
  ports:
  - { name: state, port: 7070, targetPort: state, appProtocol: {{ ternary "https" "http" (ne .Values.tlsSecret "") }} }
  - { name: metrics, port: 7071, targetPort: metrics }
  {{- with include "admin" . }}
  - { name: admin, port: {{ . }}, targetPort: admin }
  {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "labels" . }}
spec:
  maxUnavailable: 1
  selector: { matchLabels: {{ include "labels" . }} }
