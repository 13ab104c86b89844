# Kafka consumers inside the Kubernetes cluster read streams.
image: {repository: registry.example.net/flotilla, tag: "1.0"}
config:
  listeners:
    - {name: kafka, addr: "0.0.0.0:9092", protocol: kafka}
