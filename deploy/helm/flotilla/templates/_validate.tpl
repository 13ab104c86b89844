{{/* Rejects combinations of values that cannot work. values.schema.json checks each value by itself. */}}
{{- define "flotilla.validate" -}}
{{- $v := .Values -}}
{{- if eq (int $v.replicas) 2 -}}
  {{- fail "replicas: a cluster of two nodes stops when either fails; use 1, or 3 or more" -}}
{{- end -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" (include "flotilla.name" .)) -}}
  {{- fail "the release name is not a valid name for a Service; set fullnameOverride" -}}
{{- end -}}
{{- if and ($v.recovery).confirm (not $v.recovery.survivors) -}}
  {{- fail "recovery.confirm needs recovery.survivors" -}}
{{- end -}}
{{- if and ($v.recovery).survivors .Release.IsUpgrade -}}
  {{- fail "recovery.survivors is only for helm template, because helm rollback would repeat the recovery: see docs/kubernetes.md#recovery" -}}
{{- end -}}
{{- if and .Chart.IsRoot (eq (toString $v.enabled) "false") -}}
  {{- fail "enabled: false works only as the condition of a parent chart" -}}
{{- end -}}
{{- $ports := include "flotilla.clientPorts" . | fromYaml | values -}}
{{- if not $ports -}}
  {{- fail "clients have no port: set mqtt.plaintext or mqtt.tlsSecret, or add a TCP listener to config.listeners" -}}
{{- end -}}
{{- $taken := concat (list "7400" "8080") (ternary (list "1883") list $v.mqtt.plaintext) (ternary list (list "8883") (empty $v.mqtt.tlsSecret)) -}}
{{- range $v.config.listeners -}}
  {{- $port := splitList ":" .addr | last -}}
  {{- if has $port $taken -}}
    {{- fail (printf "config.listeners: port %s is already in use" $port) -}}
  {{- end -}}
  {{- $taken = append $taken $port -}}
  {{- if and (eq (toString .protocol) "mqtt-sn") (not (or .tls .networks (has (toString .psk) (list "user" "port")))) -}}
    {{- fail (printf "config.listeners: the plain MQTT-SN listener %s needs networks" .name) -}}
  {{- end -}}
  {{- if and (eq (toString .protocol) "kafka") (not .advertise) (ne $v.mqtt.service.type "ClusterIP") -}}
    {{- fail (printf "config.listeners: with a Service of the type %s, the Kafka listener %s needs advertise: the HOST:PORT that its clients use" $v.mqtt.service.type .name) -}}
  {{- end -}}
{{- end -}}
{{- $udp := $v.mqtt.udpService | default dict -}}
{{- $udpType := $udp.type | default "ClusterIP" -}}
{{- if and (or (ne $udpType "ClusterIP") (omit $udp "type" | values | compact)) (not (include "flotilla.udpPorts" . | fromYaml)) -}}
  {{- fail "mqtt.udpService needs a listener with the protocol quic or mqtt-sn in config.listeners" -}}
{{- end -}}
{{- if and $udp.externalTrafficPolicy (eq $udpType "ClusterIP") -}}
  {{- fail "mqtt.udpService.externalTrafficPolicy needs the type LoadBalancer or NodePort" -}}
{{- end -}}
{{- if not (or (dig "auth" "chain" list $v.config) (dig "auth" "allow_anonymous" false $v.config)) -}}
  {{- fail "config.auth: set chain, or set allow_anonymous to true" -}}
{{- end -}}
{{- if and $v.mqtt.service.externalTrafficPolicy (eq $v.mqtt.service.type "ClusterIP") -}}
  {{- fail "mqtt.service.externalTrafficPolicy needs the type LoadBalancer or NodePort" -}}
{{- end -}}
{{- if and (dig "admin" "tls" dict $v.config) (not $v.admin.tlsSecret) -}}
  {{- fail "config.admin.tls needs admin.tlsSecret" -}}
{{- end -}}
{{- $target := dig "backup" "target" "" $v.config -}}
{{- if and $v.backup.s3Secret (not (hasPrefix "s3://" $target)) -}}
  {{- fail "backup.s3Secret needs an s3:// URL in config.backup.target" -}}
{{- end -}}
{{- if and $v.backup.claim (not (hasPrefix "/" $target)) -}}
  {{- fail "backup.claim needs a directory in config.backup.target" -}}
{{- end -}}
{{- if and (hasPrefix "/" $target) (not $v.backup.claim) (not $v.extraVolumeMounts) -}}
  {{- fail "config.backup.target is a directory without a volume: set backup.claim" -}}
{{- end -}}
{{- if and (hasPrefix "s3://" $target) (not $v.extraEnv) -}}
  {{- $s3 := dig "backup" "s3" dict $v.config -}}
  {{- if not $s3.endpoint -}}
    {{- fail "set config.backup.s3.endpoint" -}}
  {{- end -}}
  {{- if and (eq ($s3.credentials | default "static") "static") (not $v.backup.s3Secret) (not $s3.access_key_id_file) -}}
    {{- fail "set backup.s3Secret, or config.backup.s3.credentials" -}}
  {{- end -}}
{{- end -}}
{{- with dig "backup" "encryption" dict $v.config -}}
  {{- if and .recipient (not (hasPrefix "age1" (toString .recipient))) -}}
    {{- fail "config.backup.encryption.recipient must be a public key (age1...), which age-keygen -y prints" -}}
  {{- end -}}
  {{- if and .recipients_file (not (hasPrefix "/" (toString .recipients_file))) -}}
    {{- fail "config.backup.encryption.recipients_file must be an absolute path in the pod: see extraVolumeMounts" -}}
  {{- end -}}
{{- end -}}
{{- $credentials := dig "backup" "s3" "credentials" "static" $v.config -}}
{{- if and $v.backup.s3Secret (ne $credentials "static") -}}
  {{- fail (printf "config.backup.s3.credentials: %s does not use backup.s3Secret" $credentials) -}}
{{- end -}}
{{- if and (eq $credentials "web_identity") (not (dig "backup" "s3" "sts_endpoint" "" $v.config)) (not $v.extraEnv) -}}
  {{- fail "web_identity needs config.backup.s3.sts_endpoint, such as https://sts.eu-central-1.amazonaws.com" -}}
{{- end -}}
{{- if $v.podMonitor.enabled -}}
  {{- if and (not $v.podMonitor.keySecret) (dig "admin" "metrics_auth" true $v.config) -}}
    {{- fail "Prometheus could not read /metrics: set podMonitor.keySecret, or set config.admin.metrics_auth to false" -}}
  {{- end -}}
  {{- if ne (empty $v.admin.tlsSecret) (empty $v.podMonitor.tlsConfig) -}}
    {{- fail "set admin.tlsSecret and podMonitor.tlsConfig together" -}}
  {{- end -}}
{{- end -}}
{{- with $v.gateways -}}
  {{- if and .exclusive (not .enabled) -}}
    {{- fail "gateways.exclusive needs gateways.enabled" -}}
  {{- end -}}
  {{- if and .enabled .autoscaling.enabled -}}
    {{- if gt (int .autoscaling.minReplicas) (int .autoscaling.maxReplicas) -}}
      {{- fail "gateways.autoscaling.minReplicas is above maxReplicas" -}}
    {{- end -}}
    {{- if not (or .autoscaling.cpuPercent .autoscaling.utilizationPercent) -}}
      {{- fail "gateways.autoscaling has no metric: set cpuPercent or utilizationPercent" -}}
    {{- end -}}
    {{- if and .autoscaling.cpuPercent (not (dig "requests" "cpu" "" .resources)) -}}
      {{- fail "gateways.autoscaling.cpuPercent needs gateways.resources.requests.cpu" -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- with $v.connectors -}}
  {{- if and .enabled (not .files) -}}
    {{- fail "connectors.files is empty: define at least one connector" -}}
  {{- end -}}
  {{- if and .enabled .username (not .secret) -}}
    {{- fail "connectors.secret must name a Secret with the entry mqtt-password" -}}
  {{- end -}}
  {{- if and .enabled (not $v.mqtt.plaintext) (not (dig "cluster" "url" "" .config)) -}}
    {{- fail "port 1883 is off: set connectors.config.cluster.url, and its tls section" -}}
  {{- end -}}
{{- end -}}
{{- end }}
