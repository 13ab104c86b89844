package broker

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

func TestExpiredMessageIsPublishedOnlyIfRetained(t *testing.T) {
	site := connecttest.StartBroker(t, connecttest.Script{})
	s := bridge(t, site.URL, "")
	batch := connecttest.Records(t, s, "expired", "retained", "fresh", "lasting")
	for i, left := range []time.Duration{-time.Hour, -time.Hour, time.Hour} {
		p := batch[i].Data.(*publication)
		p.expires, p.packet.Retain = time.Now().Add(left), i == 1
	}
	if err := s.Store(t.Context(), batch); err != nil || !errors.Is(batch[0].Rejected, sink.ErrExpired) {
		t.Fatalf("the expired record is %+v: %v", batch[0], err)
	}
	got := site.Published()
	if len(got) != 3 || got[0].Expires.IsZero() || !got[1].Expires.After(got[0].Expires) || !got[2].Expires.IsZero() {
		t.Errorf("the site has %+v", got)
	}
}

// A time that far ahead has no monotonic reading, so the interval grows when the clock is set back.
func TestLongestExpiryDoesNotWrapAround(t *testing.T) {
	p := &publication{expires: time.Now().Add(math.MaxUint32*time.Second + time.Minute)}
	if applyExpiry([]*sink.Record{{Data: p}}); p.packet.Expiry != math.MaxUint32 {
		t.Errorf("the interval is %d s", p.packet.Expiry)
	}
}
