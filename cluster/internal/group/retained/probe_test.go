package retained

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

func FuzzDecodeProbe(f *testing.F) {
	golden := []byte("\x07\x01t\x02\x01a\x03b/#")
	p, err := decodeProbe(&wire.Dec{B: golden})
	if err != nil || p.shard != 7 || p.tenant != "t" || !slices.Equal(p.filters, []string{"a", "b/#"}) {
		f.Fatalf("decoded %+v, %v", p, err)
	}
	f.Add(golden)
	f.Fuzz(func(t *testing.T, b []byte) {
		if p, err := decodeProbe(&wire.Dec{B: b}); err == nil && len(p.filters) > len(b) {
			t.Errorf("%d filters from %d bytes", len(p.filters), len(b))
		}
	})
}

func TestLongSearchesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots, cancel, results := make(chan struct{}, 1), make(chan struct{}), make(chan error, 2)
		first, second := &pacer{slots: slots, canceled: cancel}, &pacer{slots: slots}
		if err := first.Pause(); err != nil {
			t.Fatal(err)
		}
		go func() { results <- second.Pause() }()
		if synctest.Wait(); len(results) > 0 {
			t.Fatal("two searches run in one slot")
		}
		close(cancel)
		if first.Pause() == nil || <-results != nil {
			t.Error("the slot did not pass to the waiting search")
		}
	})
}
