{{- if include "latchkey.needsFirstToken" . }}
{{- $arguments := list "token" "create" "--name=helm-install" "--role=viewer" "--expires=0s" }}
{{- $template := include "latchkey.commandPod" (list . "latchkey-first-token" $arguments) | fromJson }}
{{- /* A Job cannot change, so another pod needs another name. */}}
{{- $name := printf "%s-token-%s" (include "latchkey.name" . | trunc 48) (toJson $template | sha256sum | trunc 8) }}
# A server opens its admin API to other machines only if the store has a token. This token has expired when the Job prints it,
# so the servers start, and nobody can sign in with it.
apiVersion: batch/v1
kind: Job
{{ include "latchkey.metadata" (list . (dict "name" $name)) }}
spec:
  # The store may start later than this release.
  backoffLimit: 100
  template: {{- toYaml $template | nindent 4 }}
{{- end }}
