{{- /* Takes the context as `root`, the `settings`, and the `path` to ask. */}}
{{- define "latchkey.probe" }}
{{- $settings := .settings }}
{{- if eq (get $settings "only") "admin" }}
  {{- /* Only the state endpoint has /healthz and /readyz. All listeners open together, when the store has answered. */}}
  {{- if include "latchkey.isReachable" $settings.admin_listen }}tcpSocket: { port: admin }
  {{- else if include "latchkey.isReachable" $settings.metrics_listen }}tcpSocket: { port: metrics }
  {{- else }}{{ fail `Probes cannot reach this server, because settings.only is admin and no listener is open to the cluster. Set settings.metrics_listen to "0.0.0.0:7071".` }}
  {{- end }}
{{- else if $settings.gateway_ca_file }}tcpSocket: { port: state }{{/* The kubelet has no certificate. */}}
{{- else }}httpGet: { path: {{ quote .path }}, port: state, scheme: {{ if .root.Values.tlsSecret }}HTTPS{{ else }}HTTP{{ end }} }
{{- end }}
{{- end }}

{{- /* Takes the context and the settings. */}}
{{- define "latchkey.defaultContainer" }}
{{- $root := first . }}
{{- $values := $root.Values }}
{{- $settings := last . }}
{{- $image := $values.image }}
{{- if not (or $image.repository ($values.container).image) }}
  {{- fail "The server's image is missing, because this chart was built without a registry. Push the image to your registry, and set image.repository (docs/install.md#images)." }}
{{- end -}}
name: latchkey
image: "{{ $image.repository }}:{{ $image.tag | default $root.Chart.AppVersion }}{{ with $image.digest }}@{{ . }}{{ end }}"
{{- with $image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ ALL ] }
{{- /* Helm 4 rejects a variable that appears twice. As in Kubernetes, the last one counts. */}}
{{- $extraEnv := list }}
{{- $extraNames := list }}
{{- range reverse ($values.extraEnv | default list) }}
  {{- if not (has .name $extraNames) }}{{ $extraEnv = prepend $extraEnv . }}{{ end }}
  {{- $extraNames = append $extraNames .name }}
{{- end }}
env:
- { name: LATCHKEY_LISTEN, value: {{ quote $settings.listen }} }
- { name: LATCHKEY_METRICS_LISTEN, value: {{ quote $settings.metrics_listen }} }
- name: LATCHKEY_STORE
  valueFrom: { secretKeyRef: { name: {{ required "existingSecret is missing. Set it to the name of your Secret." $values.existingSecret | quote }}, key: store } }
# The server reads files again when they change.
- { name: LATCHKEY_TOKEN_FILE, value: /run/latchkey/token }
{{- range $name, $text := omit $settings "listen" "metrics_listen" }}
{{- $variable := print "LATCHKEY_" (upper $name) }}
{{- if not (has $variable $extraNames) }}
- { name: {{ $variable }}, value: {{ quote $text }} }
{{- end }}
{{- end }}
{{- if $values.tlsSecret }}
- { name: LATCHKEY_TLS_CERT_FILE, value: /run/tls/tls.crt }
- { name: LATCHKEY_TLS_KEY_FILE, value: /run/tls/tls.key }
{{- end }}
{{- range $extraEnv }}
- {{ toJson . }}
{{- end }}
{{- with $values.extraEnvFrom }}
envFrom: {{ toJson . }}
{{- end }}
volumeMounts:
- { name: secret, mountPath: /run/latchkey, readOnly: true }
{{- if $values.tlsSecret }}
- { name: tls, mountPath: /run/tls, readOnly: true }
{{- end }}
{{- range $values.extraVolumeMounts }}
- {{ toJson . }}
{{- end }}
ports:
{{- $ports := include "latchkey.ports" $settings | fromJson }}
{{- range $name := list "state" "metrics" "admin" }}
{{- with get $ports $name }}
- { name: {{ $name }}, containerPort: {{ . }} }
{{- end }}
{{- end }}
{{- $alive := include "latchkey.probe" (dict "root" $root "settings" $settings "path" "/healthz") }}
# The server listens when its store has answered, which it waits for up to `store_wait_s`.
startupProbe:
  {{ $alive }}
  periodSeconds: 1
  failureThreshold: {{ add 10 (max 30 (atoi (get $settings "store_wait_s"))) }}
readinessProbe:
  {{ include "latchkey.probe" (dict "root" $root "settings" $settings "path" "/readyz?exclude=full") }}
  periodSeconds: 5
livenessProbe:
  {{ $alive }}
{{- $preStop := kindIs "invalid" $values.preStopSeconds | ternary 5 $values.preStopSeconds | int }}
{{- $grace := dig "terminationGracePeriodSeconds" 30 ($values.pod | default dict) | int }}
{{- if lt $grace (add $preStop 10) }}
{{- fail (printf "Kubernetes would kill servers during requests, which have 10 s to finish after preStopSeconds. Set pod.terminationGracePeriodSeconds to at least %d." (add $preStop 10)) }}
{{- end }}
{{- if and $preStop (semverCompare ">=1.30-0" $root.Capabilities.KubeVersion.Version) }}
# Kubernetes still sends connections for a moment after it has begun to stop a pod.
lifecycle: { preStop: { sleep: { seconds: {{ $preStop }} } } }
{{- end }}
resources: {{ toJson $values.resources }}
{{- end }}

{{- /* Takes the context and the settings. */}}
{{- define "latchkey.defaultPod" }}
{{- $root := first . -}}
automountServiceAccountToken: {{ ($root.Values.serviceAccount).automount | default false }}
# Kubernetes would set variables that look like settings, such as LATCHKEY_PORT.
enableServiceLinks: false
{{- with include "latchkey.serviceAccountName" $root }}
serviceAccountName: {{ quote . }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: { type: RuntimeDefault }
  {{- $addresses := values (pick (last .) "listen" "metrics_listen" "admin_listen") }}
  {{- $lowest := 1024 }}
  {{- range $addresses }}{{ with regexFind `\d+$` . }}{{ $lowest = min $lowest (atoi .) }}{{ end }}{{ end }}
  {{- if and (lt (int $lowest) 1024) (not ($root.Values.pod).hostNetwork) }}
  # Otherwise, only root can listen on a port below 1024.
  sysctls: [ { name: net.ipv4.ip_unprivileged_port_start, value: "{{ $lowest }}" } ]
  {{- end }}
topologySpreadConstraints:
- { maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway }
{{- end }}

{{- /* Takes the context and the settings. Returns the spec of the servers' pods, as JSON. */}}
{{- define "latchkey.pod" }}
{{- $root := first . }}
{{- $values := $root.Values }}
{{- include "latchkey.checkReservedFields" $root }}
{{- $container := include "latchkey.defaultContainer" . | fromYaml }}
{{- with $values.securityContext }}{{ include "latchkey.merge" (list $container.securityContext .) }}{{ end }}
{{- include "latchkey.merge" (list $container $values.container) }}

{{- $pod := include "latchkey.defaultPod" . | fromYaml }}
{{- range $name := list "imagePullSecrets" "nodeSelector" "tolerations" "affinity" "priorityClassName" "topologySpreadConstraints" "initContainers" }}
  {{- with get $values $name }}{{ $_ := set $pod $name (deepCopy .) }}{{ end }}
{{- end }}
{{- with $values.podSecurityContext }}{{ include "latchkey.merge" (list $pod.securityContext .) }}{{ end }}
{{- $changes := $values.pod | default dict }}
{{- include "latchkey.merge" (list $pod (omit $changes "containers" "volumes")) }}
{{- $_ := set $pod "containers" (concat (list $container) ($values.extraContainers | default list) ($changes.containers | default list)) }}
{{- range $pod.topologySpreadConstraints }}
  {{- if not .labelSelector }}{{ $_ := set . "labelSelector" (dict "matchLabels" (include "latchkey.selector" $root | fromYaml)) }}{{ end }}
{{- end }}

{{- /* The files of a Secret belong to root, so without fsGroup the server reads them as "other". */}}
{{- $mode := kindIs "invalid" ($pod.securityContext).fsGroup | ternary 0444 0440 }}
{{- $volumes := list (dict "name" "secret" "secret" (dict "secretName" $values.existingSecret "defaultMode" $mode)) }}
{{- with $values.tlsSecret }}{{ $volumes = append $volumes (dict "name" "tls" "secret" (dict "secretName" . "defaultMode" $mode)) }}{{ end }}
{{- $_ := set $pod "volumes" (concat $volumes ($values.extraVolumes | default list) ($changes.volumes | default list)) }}
{{- include "latchkey.checkPod" $pod }}
{{- toJson $pod }}
{{- end }}

{{- /* Takes the context, a name, and arguments for `latchkey`. Returns the pod template of a Job with the servers' settings, as JSON. */}}
{{- define "latchkey.commandPod" }}
{{- $root := first . }}
{{- $settings := include "latchkey.settings" $root | fromJson }}
{{- $pod := omit (include "latchkey.pod" (list $root $settings) | fromJson) "topologySpreadConstraints" "readinessGates" }}
{{- with $pod.affinity }}{{ $_ := set $pod "affinity" (pick . "nodeAffinity") }}{{ end }}
{{- /* The store may be behind a sidecar. As an init container, a sidecar ends with the Job. */}}
{{- range rest $pod.containers }}
{{- $_ := set $pod "initContainers" (append ($pod.initContainers | default list) (set . "restartPolicy" "Always")) }}
{{- end }}
{{- $container := omit (first $pod.containers) "ports" "startupProbe" "readinessProbe" "livenessProbe" "lifecycle" }}
{{- $_ := set $container "args" (last .) }}
{{- $_ := set $pod "containers" (list $container) }}
{{- $_ := set $pod "restartPolicy" "OnFailure" }}
{{- /* With the servers' name, their Service and their disruption budget would count this pod. */}}
{{- $labels := set (include "latchkey.labels" (list $root $root.Values.podLabels) | fromJson) "app.kubernetes.io/name" (index . 1) }}
{{- dict "metadata" (dict "labels" $labels "annotations" ($root.Values.podAnnotations | default dict)) "spec" $pod | toJson }}
{{- end }}

{{- /* Takes a quantity of Kubernetes, such as 100m or 1Gi. Returns a plain number, or nothing if it cannot read the quantity. */}}
{{- define "latchkey.quantity" }}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 }}
{{- $number := regexFind `^[\d.]+([eE][-+]?\d+)?` (toString .) }}
{{- $factor := get $units (trimPrefix $number (toString .)) }}
{{- if and $number $factor }}{{ mulf $number $factor }}{{ end }}
{{- end }}

{{- /* Takes a container. Fails if Kubernetes would reject it. */}}
{{- define "latchkey.checkContainer" }}
{{- range $resource, $request := (.resources).requests }}
  {{- $limit := get ($.resources.limits | default dict) $resource }}
  {{- $maximum := include "latchkey.quantity" $limit }}
  {{- if and $maximum (gt (include "latchkey.quantity" $request | float64) (float64 $maximum)) }}
    {{- fail (printf "The container %s requests %v of %s, which is above its limit of %v. Raise resources.limits.%s, or lower resources.requests.%s." $.name $request $resource $limit $resource $resource) }}
  {{- end }}
{{- end }}
{{- /* The chart cannot add the quotes, because YAML has already turned 1.10 into 1.1, and rounded long numbers. */}}
{{- range .env }}
  {{- if not (has (kindOf .value) (list "string" "invalid")) }}
    {{- fail (printf "The variable %s of the container %s is not a string. Put its value in quotes, or use --set-string." .name $.name) }}
  {{- end }}
{{- end }}
{{- if and (.securityContext).privileged (eq (toString (.securityContext).allowPrivilegeEscalation) "false") }}
  {{- fail (printf "The container %s is privileged, and allowPrivilegeEscalation: false forbids that. Remove securityContext.privileged." .name) }}
{{- end }}
{{- end }}

{{- /* Takes a pod's spec. Fails if Kubernetes would reject it, or if it collides with what the chart has put there. */}}
{{- define "latchkey.checkPod" }}
{{- if ne (.restartPolicy | default "Always" | toString) "Always" }}
  {{- fail "A Deployment allows only the restart policy Always. Remove pod.restartPolicy." }}
{{- end }}
{{- $server := first .containers }}
{{- $volumes := list }}
{{- range .volumes }}
  {{- if has .name $volumes }}{{ fail (printf "The pod has two volumes named %s. Rename yours." .name) }}{{ end }}
  {{- $volumes = append $volumes .name }}
{{- end }}
{{- $containers := list }}
{{- range $container := concat .containers (.initContainers | default list) }}
  {{- if has .name $containers }}
    {{- fail (printf "The pod has two containers named %s. Rename yours. To change the server's container, use the value `container`." .name) }}
  {{- end }}
  {{- $containers = append $containers .name }}
  {{- include "latchkey.checkContainer" . }}
  {{- $paths := list }}
  {{- range .volumeMounts }}
    {{- if not (has .name $volumes) }}{{ fail (printf "The container %s mounts the unknown volume %s. Add it to extraVolumes." $container.name .name) }}{{ end }}
    {{- if has .mountPath $paths }}{{ fail (printf "The container %s has two volumes at %s. Change your mountPath." $container.name .mountPath) }}{{ end }}
    {{- $paths = append $paths .mountPath }}
  {{- end }}
{{- end }}
{{- $security := deepCopy (.securityContext | default dict) }}
{{- include "latchkey.merge" (list $security $server.securityContext) }}
{{- if and $security.runAsNonRoot (eq (toString $security.runAsUser) "0") }}
  {{- fail "runAsUser is 0, and runAsNonRoot forbids that. The server does not need root, so choose another user." }}
{{- end }}
{{- end }}
