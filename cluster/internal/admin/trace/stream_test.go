package trace

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func TestTraceFollowsAClientToNewAndRestartedNodes(t *testing.T) {
	run(t, []string{"n1", "n2"}, func(r *rig) {
		s := r.trace(view.TraceQuery{Client: "dev"}, "")
		visit := func(node string) {
			r.Helper()
			r.connect(node, "dev").Close()
			r.expect(s, node+" dev in CONNECT", node+" dev out CONNACK", node+" dev closed network")
		}
		visit("n2")

		r.start("n3")
		r.node("n1").Wake()
		if synctest.Wait(); !r.tapped("n3") {
			r.Fatal("the trace does not run on a new node as soon as it is a member")
		}
		r.expect(s, "n3 node_joined")
		visit("n3")

		r.set(func() { r.nodes["n2"].cut = true })
		if got := r.expect(s, "n2 node_missing")[0].Message; got != "did not answer" {
			r.Errorf("message %q", got)
		}
		r.start("n2")
		if got := r.expect(s, "n2 node_joined")[0].Message; !strings.Contains(got, "missing") {
			r.Errorf("message %q does not mention the gap", got)
		}
		visit("n2")
	})
}

func TestLostRepliesLoseNoRecords(t *testing.T) {
	run(t, []string{"n1", "n2"}, func(r *rig) {
		c := r.connect("n2", "dev")
		s := r.trace(view.TraceQuery{Client: "dev"}, "")
		r.set(func() { r.nodes["n2"].losesReplies = true })
		r.ping(c)
		r.expect(s, "n2 node_missing")
		r.set(func() { r.nodes["n2"].losesReplies = false })
		r.expect(s, "n2 node_joined", "n2 dev in PINGREQ", "n2 dev out PINGRESP")
	})
}

func TestNodeThatRefusesIsNamed(t *testing.T) {
	run(t, []string{"n1", "n2"}, func(r *rig) {
		r.node("n2").questions = wire.Questions{}
		s, err := r.open(view.TraceQuery{Client: "dev"}, "")
		if err != nil {
			r.Fatal(err)
		}
		records := r.expect(s, "n1 started", "n2 node_missing")
		if len(records[0].Nodes) != 1 || records[1].Message != "did not answer" {
			r.Errorf("records: %s", r.json(records))
		}
	})
}

func TestCapturesEndWithTheTrace(t *testing.T) {
	for name, end := range map[string]func(r *rig, s view.TraceStream){
		"the caller leaves": func(_ *rig, s view.TraceStream) { s.Close() },
		"the caller leaves during the last poll": func(r *rig, s view.TraceStream) {
			r.set(func() { r.nodes["n1"].latency = time.Second / 2 })
			<-s.(*stream).running.Done()
			time.Sleep(time.Second / 4)
			s.Close()
		},
		"the time is over": func(r *rig, s view.TraceStream) {
			c := r.connect("n2", "dev")
			time.Sleep(2 * time.Minute) // the reader is behind: it still gets what was recorded in time
			r.ping(c)
			r.expect(s, "n2 dev in CONNECT", "n2 dev out CONNACK", "n1 ended duration")
		},
		"the serving node fails": func(r *rig, s view.TraceStream) {
			r.set(func() { r.nodes["n1"].cut = true })
			r.node("n1").stop()
			r.expect(s, "n1 ended shutdown")
			time.Sleep(lease + time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, []string{"n1", "n2"}, func(r *rig) {
				s := r.trace(view.TraceQuery{Client: "dev", Duration: time.Minute}, "")
				if !r.tapped("n1") || !r.tapped("n2") {
					r.Fatal("the trace does not run on both nodes")
				}
				if end(r, s); r.tapped("n1") || r.tapped("n2") {
					r.Error("a node still has a tap")
				}
			})
		})
	}
}

func TestSlowReaderLosesCountedRecords(t *testing.T) {
	run(t, []string{"n1", "n2"}, func(r *rig) {
		const sent = 400
		c := r.connect("n2", "dev")
		s := r.trace(view.TraceQuery{Topic: "#", PayloadBytes: view.TraceMaxPayloadBytes}, "")
		payload := []byte(strings.Repeat("x", view.TraceMaxPayloadBytes))
		for i := range sent {
			c.MustSend(r, &mqtt.Publish{Topic: []byte(strconv.Itoa(i)), Payload: payload})
		}
		r.ping(c) // the client has not waited for the reader
		time.Sleep(3 * lease)
		next, dropped := 0, 0
		for _, rec := range r.read(s) {
			switch {
			case rec.Type == view.TraceDropped:
				next, dropped = next+int(rec.Dropped), dropped+int(rec.Dropped)
			case rec.Packet == nil || rec.Packet.Message.Topic != strconv.Itoa(next):
				r.Fatalf("want message %d, got %.300s", next, r.json(rec))
			default:
				next++
			}
		}
		if next != sent || dropped == 0 {
			r.Errorf("%d of %d messages are accounted for, %d of them as dropped", next, sent, dropped)
		}
		c.MustSend(r, &mqtt.Publish{Topic: []byte("again")})
		r.expect(s, "n2 dev in PUBLISH again")
	})
}

func TestConcurrentTracesAreLimited(t *testing.T) {
	run(t, []string{"n1"}, func(r *rig) {
		fill := func(tenant string, want int) {
			r.Helper()
			for n := 0; ; n++ {
				if _, err := r.open(view.TraceQuery{Client: "dev"}, tenant); err != nil || n > want {
					if n != want || !errors.Is(err, view.ErrLimitExceeded) {
						r.Fatalf("tenant %q started %d traces, want %d: %v", tenant, n, want, err)
					}
					return
				}
			}
		}
		for i := range maxOfTenants / maxPerTenant {
			fill(fmt.Sprintf("t%d.1", i), maxPerTenant)
		}
		fill("late.1", 0)
		fill("", maxTraces-maxOfTenants)
		r.streams[0].Close()
		fill("", 1)
	})
}
