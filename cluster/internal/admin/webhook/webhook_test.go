package webhook

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/event"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// hangs is the status of a receiver that does not answer.
const hangs = 0

// rig is a node's webhook for the events of clients, with a receiver in place of the network.
type rig struct {
	*Hooks
	status func(*http.Request) int
	added  int

	mu         sync.Mutex
	retryAfter string // the header of each answer
	tries      []*http.Request
	batches    [][]view.Event
}

func withRig(t *testing.T, status func(*http.Request) int, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		to := local.Webhook{URL: "http://127.0.0.1/in", Secrets: [][]byte{{1}}, Events: []string{"client"}}
		node := local.New("n1", local.Config{Webhooks: []local.Webhook{to}}, zap.NewNop(), nil)
		h, err := New(node, event.NewLog("n1", 1, nil, nil), func() string { return "c" })
		if err != nil {
			t.Fatal(err)
		}
		r := &rig{Hooks: h, status: status}
		h.posters[0].client.Transport = r
		h.Start()
		defer h.Close()
		test(t, r)
	})
}

func (r *rig) RoundTrip(req *http.Request) (*http.Response, error) {
	var body struct{ Data []view.Event }
	status := r.status(req)
	if status == hangs {
		<-req.Context().Done()
		return nil, req.Context().Err()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tries = append(r.tries, req)
	if status == http.StatusOK && json.NewDecoder(req.Body).Decode(&body) == nil {
		r.batches = append(r.batches, body.Data)
	}
	header := http.Header{"Location": {"/away"}, "Retry-After": {r.retryAfter}}
	return &http.Response{StatusCode: status, Header: header, Body: http.NoBody}, nil
}

func (r *rig) add(n, size int) {
	for range n {
		r.added++
		r.log.Add(&view.Event{Type: "client.kicked", Term: uint64(r.added), Reason: strings.Repeat("x", size)})
	}
}

// after returns the sizes of the batches that have arrived when d is over.
func (r *rig) after(d time.Duration) (sizes []int) {
	time.Sleep(d)
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, b := range r.batches {
		sizes = append(sizes, len(b))
	}
	return sizes
}

// missed sums the losses. All other events must have arrived, once and in order.
func (r *rig) missed(t *testing.T) (missed int) {
	t.Helper()
	r.Close()
	ids, last := map[string]bool{}, uint64(0)
	for _, e := range slices.Concat(r.batches...) {
		if e.Type == view.EventLost {
			missed += int(e.Data["missed"].(float64))
			continue
		}
		if e.Term <= last {
			t.Fatalf("event %d follows %d", e.Term, last)
		}
		ids[e.ID], last = true, e.Term
	}
	if len(ids)+missed != r.added {
		t.Errorf("%d arrived and %d are called lost, of %d", len(ids), missed, r.added)
	}
	return missed
}

func well(*http.Request) int { return http.StatusOK }

// firstHour is a receiver that is well after the first hour of the fake clock.
func firstHour(status int) func(*http.Request) int {
	return func(*http.Request) int {
		if time.Now().UTC().Hour() == 0 {
			return status
		}
		return http.StatusOK
	}
}

func TestABatchLeavesFullOrAfterASecond(t *testing.T) {
	withRig(t, well, func(t *testing.T, r *rig) {
		r.log.Add(&view.Event{Type: "lease.lost"})
		r.add(1200, 0)
		if got := fmt.Sprint(r.after(collectEvery), r.after(time.Second)); got != "[500 500] [500 500 200]" {
			t.Errorf("batches: %s", got)
		}
		r.add(1, 0)
		if r.missed(t) != 0 {
			t.Error("the last event does not leave with Close")
		}
	})
}

func TestAMessageIsRepeatedUntilItIsTaken(t *testing.T) {
	for _, status := range []int{hangs, 307, 401, 500} {
		withRig(t, firstHour(status), func(t *testing.T, r *rig) {
			r.add(3, 0)
			r.after(time.Hour + time.Minute)
			if r.missed(t) != 0 || len(r.tries) > 250 {
				t.Errorf("status %d: %d attempts for %v", status, len(r.tries), r.batches)
			}
			for i, req := range r.tries[1:] {
				same := func(name string) bool { return req.Header.Get(name) == r.tries[i].Header.Get(name) }
				if req.URL.Path != "/in" || !same("Webhook-Id") || i > 0 && same("Webhook-Timestamp") {
					t.Fatalf("status %d: attempt %d goes to %s with %v", status, i+2, req.URL, req.Header)
				}
			}
		})
	}
}

func TestLossesAreCounted(t *testing.T) {
	narrow := func(req *http.Request) int {
		if req.ContentLength > 2000 {
			return http.StatusRequestEntityTooLarge
		}
		return http.StatusOK
	}
	for name, c := range map[string]struct {
		status                    func(*http.Request) int
		events, size, least, most int
	}{
		"a full queue":            {firstHour(hangs), 300, 64 << 10, 30, 50},
		"a full ring":             {well, 8192, 0, 100, 100},
		"an event that is larger": {narrow, 1, 3000, 1, 1},
	} {
		withRig(t, c.status, func(t *testing.T, r *rig) {
			r.add(c.events, c.size)
			r.add(100, 0)
			r.after(time.Hour + time.Minute)
			if n := r.missed(t); n < c.least || n > c.most {
				t.Errorf("%s: %d are lost, want %d to %d", name, n, c.least, c.most)
			}
		})
	}
}

func TestOnlyASnapshotAfterTheStartIsALoss(t *testing.T) {
	withRig(t, well, func(t *testing.T, r *rig) {
		r.log.ControlLoaded(&state.ControlView{Index: 5})
		r.after(time.Minute)
		r.CaughtUp()
		r.after(time.Minute)
		r.log.ControlLoaded(&state.ControlView{Index: 9})
		if len(r.after(time.Minute)) != 1 || fmt.Sprint(r.batches[0][0].Data) != "map[missed:<nil>]" {
			t.Errorf("got %v", r.batches)
		}
	})
}

func TestAReceiverCannotHoldTheEnd(t *testing.T) {
	withRig(t, firstHour(hangs), func(t *testing.T, r *rig) {
		r.add(1, 0)
		began := time.Now()
		if r.Close(); time.Since(began) != lastCall {
			t.Errorf("Close took %v", time.Since(began))
		}
	})
}

func TestCloseEndsOnePause(t *testing.T) {
	withRig(t, firstHour(500), func(t *testing.T, r *rig) {
		r.add(1, 0)
		r.after(time.Minute)
		tries := func() int {
			r.mu.Lock()
			defer r.mu.Unlock()
			return len(r.tries)
		}
		for n := tries(); n == tries(); { // until a long pause has just begun
			r.after(time.Second)
		}
		before := tries()
		if r.Close(); tries() != before+1 {
			t.Errorf("%d last attempts, want 1", tries()-before)
		}
	})
}

// The secret, the message and its signature are the test vector of the libraries for Standard Webhooks.
func TestSecretsAndSignatures(t *testing.T) {
	const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	const signature = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="
	for text, want := range map[string]string{
		secret:                               signature,
		secret + "\r\n# next\n" + secret[6:]: signature + " " + signature,
		secret + "\nhunter22":                "line 2 is not a base64 secret",
	} {
		path := filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		secrets, err := readSecrets(path)
		h := http.Header{}
		sign(h, secrets, "msg_p5jXN8AQM9LWM0D4loKWxJek", time.Unix(1614265330, 0), []byte(`{"test": 2432232314}`))
		got := fmt.Sprint(h.Get("Webhook-Signature"), err)
		if !strings.HasPrefix(got, want) || strings.Contains(got, "hunter") {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}
