{{/* The node's configuration file: the value `config`, and the keys that the chart owns. */}}
{{- define "flotilla.config" -}}
{{- $own := dict
  "version" 1
  "mqtt_addr" (ternary "0.0.0.0:1883" "none" .Values.mqtt.plaintext)
  "cluster_addr" "0.0.0.0:7400"
  "admin_addr" "0.0.0.0:8080"
  "join_token_file" "/etc/flotilla/join/token"
  "admin" (dict "bootstrap_key_file" "/etc/flotilla/admin/hash")
  "cluster" (dict "tls" (dict
    "ca" "/etc/flotilla/tls/ca.pem" "cert" "/etc/flotilla/tls/node.pem" "key" "/etc/flotilla/tls/node.key")) -}}
{{- $name := include "flotilla.name" . -}}
{{- $peers := printf "%s-peers.%s.svc:7400" $name .Release.Namespace -}}
{{- if eq (toString .Values.bootstrap) "false" -}}
  {{- $_ := set $own "join" (list $peers) -}}
{{- else if gt (int .Values.replicas) 1 -}}
  {{- /* Only the first three pods can bootstrap, and only together, so added pods never form a second cluster. */ -}}
  {{- $_ := set $own "bootstrap_expect" 3 -}}
  {{- $_ = set $own "join" (list (print $name "-0." $peers) (print $name "-1." $peers) (print $name "-2." $peers)) -}}
{{- end -}}
{{- if .Values.mqtt.tlsSecret -}}
  {{- $_ := set $own "mqtts_addr" "0.0.0.0:8883" -}}
  {{- $_ = set $own "tls" (dict "cert" "/etc/flotilla/mqtt-tls/tls.crt" "key" "/etc/flotilla/mqtt-tls/tls.key") -}}
{{- end -}}
{{- if .Values.admin.tlsSecret -}}
  {{- $_ := set $own.admin "tls" (dict "cert" "/etc/flotilla/admin-tls/tls.crt" "key" "/etc/flotilla/admin-tls/tls.key") -}}
{{- end -}}
{{- if .Values.backup.s3Secret -}}
  {{- $_ := set $own "backup" (dict "s3" (dict
    "access_key_id_file" "/etc/flotilla/s3/access-key-id" "secret_access_key_file" "/etc/flotilla/s3/secret-access-key")) -}}
{{- end -}}
{{- $config := deepCopy .Values.config -}}
{{- range $config.listeners -}}
  {{- if and (eq (toString .protocol) "kafka") (not .advertise) -}}
    {{- /* A pod's own address would tie a consumer to that pod. */ -}}
    {{- $port := splitList ":" .addr | last -}}
    {{- $published := get ($.Values.mqtt.service.ports | default dict) (print "listener-" $port) | default $port | int -}}
    {{- $_ := set . "advertise" (printf "%s.%s.svc:%d" $name $.Release.Namespace $published) -}}
  {{- end -}}
{{- end -}}
{{- mergeOverwrite $config $own | toYaml -}}
{{- end }}

{{/* connect.yaml: the chart's defaults, overridden by the value `connectors.config`. */}}
{{- define "flotilla.connectors.config" -}}
{{- $cluster := dict "url" (printf "mqtt://%s.%s.svc:1883" (include "flotilla.name" .) .Release.Namespace) -}}
{{- with .Values.connectors.username -}}
  {{- $_ := set $cluster "username" . -}}
  {{- $_ = set $cluster "password_file" "/run/secrets/mqtt-password" -}}
{{- end -}}
{{- mergeOverwrite (dict "cluster" $cluster "admin_addr" "0.0.0.0:8090") (deepCopy .Values.connectors.config) | toYaml -}}
{{- end }}

{{/* The configuration file of the ephemeral gateways: that of the nodes, without bootstrap and backups. */}}
{{- define "flotilla.gateways.config" -}}
{{- $config := omit (include "flotilla.config" . | fromYaml) "bootstrap_expect" "backup" -}}
{{- mergeOverwrite $config (dict
  "role" (list "gateway")
  "ephemeral" true
  "join" (list (printf "%s-peers.%s.svc:7400" (include "flotilla.name" .) .Release.Namespace))
  "join_token_file" "/etc/flotilla/tls/token") | toYaml -}}
{{- end }}
