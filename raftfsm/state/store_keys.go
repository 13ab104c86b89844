package state

import "encoding/binary"

// The store's layout. The first byte is the kind of record; numbers are big
// endian, so that keys sort by them. Kinds are append-only like commands.
//
//	M                     meta: format, applied index, clock, counters, settings
//	L node                lane: incarnation, sequence, kept results; without a node, the fence (lane_fence.go)
//	S tenant 0 client     session, with the counters of its inbox
//	U sid filter          subscription
//	K sid                 topic IDs of an MQTT-SN session (sn_topics.go)
//	I sid seq             inbox entry; holds the message if it is its only holder
//	X expiry sid seq      index of inbox entries that expire (unix ms)
//	B id                  broadcast log: tenant, next position, checksum, subscriptions
//	A id position         segment of a broadcast log; each entry refers to P (internal/msglog)
//	P id                  message with several holders
//	C id                  how many records refer to it
//	Q sid packet-id       inbound QoS 2 message
//	O seq                 originated message
//	T shard               origin keys applied from a shard
//	R tenant 0 topic      retained message, refers to P
//	W tenant 0 client     author of retained messages: epoch, last seen
//	J tenant 0 client epoch  replaced connection that may still be open: node, incarnation
//	o position               recent connection: hashes of client and node, epoch, clock, age, node's clock
//	Z sid                 inbox of an ended session, to be swept
//	Y                     a restore under way (restore.go); then all others but L and M may be no state yet
//	E                     generation, slot range and progress of a split (split.go)
//	G shard               ancestor: the origin sequences that were inherited from it
//	H tenant 0 filter     share, with the counters of its queue (an inbox) and its members
//	q tenant 0 filter     dead letters of a declared queue: the counters of their inbox
//	s tenant 0 key        partition of a stream, with the counters of its inbox
//	d sid number          ID that a stream or a declared queue remembers for deduplication
//	f length key offset   fragment of a large record, until a restore or a split loads it (internal/fragment)
//
// The control machine uses M, N node, G shard (placement), K setting, F shard (placed by
// its founders, no value), J token id (join token), B id (operation), A id (API key). Package roster has
// the keys of users and rules.
const (
	keyMeta      = 'M'
	keyLane      = 'L'
	keySession   = 'S'
	keySub       = 'U'
	keyEntry     = 'I'
	keyExpiry    = 'X'
	keyMessage   = 'P'
	keyCount     = 'C'
	keyInbound   = 'Q'
	keyOrigin    = 'O'
	keySource    = 'T'
	keyRetained  = 'R'
	keyAuthor    = 'W'
	keySwept     = 'Z'
	keyNode      = 'N'
	keyPlacement = 'G'
	keySetting   = 'K'
	keyFounding  = 'F'
	keyJoinToken = 'J'
	keyOperation = 'B'
	keyAPIKey    = 'A'
)

func appendU64(dst []byte, v uint64) []byte { return binary.BigEndian.AppendUint64(dst, v) }

func keyU64(dst []byte, kind byte, v uint64) []byte { return appendU64(append(dst, kind), v) }

func keyU64s(dst []byte, kind byte, a, b uint64) []byte {
	return appendU64(keyU64(dst, kind, a), b)
}

func keyX(dst []byte, expiresAt int64, sid, seq uint64) []byte {
	return appendU64(keyU64s(dst, keyExpiry, uint64(expiresAt), sid), seq)
}

func keyPair(dst []byte, kind byte, tenant, name string) []byte {
	dst = append(append(dst, kind), tenant...)
	return append(append(dst, 0), name...)
}

func keyStr(dst []byte, kind byte, name string) []byte { return append(append(dst, kind), name...) }

func keySubOf(dst []byte, sid uint64, filter string) []byte {
	return append(keyU64(dst, keySub, sid), filter...)
}
