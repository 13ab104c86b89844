// Package dead stores a connector's dead letters in the cluster and reads them back.
//
// A dead letter is a message published to $dead/NAME/TOPIC and held in the queue of a persistent session.
// That session is offline, except while the connector renews or reads it.
//
// The package must not depend on rules or targets. Its only goroutines are those of mqttc. Box.turn
// serializes access to the session and the publisher.
package dead
