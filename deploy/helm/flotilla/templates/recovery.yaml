{{- with (.Values.recovery).survivors }}
{{- $v := $.Values }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "flotilla.metadata" (list $ (ternary "-plan" "-recover" (not $v.recovery.confirm))) | nindent 2 }}
spec:
  # An operator must read why a recovery failed before it runs again.
  backoffLimit: 0
  template:
    metadata:
      # The Job would never finish beside the sidecar of a service mesh.
      labels: {{ merge (dict "sidecar.istio.io/inject" "false") $v.podLabels | toJson }}
      annotations: {{ merge (dict "linkerd.io/inject" "disabled") $v.podAnnotations | toJson }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The nodes' user must own the files that the recovery writes.
      securityContext: {{ toJson $v.podSecurityContext }}
      {{- range $key, $value := pick $v "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" }}
      {{- if $value }}
      {{ $key }}: {{ toJson $value }}
      {{- end }}
      {{- end }}
      {{- with $v.nodeAffinity }}
      affinity: {nodeAffinity: {{ toJson . }}}
      {{- end }}
      containers:
        - name: recover
          image: "{{ $v.image.repository }}:{{ $v.image.tag }}"
          imagePullPolicy: {{ $v.image.pullPolicy }}
          args:
            - cluster
            - recover
            - {{ ternary "--dry-run" "--yes-i-lose-data" (not $v.recovery.confirm) }}
            {{- range . }}
            - --data-dir=/survivors/{{ . }}
            {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson $v.resources }}
          securityContext: {{ include "flotilla.containerSecurity" $ }}
          volumeMounts:
            {{- range . }}
            - {name: data-{{ . }}, mountPath: /survivors/{{ . }}}
            {{- end }}
      volumes:
        {{- range . }}
        - {name: data-{{ . }}, persistentVolumeClaim: {claimName: data-{{ include "flotilla.name" $ }}-{{ . }}}}
        {{- end }}
{{- end }}
