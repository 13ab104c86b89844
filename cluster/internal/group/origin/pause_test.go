package origin

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// TestPause: while a backup pauses a pump, nothing is sent and nothing is forgotten; then it goes on.
func TestPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		targets := newOriginTargets()
		src := new(originList)
		n := newOriginNode(ctx, "n1", 1, targets, &wg)
		p := NewPump(9, src, n, src.tell(rand.New(rand.NewPCG(1, 5))))
		pctx, stop := context.WithCancel(ctx)
		wg.Go(func() { p.Run(pctx) })
		feed := func(count int) {
			for range count {
				src.add(originKeys[0], false)
			}
			p.Wake()
		}
		// The pump's own list counts, because the lists of the targets come later.
		sent := func() uint64 {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.high
		}
		left := func() int {
			src.mu.Lock()
			defer src.mu.Unlock()
			return len(src.items)
		}
		drained := func(what string) {
			t.Helper()
			for end := time.Now().Add(20 * time.Second); left() > 0; _ = local.Sleep(ctx, 10*time.Millisecond) {
				if time.Now().After(end) {
					t.Fatalf("%s: sent up to %d, %d left", what, sent(), left())
				}
			}
		}
		feed(500)
		drained("the pump does not run")
		feed(10)
		if err := p.Pause(ctx, "b1", 12*time.Second); err != nil {
			t.Fatal(err)
		}
		feed(500)
		at := sent()
		synctest.Wait() // what was under way is confirmed, and nothing is begun
		held := left()
		<-time.After(10 * time.Second) // nothing happens in this time
		synctest.Wait()
		if sent() != at || left() != held || held < 500 {
			t.Fatalf("during a pause: sent up to %d, then %d; %d left, then %d", at, sent(), held, left())
		}
		if err := p.Pause(ctx, "b2", time.Second); err == nil {
			t.Fatal("a second backup got the pump")
		}
		if p.Resume("b2") || !p.Resume("b1") || p.Resume("b1") {
			t.Fatal("the pause does not know whose it is")
		}
		drained("after the hold")
		if sent() == at {
			t.Fatal("nothing was sent after the hold")
		}
		// A pause that nobody ends ends by itself, and the backup that asked for it learns of that.
		if err := p.Pause(ctx, "b3", time.Second); err != nil {
			t.Fatal(err)
		}
		feed(5)
		drained("a hold that lapsed")
		if p.Resume("b3") {
			t.Fatal("a hold that lapsed was still held")
		}
		stop()
		cancel()
		wg.Wait()
	})
}
