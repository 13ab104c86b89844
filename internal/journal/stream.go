package journal

// stream is a sequence of files with its own share of the disk space and its own write rate.
type stream uint8

const (
	streamEvents stream = iota
	streamClients
	streamRejected
	streamNoisyClients
	streamMessages
	streamNoisyMessages
	streams // their number
)

// policy describes a stream.
type policy struct {
	name   string // the prefix of its file names
	kinds  Kinds
	noisy  bool  // it takes the records of clients that exceed their rate
	share  int64 // the percentage of the size limit that other streams cannot take from it
	buffer int   // the bytes that one stripe buffers
	rate   int64 // the bytes per second that it writes, before compression
}

func (s stream) policy() policy {
	const clientKinds = ClientKinds | 1<<Event
	switch s {
	case streamEvents:
		return policy{"events", 1 << Event, false, 3, 512 << 10, 256 << 10}
	case streamClients:
		return policy{"clients", clientKinds, false, 20, 1 << 20, 4 << 20}
	case streamRejected:
		return policy{"rejected", 1 << Rejected, false, 4, 128 << 10, 256 << 10}
	case streamNoisyClients:
		return policy{"noisy-clients", clientKinds, true, 3, 256 << 10, 256 << 10}
	case streamMessages:
		return policy{"messages", MessageKinds, false, 50, 256 << 10, 1 << 20}
	default:
		return policy{"noisy-messages", MessageKinds, true, 20, 256 << 10, 512 << 10}
	}
}

// gap returns a gap in this stream.
func (s stream) gap(cause GapCause, from, to int64, count uint64) Gap {
	p := s.policy()
	return Gap{From: min(from, to), To: to, Cause: cause, Kinds: p.kinds, Noisy: p.noisy, Count: count}
}

// The rate of a client, for each kind of record: a burst, and then one record per interval in milliseconds.
const (
	clientBurst, clientInterval   = 64, 60_000
	messageBurst, messageInterval = 1000, 100
)

// meter finds the clients that exceed a rate, in constant memory. Each slot is a leaky bucket for one key.
// Another key that hashes to an occupied slot drains it and counts as quiet, so the busiest key keeps the slot
// and a quiet key is never mistaken for it.
type meter [512]struct {
	key   uint64
	empty int64 // when the bucket is empty
}

// exceeds counts a record of key, and reports whether it is above the rate.
func (m *meter) exceeds(key uint64, now, burst, interval int64) bool {
	slot := &m[key>>32%uint64(len(m))]
	switch {
	case slot.empty <= now:
		slot.key, slot.empty = key, now+interval
	case slot.key != key:
		slot.empty -= interval
	case slot.empty-now >= burst*interval:
		return true
	default:
		slot.empty += interval
	}
	return false
}
