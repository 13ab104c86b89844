package client

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"
)

func endpoint(t *testing.T, handler http.HandlerFunc) string {
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return s.URL
}

func responding(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = w.Write([]byte(body))
	}
}

func TestCommandsMoveOnAfterA503OrASilence(t *testing.T) {
	release := make(chan struct{})
	defer close(release)
	silent := endpoint(t, func(http.ResponseWriter, *http.Request) { <-release })
	down, up := endpoint(t, responding(http.StatusServiceUnavailable, "")), endpoint(t, responding(http.StatusCreated, "{}"))
	via := func(endpoints ...string) *Client {
		return newClient(t, Options{Endpoints: endpoints, Timeout: 2 * time.Second})
	}
	if _, created, err := via(down, silent, up).SendCommand(t.Context(), "c", "1", Command{}); err != nil || !created {
		t.Errorf("one command: created %v, %v", created, err)
	}
	if _, err := via(down, silent, up).SendCommands(t.Context(), nil); err != nil {
		t.Errorf("a list: %v", err)
	}
	_, err := via(down, down).CancelCommand(t.Context(), "c", "1")
	if p, ok := errors.AsType[*Problem](err); !ok || p.Status != http.StatusServiceUnavailable {
		t.Errorf("with only 503: %v", err)
	}
	if _, err := via(down, up).Publish(t.Context(), Message{}); err == nil {
		t.Error("a publish was repeated")
	}
}

func TestAListWithA503IsRepeatedElsewhere(t *testing.T) {
	c := newClient(t, Options{Endpoints: []string{
		endpoint(t, responding(http.StatusOK, `{"items":[{"status":503}]}`)), endpoint(t, responding(http.StatusOK, `{"items":[{"status":201}]}`)),
	}})
	for _, want := range []int{503, 201, 201} {
		if got, err := c.SendCommands(t.Context(), nil); err != nil || got[0].Status != want {
			t.Errorf("got %+v, want %d: %v", got, want, err)
		}
	}
}

func TestAWaitOutlastsTheTimeoutAndContinuesElsewhere(t *testing.T) {
	waits := make(chan time.Duration, 10)
	pending := endpoint(t, func(w http.ResponseWriter, r *http.Request) {
		wait, _ := time.ParseDuration(r.URL.Query().Get("wait"))
		waits <- wait
		_, _ = w.Write([]byte(`{"state":"pending"}`))
	})
	failing := endpoint(t, func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(time.Second) // longer than the client's timeout
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	c := newClient(t, Options{Endpoints: []string{failing, pending}, Timeout: 500 * time.Millisecond})
	if r, err := c.Receipt(t.Context(), "c", "1", 90*time.Second); err != nil || r.State != CommandPending {
		t.Fatalf("%+v, %v", r, err)
	}
	close(waits)
	var got []time.Duration
	for wait := range waits {
		got = append(got, wait)
	}
	if len(got) != 2 || got[0] > 59*time.Second || got[1] > 30*time.Second || slices.Min(got) < 20*time.Second {
		t.Errorf("the second endpoint was asked to wait %v, want the rest of a minute and then 30s", got)
	}
}
