// Package dead keeps the dead letters of a connector in the cluster, and reads them.
//
// A letter is a publish to $dead/NAME/TOPIC. The inbox of a durable session holds it. Nobody is connected to
// that session, except to renew it or to read it.
//
// It must not know rules or targets. Its only goroutines are those of mqttc. Box.turn lets one caller at a
// time use the session and the publisher.
package dead
