# TLS for clients, three zones, monitoring, backups and a connector.
image: {repository: registry.example.net/flotilla, tag: "1.0"}
imagePullSecrets: [{name: registry}]
zones: {spread: required}
persistence: {size: 100Gi, storageClass: fast}
mqtt:
  tlsSecret: mqtt-tls
  service:
    type: LoadBalancer
    externalTrafficPolicy: Local
    loadBalancerSourceRanges: [192.0.2.0/24]
    annotations: {example.net/internal: "true"}
  udpService: {type: LoadBalancer}
config:
  listeners:
    - {name: devices, addr: "0.0.0.0:8884", tls: true}
    - {name: quic, addr: "0.0.0.0:4567", protocol: quic, tls: true}
    - {name: dtls, addr: "0.0.0.0:8885", protocol: mqtt-sn, psk: user}
  settings: {inbox: {max_messages: 20000000}}
  backup: {target: /var/backups/flotilla, keep: 14}
backup: {claim: flotilla-backups}
podMonitor: {enabled: true, keySecret: flotilla-metrics, labels: {release: prometheus}}
podLabels: {team: iot}
priorityClassName: high
nodeSelector: {pool: brokers}
tolerations: [{key: pool, operator: Exists}]
connectors:
  enabled: true
  image: {repository: registry.example.net/flotilla-connect}
  secret: flotilla-connect
  files:
    archive.yaml:
      from: [plant/#]
      to: {file: {dir: /var/lib/flotilla-connect/archive}}
  extraVolumes: [{name: archive, persistentVolumeClaim: {claimName: archive}}]
  extraVolumeMounts: [{name: archive, mountPath: /var/lib/flotilla-connect}]
