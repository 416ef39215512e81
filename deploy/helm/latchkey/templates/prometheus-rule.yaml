{{- $values := .Values.prometheusRule | default dict }}
{{- if and (include "latchkey.isEnabled" .) $values.enabled }}
{{- if eq ($values.file | toString) "alerts.yaml" }}
{{- fail "prometheusRule.file is alerts.yaml, which the chart no longer has. Its alerts now have the names in deploy/status-alerts.yaml. Update the routes and silences that name an alert, and pass --set prometheusRule.file=status-alerts.yaml." }}
{{- end }}
{{- $file := .Files.Get "files/status-alerts.yaml" | fromYaml }}
{{- $changes := $values.alerts | default dict }}
{{- $unknown := keys $changes }}
{{- $groups := list }}
{{- range $group := required "The chart lacks its alerts. Use the packed chart, or a clone with symbolic links." $file.groups }}
  {{- $rules := list }}
  {{- range $rule := $group.rules }}
    {{- $change := get $changes ($rule.alert | default "") | default dict }}
    {{- if $rule.alert }}
      {{- $unknown = without $unknown $rule.alert }}
      {{- with $values.docsUrl }}
        {{- $_ := set $rule.annotations "runbook_url" (print (trimSuffix "/" .) (trimPrefix "docs" $rule.annotations.runbook)) }}
      {{- end }}
      {{- $rule = mergeOverwrite $rule (dict "labels" (deepCopy ($values.alertLabels | default dict))) (omit $change "enabled") }}
    {{- end }}
    {{- if dig "enabled" true $change }}{{ $rules = append $rules $rule }}{{ end }}
  {{- end }}
  {{- if $rules }}{{ $groups = append $groups (set $group "rules" $rules) }}{{ end }}
{{- end }}
{{- with $unknown }}
{{- fail (printf "prometheusRule.alerts has unknown alerts: %s. Use the names in deploy/status-alerts.yaml." (sortAlpha . | join ", ")) }}
{{- end }}
apiVersion: {{ include "latchkey.operatorApi" . }}
kind: PrometheusRule
{{ include "latchkey.metadata" (list . $values) }}
spec:
  groups: {{- toYaml $groups | nindent 2 }}
{{- end }}
