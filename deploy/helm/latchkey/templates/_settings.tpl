{{- /* What the server accepts. A pattern may accept more than the server does, but never less. */}}
{{- define "latchkey.formats" }}
{{- $port := `:0*([1-9]\d{0,3}|[1-5]\d{4}|6[0-4]\d{3}|65[0-4]\d\d|655[0-2]\d|6553[0-5])` }}
{{- $any := `0\.0\.0\.0|\[[0:]+\]` }}
{{- $local := `127(\.\d{1,3}){3}|\[::1\]` }}
{{- $group := `[^,]+=(viewer|operator)(\+bodies)?(@[^,]+)?\s*` }}
{{- $network := `\s*(\d{1,3}(\.\d{1,3}){3}(/([0-2]?\d|3[0-2]))?|[\da-fA-F]*:[\da-fA-F:.]+(/\d{1,3})?)\s*` }}
{{- $level := `(=\s*(off|error|warn|info|debug|trace|\+?\d*)\s*)?` }}
{{- $field := `\{(identity|namespace|rule|client|gateway|upstream_key|request_id|label)\}?` -}}
listen: { pattern: '({{ $any }}){{ $port }}', write: '"0.0.0.0:PORT" or "[::]:PORT", so that gateways and probes can reach the pod' }
metrics_listen: &address
  pattern: 'off|({{ $any }}|{{ $local }}){{ $port }}'
  write: '"0.0.0.0:PORT", "[::]:PORT", "127.0.0.1:PORT" or "off"'
admin_listen: *address
only: { pattern: '|state|admin', write: state or admin }
admin_read_only: &boolean { pattern: 'true|false', write: true or false }
statistics: *boolean
store_must_exist: *boolean
store_wait_s: { range: [ 0, 3600 ] }
admin_stuck_after_s: { range: [ 1, 86400 ] }
ask_rate: { range: [ 1, 1000 ] }
audit_retention_days: { range: [ 1, 36500 ] }
log: { pattern: '(?is).*\[.*|\s*[^\s=][^=]*{{ $level }}(,[^=]*{{ $level }})*', write: 'a level, or directives such as info,latchkey_state=debug' }
log_format: { pattern: 'text|json', write: text or json }
output_format: { pattern: 'auto|text|json', write: 'auto, text or json' }
admin_base_path: { pattern: '/|(/\.*[\w-][\w.-]*)*', write: 'a path such as /latchkey, without a / at the end' }
admin_environment: { pattern: '\P{Cc}{0,32}', write: up to 32 characters on one line }
admin_hosts: &names { pattern: '\s*|\s*[^\s,]+\s*(,\s*[^\s,]+\s*)*', write: 'names, separated by commas' }
admin_redact: *names
admin_trusted_proxies: { pattern: '\s*|{{ $network }}(,{{ $network }})*', write: 'IP addresses or networks, separated by commas' }
admin_links: { pattern: '\s*([^\s=]+=https?://([^\s{]|{{ $field }})*(\s+|$)){0,8}', write: 'up to 8 links as NAME=URL, with the fields of docs/status.md#links-from-a-key' }
admin_oidc_issuer: { pattern: '(?is)\s*(https:.+|http://(127\.0\.0\.1|localhost|\[::1\])([:/].*)?)', write: an HTTPS URL }
admin_oidc_client_id: { pattern: '(?s).+', write: the client id }
admin_oidc_groups: { pattern: '{{ $group }}(,{{ $group }})*', write: 'GROUP=viewer or GROUP=operator, separated by commas' }
ask: &rules { pattern: '\s*([^\s=:]+(:[^\s=/][^\s=]*)?=https?://\S+(\s+|$))*', write: RULE=URL for each rule }
ask_trial: *rules
lookup: { pattern: '\s*([^\s=]+=[^\s:]+(\s+|$))*', write: RULE=FILE for each rule }
notify_url: { pattern: '\s*(https?://\S+\s*)?', write: an HTTP or HTTPS URL }
dashboard_url: { pattern: '(https?://[^\s?#@|]+)?', write: an HTTP or HTTPS URL with only a host and a path }
secret_file: &file { pattern: '.+', write: a path }
webhook_secret_file: *file
gateway_ca_file: *file
admin_oidc_client_secret_file: *file
config: *file
{{- end }}

{{- /* The settings as the server gets them: a JSON object of strings. Fails if one is invalid. */}}
{{- define "latchkey.settings" }}
{{- $formats := include "latchkey.formats" . | fromYaml }}
{{- $settings := dict }}
{{- range $name, $value := .Values.settings }}
  {{- $text := toString $value }}
  {{- if kindIs "invalid" $value }}{{ $text = "" }}
  {{- /* Helm reads numbers as floats, and would write 1e+06. */}}
  {{- else if kindIs "float64" $value }}{{ $text = toString (int64 $value) }}
  {{- else if kindIs "slice" $value }}{{ $text = join " " $value }}
  {{- /* YAML reads `off` without quotes as false. */}}
  {{- else if and (hasSuffix "_listen" $name) (eq $text "false") }}{{ $text = "off" }}
  {{- end }}
  {{- $format := get $formats $name | default dict }}
  {{- $advice := "" }}
  {{- with $format.range }}
    {{- if not (and (regexMatch `^\+?\d{1,18}$` $text) (ge (atoi $text) (int (first .))) (le (atoi $text) (int (last .)))) }}
      {{- $advice = printf "a number from %v to %v" (first .) (last .) }}
    {{- end }}
  {{- end }}
  {{- if and $format.pattern (not (regexMatch (printf "^(%s)$" $format.pattern) $text)) }}{{ $advice = $format.write }}{{ end }}
  {{- /* Kubernetes replaces $(NAME) with a variable of extraEnvFrom. */}}
  {{- if and $.Values.extraEnvFrom (contains "$(" $text) }}{{ $advice = "" }}{{ end }}
  {{- /* The message leaves out the value, because a URL can be a secret. */}}
  {{- if and $advice $text }}{{ fail (printf "settings.%s is invalid. Write %s." $name $advice) }}{{ end }}
  {{- if not (or $advice (kindIs "invalid" $value)) }}{{ $_ := set $settings $name $text }}{{ end }}
{{- end }}
{{- $listen := $settings.listen | default "0.0.0.0:7070" }}
{{- merge $settings (dict "listen" $listen "metrics_listen" (regexReplaceAll `\d+$` $listen "7071")) | toJson }}
{{- end }}

{{- /* Takes an address. Returns "true" if other pods and the kubelet can reach it. */}}
{{- define "latchkey.isReachable" }}{{ if and . (not (regexMatch `^(off$|127\.|\[::1\])` .)) }}true{{ end }}{{ end }}

{{- /* Takes the settings. Returns the Service's ports by name, as JSON. */}}
{{- define "latchkey.ports" }}
{{- $addresses := dict "admin" .admin_listen }}
{{- if ne (toString .only) "admin" }}{{ $_ := set $addresses "state" .listen }}{{ end }}
{{- if include "latchkey.isReachable" .metrics_listen }}{{ $_ := set $addresses "metrics" .metrics_listen }}{{ end }}
{{- $ports := dict }}
{{- range $name, $address := $addresses }}
  {{- with regexFind `\d+$` (toString $address) }}{{ $_ := set $ports $name (atoi .) }}{{ end }}
{{- end }}
{{- toJson $ports }}
{{- end }}

{{- /* Takes the context and the settings. Returns the settings with a file that no volume has, as JSON. */}}
{{- define "latchkey.unmountedFiles" }}
{{- $values := (first .).Values }}
{{- $folders := list "/run/latchkey" "/etc/ssl/certs/ca-certificates.crt" }}
{{- if $values.tlsSecret }}{{ $folders = append $folders "/run/tls" }}{{ end }}
{{- range $values.extraVolumeMounts }}{{ $folders = append $folders (clean (toString .mountPath)) }}{{ end }}
{{- $settings := last . }}
{{- $unmounted := dict }}
{{- range $name, $path := $settings }}
  {{- /* Only commands read `ca_file`, and only single sign-on reads `admin_oidc_ca_file`. */}}
  {{- $isUnread := or (eq $name "ca_file") (and (eq $name "admin_oidc_ca_file") (not $settings.admin_oidc_issuer)) }}
  {{- if and $path (regexMatch `_file$|^config$` $name) (not $isUnread) }}
    {{- $_ := set $unmounted $name $path }}
    {{- range $folders }}{{ if hasPrefix (print . "/") (print (clean $path) "/") }}{{ $_ := unset $unmounted $name }}{{ end }}{{ end }}
  {{- end }}
{{- end }}
{{- toJson $unmounted }}
{{- end }}

{{- /* Takes the context and the settings. Fails if the server would not start with them. */}}
{{- define "latchkey.checkSettings" }}
{{- $values := (first .).Values }}
{{- $settings := last . }}
{{- $only := $settings.only | default "" }}
{{- $adminListen := $settings.admin_listen | default "127.0.0.1:7072" }}
{{- $variables := dict }}
{{- range $values.extraEnv }}
  {{- if and (hasPrefix "LATCHKEY_" .name) (not (has .name (list "LATCHKEY_SECRET" "LATCHKEY_ADMIN_TOKEN" "LATCHKEY_WEBHOOK_SECRET" "LATCHKEY_NOTIFY_URL"))) }}
    {{- fail (printf "extraEnv has %s, and the chart cannot check its spelling there. Move it to settings." .name) }}
  {{- end }}
  {{- $_ := set $variables .name (or .value .valueFrom) }}
{{- end }}

{{- $listeners := dict "listen" $settings.listen "metrics_listen" $settings.metrics_listen "admin_listen" $adminListen }}
{{- $_ := unset $listeners (get (dict "admin" "listen" "state" "admin_listen") $only) }}
{{- $taken := dict }}
{{- range $name, $address := $listeners }}
  {{- with regexFind `\d+$` $address }}
    {{- if hasKey $taken . }}{{ fail (printf "settings.%s and settings.%s both use port %s. Change one of them." (get $taken .) $name .) }}{{ end }}
    {{- $_ := set $taken . $name }}
  {{- end }}
{{- end }}
{{- if and (eq $only "admin") (eq $adminListen "off") }}
  {{- fail "settings.only is admin, and the admin API is off. Remove settings.admin_listen, or set an address." }}
{{- end }}

{{- range $name, $variable := dict "secret_file" "LATCHKEY_SECRET" "webhook_secret_file" "LATCHKEY_WEBHOOK_SECRET" }}
  {{- if and (hasKey $settings $name) (hasKey $variables $variable) }}
    {{- fail (printf `The server takes either %s or settings.%s. Remove the variable from extraEnv, or set settings.%s to "".` $variable $name $name) }}
  {{- end }}
{{- end }}

{{- $asks := regexFindAll `\S+` (print (get $settings "ask") " " (get $settings "ask_trial")) -1 }}
{{- $rules := list }}
{{- range concat $asks (regexFindAll `\S+` (print (get $settings "lookup")) -1) }}
  {{- $rule := first (splitList "=" .) }}
  {{- if or (has $rule $rules) (has "*" (splitList "/" $rule)) }}
    {{- fail (printf "The rule %s is repeated or has a wildcard. Name each rule once in settings.ask, settings.ask_trial and settings.lookup." $rule) }}
  {{- end }}
  {{- $rules = append $rules $rule }}
{{- end }}
{{- /* A settings file or extraEnvFrom can have `only`, and whatever else is missing here. */}}
{{- $seesAll := not (or $settings.config $values.extraEnvFrom) }}
{{- if or (eq $only "admin") (and $seesAll (not $only)) }}
  {{- if and (eq $adminListen "off") (or $asks (trim (get $settings "lookup")) (trim (get $settings "notify_url")) $variables.LATCHKEY_NOTIFY_URL) }}
    {{- fail "Questions and notifications need the admin API. Remove settings.admin_listen. If another release runs the admin API, set settings.only to state." }}
  {{- end }}
  {{- if and (or $asks (trim (get $settings "lookup"))) (eq (get $settings "admin_read_only") "true") }}
    {{- fail "A read-only server cannot store the answers to its questions. Remove settings.admin_read_only, or settings.ask, settings.ask_trial and settings.lookup." }}
  {{- end }}
{{- end }}

{{- if $seesAll }}
  {{- if and $asks (ne $only "state") (not (or $settings.webhook_secret_file $variables.LATCHKEY_WEBHOOK_SECRET)) }}
    {{- fail "Questions need a secret. Add `webhook` to your Secret, and set settings.webhook_secret_file to /run/latchkey/webhook (docs/asking.md)." }}
  {{- end }}
  {{- if and $settings.gateway_ca_file (not $values.tlsSecret) }}
    {{- fail "settings.gateway_ca_file needs TLS. Set tlsSecret." }}
  {{- end }}
  {{- $missing := list }}
  {{- range list "issuer" "client_id" "client_secret_file" "groups" }}
    {{- if not (hasKey $settings (print "admin_oidc_" .)) }}{{ $missing = append $missing (print "settings.admin_oidc_" .) }}{{ end }}
  {{- end }}
  {{- if and $missing (lt (len $missing) 4) }}{{ fail (printf "Single sign-on needs four settings. Also set %s." (join ", " $missing)) }}{{ end }}
{{- end }}

{{- /* Your own image can have files outside /run, and an injector such as Vault's can mount any. NOTES.txt warns about those. */}}
{{- range $name, $path := include "latchkey.unmountedFiles" . | fromJson }}
  {{- if and (hasPrefix "/run/" $path) (not (contains "inject" (toJson $values.podAnnotations))) }}
    {{- fail (printf "settings.%s is %s, and no volume has that file. Add the file to your Secret, whose entries are in /run/latchkey, or mount it with extraVolumes and extraVolumeMounts." $name $path) }}
  {{- end }}
{{- end }}
{{- end }}
