package decode

import (
	"crypto/sha256"
	"maps"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	firstRebirthPause, longestRebirthPause = 5 * time.Second, 5 * time.Minute
	// maxRebirthNodes bounds the memory for the edge nodes that were asked recently.
	maxRebirthNodes = 100_000
)

// NoBirthError is the error for Sparkplug data that needs a birth certificate of its edge node.
type NoBirthError struct {
	Group, Node string
	err         error
}

func (e *NoBirthError) Error() string { return e.err.Error() }

// Rebirths makes rebirth requests, with a backoff for each edge node. The zero value is ready.
type Rebirths struct {
	asked map[[sha256.Size]byte]request // by the hash of the topic, whose length a publisher chooses
	swept time.Time
}

type request struct {
	at    time.Time
	pause time.Duration
}

// expired says that the node has needed no further request for a long time.
func (r request) expired(now time.Time) bool { return now.Sub(r.at) > r.pause+longestRebirthPause }

// Request returns the NCMD message for the edge node of an error, unless it is too early to ask again.
func (r *Rebirths) Request(e *NoBirthError, now time.Time) (topic string, payload []byte, due bool) {
	if r.asked == nil {
		r.asked = map[[sha256.Size]byte]request{}
	}
	if now.Sub(r.swept) > time.Minute {
		r.swept = now
		maps.DeleteFunc(r.asked, func(_ [sha256.Size]byte, last request) bool { return last.expired(now) })
	}
	topic = "spBv1.0/" + e.Group + "/NCMD/" + e.Node
	key, pause := sha256.Sum256([]byte(topic)), firstRebirthPause
	switch last, known := r.asked[key]; {
	case known && now.Sub(last.at) < last.pause, !known && len(r.asked) >= maxRebirthNodes:
		return "", nil, false
	case known && !last.expired(now):
		pause = min(2*last.pause, longestRebirthPause)
	}
	r.asked[key] = request{now, pause}
	return topic, rebirthCommand(now), true
}

// rebirthCommand sets the metric Node Control/Rebirth to true. The field numbers are those of sparkplug.proto.
func rebirthCommand(now time.Time) []byte {
	const boolean = 11
	ms := uint64(now.UnixMilli())
	metric := appendBytes(nil, 1, []byte("Node Control/Rebirth"))
	metric = appendVarint(appendVarint(appendVarint(metric, 3, ms), 4, boolean), 14, 1)
	return appendBytes(appendVarint(nil, 1, ms), 2, metric)
}

func appendVarint(to []byte, field protowire.Number, v uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(to, field, protowire.VarintType), v)
}

func appendBytes(to []byte, field protowire.Number, v []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(to, field, protowire.BytesType), v)
}
