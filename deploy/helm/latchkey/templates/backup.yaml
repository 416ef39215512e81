{{- if and (include "latchkey.isEnabled" .) (.Values.backup).volumeClaim }}
{{- $template := include "latchkey.commandPod" (list . "latchkey-backup" (list "store" "backup" "/backups/$(BACKUP_NAME).sqlite")) | fromJson }}
{{- $pod := $template.spec }}
{{- $container := first $pod.containers }}
{{- $_ := set $container "env" (append $container.env (fromYaml "{ name: BACKUP_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }")) }}
{{- $_ := set $container "volumeMounts" (append $container.volumeMounts (dict "name" "backups" "mountPath" "/backups")) }}
{{- $_ := set $pod "volumes" (append $pod.volumes (dict "name" "backups" "persistentVolumeClaim" (dict "claimName" .Values.backup.volumeClaim))) }}
{{- include "latchkey.checkPod" (omit $pod "restartPolicy") }}
{{- /* A backup never replaces a file, so each attempt needs a new pod with a new name. */}}
{{- $_ := set $pod "restartPolicy" "Never" }}
apiVersion: batch/v1
kind: CronJob
{{- /* The name of a CronJob has up to 52 characters. */}}
{{ include "latchkey.metadata" (list . (dict "name" (include "latchkey.name" . | trunc 45) "suffix" "-backup")) }}
spec:
  schedule: {{ .Values.backup.schedule | default "0 3 * * *" | quote }}
  # A Job that hangs must not prevent later backups.
  concurrencyPolicy: Replace
  jobTemplate:
    spec:
      backoffLimit: 1
      template: {{- toYaml $template | nindent 8 }}
{{- end }}
