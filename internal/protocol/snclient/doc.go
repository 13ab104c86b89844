// Package snclient is an MQTT-SN 1.2 client for `flotilla pub`, `flotilla sub` and tests. It works over any
// net.Conn that keeps datagram boundaries, such as UDP or DTLS, and tolerates lost, duplicated and reordered
// datagrams.
//
// A Client stands for a device, not for a socket: Use gives it another connection, so that it can sleep without
// a socket and wake at another gateway. It has one request in flight, as the specification demands, and
// concurrent calls take turns. It never reconnects by itself.
//
// The package depends only on internal/protocol/mqttsn. A Client has one goroutine that reads its connection, and one
// that pings while it is active with a keep alive. Close stops and joins both. Client.mu is the only lock, and
// is not held during I/O or callbacks.
package snclient
