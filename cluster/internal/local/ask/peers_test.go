package ask_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// The requests that the nodes of these tests serve.
const (
	greet byte = iota + 1
	echo
	refuse
	hang
	unknown
)

// startNodes starts n1 and n2, connected by pipes. It must run in a synctest bubble.
func startNodes(t *testing.T) (n1, n2 *ask.Peers) {
	t.Helper()
	nodes := map[string]*ask.Peers{}
	for _, id := range []string{"n1", "n2"} {
		ps := &ask.Peers{Node: local.New(id, local.DefaultConfig(), zap.NewNop(), func(err error) { t.Error(err) })}
		dial := func(_ context.Context, to string) (net.Conn, error) {
			if to == id || nodes[to] == nil {
				return nil, errors.New("no route")
			}
			near, far := net.Pipe()
			go func() { _ = nodes[to].Links.Serve(far, id) }()
			return near, nil
		}
		ps.Links = peer.NewNode(id, dial, map[peer.Kind]peer.Handler{peer.KindQuery: ps.Handle}, nil, peer.Options{})
		ps.Questions.Handle(greet, func(_ context.Context, d *wire.Dec) ([]byte, error) {
			return fmt.Appendf(nil, "%s got %s from %s", id, d.B, d.From), nil
		})
		ps.Questions.Handle(echo, func(_ context.Context, d *wire.Dec) ([]byte, error) { return d.B, nil })
		ps.Questions.Handle(refuse, func(context.Context, *wire.Dec) ([]byte, error) { return nil, errors.New("refused") })
		ps.Questions.Handle(hang, func(ctx context.Context, _ *wire.Dec) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		t.Cleanup(func() {
			ps.End(local.ErrStopped)
			_ = ps.Links.Close()
			ps.Wait()
		})
		nodes[id] = ps
	}
	return nodes["n1"], nodes["n2"]
}

// TestAsk covers both paths. A node cannot dial itself here, so a local request proves that it uses no link.
func TestAsk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n1, _ := startNodes(t)
		for _, to := range []string{"n1", "n2"} {
			got, err := n1.Ask(t.Context(), to, greet, []byte("hello"))
			if want := to + " got hello from n1"; err != nil || string(got) != want {
				t.Errorf("response %q, %v, want %q", got, err, want)
			}
			for q, want := range map[byte]string{refuse: "refused", unknown: "unknown request type"} {
				if _, err := n1.Ask(t.Context(), to, q, nil); err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("request %d to %s: %v, want an error with %q", q, to, err, want)
				}
			}
		}
	})
}

func TestJSON(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type record struct{ N int }
		n1, _ := startNodes(t)
		class := errors.New("unreachable")
		if got, err := ask.JSON[record](t.Context(), n1, "n2", echo, record{7}, class); err != nil || got.N != 7 {
			t.Errorf("round trip: %+v, %v", got, err)
		}
		if _, err := ask.JSON[record](t.Context(), n1, "n9", echo, record{}, class); !errors.Is(err, class) {
			t.Errorf("a node that is down: %v, want the caller's error class", err)
		}
		_, err := ask.JSON[record](t.Context(), n1, "n2", greet, record{}, class)
		if !errors.Is(err, wire.ErrMalformed) || errors.Is(err, class) {
			t.Errorf("a response that is not JSON: %v, want only ErrMalformed", err)
		}
	})
}

func TestSlowRequestTimesOutAndBlocksNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n1, _ := startNodes(t)
		start, slow := time.Now(), make(chan error, 1)
		go func() {
			_, err := n1.Remote(t.Context(), "n2", hang, nil)
			slow <- err
		}()
		synctest.Wait()
		if _, err := n1.Remote(t.Context(), "n2", echo, nil); err != nil || time.Since(start) >= ask.Brief {
			t.Errorf("a request after a slow one took %v: %v", time.Since(start), err)
		}
		if err := <-slow; err == nil || time.Since(start).Round(time.Second) != ask.Timeout {
			t.Errorf("the slow request returned %v after %v, want an error after %v", err, time.Since(start), ask.Timeout)
		}
	})
}

func TestStopCancelsHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n1, _ := startNodes(t)
		var got error
		n1.Handle("n2", []byte{hang}, func(_ []byte, err error) { got = err })
		n1.End(local.ErrStopped)
		n1.Wait()
		if !errors.Is(got, context.Canceled) {
			t.Errorf("the handler returned %v, want it cancelled and joined", got)
		}
	})
}

// TestHandleCopiesTheFrame matters because a link reuses its read buffer as soon as Handle returns.
func TestHandleCopiesTheFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n1, _ := startNodes(t)
		var got []byte
		frame := append([]byte{echo}, "body"...)
		n1.Handle("n2", frame, func(resp []byte, _ error) { got = resp })
		n1.Handle("n2", nil, func([]byte, error) { t.Error("an empty frame got a response") })
		n1.Handle("n2", frame, nil) // sent without a call, so nobody waits for a response
		n1.Wait()
		clear(frame)
		if string(got) != "body" {
			t.Errorf("the response is %q after the frame was overwritten", got)
		}
	})
}
