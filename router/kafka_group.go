package router

import "strings"

// KafkaGroupPrefix begins the client ID of the persistent session that stores the offsets of a Kafka consumer group.
const KafkaGroupPrefix = "$kafka/"

// IsKafkaGroup reports whether a client ID is that of a Kafka consumer group's session.
func IsKafkaGroup(clientID string) bool { return strings.HasPrefix(clientID, KafkaGroupPrefix) }
