apiVersion: v1
kind: Service
metadata:
  {{- include "flotilla.metadata" (list . "-peers") | nindent 2 }}
spec:
  clusterIP: None
  # A node is ready only after it has found the others.
  publishNotReadyAddresses: true
  selector:
    {{- include "flotilla.selector" . | nindent 4 }}
  ports:
    - {name: cluster, port: 7400, targetPort: cluster, appProtocol: tcp}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "flotilla.metadata" (list . "") | nindent 2 }}
  {{- with .Values.mqtt.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "flotilla.service" (list "service" .Values.mqtt.service (include "flotilla.clientPorts" . | fromYaml) "appProtocol: tcp") | nindent 2 }}
  {{- with .Values.mqtt.service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  selector:
    {{- include "flotilla.clients.selector" . | nindent 4 }}
{{- with include "flotilla.udpPorts" . | fromYaml }}
{{- $udp := $.Values.mqtt.udpService | default dict }}
---
# UDP has its own Service, because many load balancers cannot serve both protocols.
apiVersion: v1
kind: Service
metadata:
  {{- include "flotilla.metadata" (list $ "-udp") | nindent 2 }}
  {{- with $udp.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "flotilla.service" (list "udpService" $udp . "protocol: UDP") | nindent 2 }}
  {{- if ne ($udp.type | default "ClusterIP") "ClusterIP" }}
  # Cluster hides the source addresses, which the networks of a listener and address bans rely on.
  externalTrafficPolicy: {{ $udp.externalTrafficPolicy | default "Local" }}
  {{- end }}
  selector:
    {{- include "flotilla.clients.selector" $ | nindent 4 }}
{{- end }}
---
# The admin port has its own Service, so that a load balancer for clients does not expose it.
apiVersion: v1
kind: Service
metadata:
  {{- include "flotilla.metadata" (list . "-admin") | nindent 2 }}
spec:
  # Without a quorum no pod is ready, and that is when operators need the dashboard.
  publishNotReadyAddresses: true
  selector:
    {{- include "flotilla.selector" . | nindent 4 }}
  ports:
    - {name: admin, port: 8080, targetPort: admin, appProtocol: {{ if .Values.admin.tlsSecret }}https{{ else }}http{{ end }}}
