{{/* The addresses and ports of a Service for clients. The argument is a list: the Service's key below `mqtt`, its
values, the pods' ports by name, and a further field for each port. */}}
{{- define "flotilla.service" -}}
{{- $key := index . 0 }}{{ $service := index . 1 }}{{ $ports := index . 2 }}{{ $field := index . 3 -}}
{{- $type := $service.type | default "ClusterIP" -}}
{{- $published := $service.ports | default dict }}{{ $nodePorts := $service.nodePorts | default dict -}}
{{- range keys $published $nodePorts -}}
  {{- if not (hasKey $ports .) -}}
    {{- fail (printf "mqtt.%s has no port %s; its ports are %s" $key . (keys $ports | sortAlpha | join ", ")) -}}
  {{- end -}}
{{- end -}}
{{- if and $nodePorts (eq $type "ClusterIP") -}}
  {{- fail (printf "mqtt.%s.nodePorts needs the type LoadBalancer or NodePort" $key) -}}
{{- end -}}
type: {{ $type }}
{{- range $option := list "loadBalancerClass" "loadBalancerIP" "loadBalancerSourceRanges" "ipFamilyPolicy" "ipFamilies" }}
{{- with get $service $option }}
{{- if and (hasPrefix "loadBalancer" $option) (ne $type "LoadBalancer") }}
  {{- fail (printf "mqtt.%s.%s needs the type LoadBalancer" $key $option) }}
{{- end }}
{{ $option }}: {{ toJson . }}
{{- end }}
{{- end }}
ports:
  {{- $taken := list }}
  {{- range $name, $target := $ports }}
  {{- $port := get $published $name | default $target | int }}
  {{- if has $port $taken }}{{ fail (printf "mqtt.%s.ports: port %d is already in use" $key $port) }}{{ end }}
  {{- $taken = append $taken $port }}
  - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}, {{ $field }}{{ with get $nodePorts $name }}, nodePort: {{ . }}{{ end }}}
  {{- end }}
{{- end }}
