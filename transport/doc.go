// Package transport is the network layer of a node: listeners, the two multiplexed ports, TLS, WebSocket, the
// handshake between nodes, and one stream layer per Raft group.
//
// The cluster port ([ClusterPort]) is for nodes only. Every connection begins with a preamble (preamble.go)
// that identifies the kind of stream, the Raft group, the cluster and both nodes. The dialer sends nothing
// else until it has a response, so data from an unknown caller or another cluster never reaches raft (safety
// check G7, invariant I31). With TLS, each side's certificate must identify the node and cluster that the
// preamble names (certificate.go).
//
// The client port ([ClientPort]) distinguishes MQTT from HTTP by the first byte. HTTP is used only for
// WebSocket. [ClientPort.Accept] always returns a stream of MQTT bytes.
//
// A [PacketPort] is the base of a QUIC or MQTT-SN listener: a UDP socket with the certificates, the admission
// and the metrics that a client port has. The package that speaks the protocol reads the socket, and gets a
// [Ticket] for each peer. QUIC is in internal/protocol/quicport, and MQTT-SN below internal/protocol/mqttsn.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
//
// # Out of scope
//
// The package does not interpret MQTT packets, Raft messages or peer frames.
//
// # Accepting a connection
//
//	root accept loop        limits the connect rate, accepts, tracks, waits for a
//	                        pending slot (intake.go, admission.go)
//	  prepare goroutine     PROXY header (proxy_header.go), TLS handshake
//	    cmux                first bytes, under the handshake deadline (mux.go)
//	      cluster: preamble goroutine, then GroupLayer.Accept or AcceptPeer
//	      client:  ClientPort.Accept, or http.Server, WebSocket upgrade, Accept
//
// Three limits apply before the last step: one deadline per connection, counted from the accept; the number
// of bytes read; and the number of pending slots. When all slots are taken, the connection that has kept the
// node waiting longest is evicted.
//
// # Goroutines
//
// Each port has a root accept loop, cmux's Serve, one loop per matched listener, and one goroutine that polls
// its certificate files. A client port also has the loop of http.Server and, from its first idle client until
// Close, the goroutine of its socket.Poller. A connection has one goroutine until it is handed to its owner
// (briefly two, while cmux passes it on), and none afterwards. Close stops and waits for all of them, and
// closes every tracked connection, including those already handed over. The cluster port also has one goroutine
// per host name that it is looking up (names.go).
//
// # Locks
//
// All mutexes are leaves that guard maps and flags. None is held across I/O, a blocking channel operation or
// a call to another package.
package transport
