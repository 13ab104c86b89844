package session

// The values of Meta.Transport for Kafka consumers.
const (
	TransportKafka    = "kafka"
	TransportKafkaTLS = "kafka-tls"
)
