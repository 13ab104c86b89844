package datagram

import "errors"

// ErrClosed means that the association of a link has ended.
var ErrClosed = errors.New("the DTLS association has ended")

// Why an association ends.
var (
	errExpired    = errors.New("the DTLS association has expired")
	errEvicted    = errors.New("the listener evicted the DTLS association")
	errReplaced   = errors.New("a new handshake replaced the DTLS association")
	errDiscarded  = errors.New("the listener has closed")
	errKeyChanged = errors.New("the pre-shared key was changed or removed, or its user was disabled")
	errSequence   = errors.New("a resumed DTLS association repeated a sequence number")
)

// The reasons in flotilla_datagrams_dropped_total.
const (
	dropSocket        = "socket_error"   // reading from the socket failed
	dropSend          = "send_failed"    // the socket did not take an outgoing datagram
	dropSource        = "invalid_source" // nobody can be answered at the source address
	dropOversized     = "oversized"
	dropMalformed     = "malformed"
	dropPaused        = "paused"
	dropUnknown       = "no_association" // a record that belongs to no handshake and no association
	dropCookie        = "invalid_cookie"
	dropUnverified    = "unverified" // a ClientHello whose cookie never came back
	dropHandshakes    = "too_many_handshakes"
	dropHandshakeSize = "handshake_too_large"
	dropAdmission     = "not_admitted"
	dropQueue         = "queue_full"
	dropRecord        = "invalid_record" // a duplicate, or a record that does not decrypt
	dropRevoked       = "revoked"
	dropAmplification = "amplification" // an answer that is larger than what an unverified address has sent
)

// refusedKey is the reason in flotilla_listener_rejected_total for an unknown identity or a wrong key.
const refusedKey = "psk"
