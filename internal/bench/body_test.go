package bench

import (
	"bytes"
	"compress/gzip"
	"errors"
	"sync"
	"testing"
)

// The messages of two publishers are compressed together, as they are in a block of a broker's storage.
func TestPayloadsCompressAsDescribed(t *testing.T) {
	for kind, want := range map[string][2]float64{
		"": {0, 0.05}, PayloadText: {0, 0.05}, PayloadJSON: {0.15, 0.4}, PayloadRandom: {0.97, 1.01},
	} {
		t.Run(kind, func(t *testing.T) {
			var mu sync.Mutex
			var packed bytes.Buffer
			w := gzip.NewWriter(&packed)
			k := newSink(t)
			k.seen = func(payload []byte) {
				mu.Lock()
				defer mu.Unlock()
				_, _ = w.Write(payload) // Close reports the error.
			}
			c := testConfig(k)
			c.Payload, c.Publishers, c.QoS, c.Size, c.Count = kind, 2, 1, 1001, 24
			rep, err := PubSub(t.Context(), "pubsub", c)
			mu.Lock()
			defer mu.Unlock()
			if err = errors.Join(err, w.Close()); err != nil || rep.Received != c.Count {
				t.Fatalf("report %+v, error %v", rep, err)
			}
			if got := float64(packed.Len()) / float64(c.Size) / float64(c.Count); got < want[0] || got > want[1] {
				t.Errorf("compressed to %.3f of the size, want %v to %v", got, want[0], want[1])
			}
		})
	}
}

func TestUnknownPayloadIsRejected(t *testing.T) {
	c := DefaultConfig()
	c.Payload = "xml"
	if err := c.Validate(); !errors.Is(err, ErrPlan) {
		t.Errorf("got %v, want %v", err, ErrPlan)
	}
}
