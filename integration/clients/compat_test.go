package clients

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// compatBacklog is ten times mosquitto's in-flight window.
	compatBacklog = 200
	// compatFew keeps two batches of publishes within the smallest window of a library, which is 10.
	compatFew = 3
)

// compatRun is one client with one protocol version and QoS. The client subscribes to ID/in/# and publishes to
// ID/out.
type compatRun struct {
	entry        *compatEntry
	id, protocol string
	qos          byte
	link         *compatLink
	peer         *device.Device // exchanges messages with the client, from a node that stays up

	// The entry's start function sets these. publish does not wait for the cluster's acknowledgement.
	publish  func(payload string) error
	received func() []string

	incoming, outgoing []string   // the payloads of the current scenario, from the client's point of view
	faults             [][]string // of each finished scenario
}

// TestCompatibility runs the entries of docs/compatibility.md against one cluster, and fails if a result differs
// from the page. `make compatibility` writes the results instead.
func TestCompatibility(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	// Dozens of programs run beside the nodes. On a busy machine, that must not cost a node its clients.
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{
		"--set", "settings.shards=3", "--set", "raft.heartbeat=2s", "--set", "settings.lease.lost_after=15s",
	}})
	harness.MustCommand(t, c.Nodes[0], "settings", "set", "failover.auto", "false")
	victim, successor, stable := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	entries := compatEntries()
	var runs []*compatRun
	for i, e := range entries {
		if e.enabledBy != "" && os.Getenv(e.enabledBy) == "" {
			t.Logf("%s is not run: %s is not set", e.title(), e.enabledBy)
			continue
		}
		e.launch(t, fmt.Sprintf("e%d-", i), victim, stable)
		eachRun(t, e.runs, func(r *compatRun) error { return r.connected(t) })
		runs = append(runs, e.runs...)
	}
	eachRun(t, runs, func(r *compatRun) error { return r.backlog(t, victim) })
	eachRun(t, runs, func(r *compatRun) error { return r.leaveInFlight(t.Context(), successor) })
	if err := victim.Kill(); err != nil {
		t.Fatal(err)
	}
	// A marker for a clean session on that node would wait for the lease to expire, and could time out.
	down := func() bool { return len(successor.Events("node.down"))+len(stable.Events("node.down")) > 0 }
	if err := await(t.Context(), "the killed node's lease to expire", down); err != nil {
		t.Fatal(err)
	}
	eachRun(t, runs, func(r *compatRun) error { return r.finish(t, "killed", r.qos > 0) })
	checkCompatPage(t, entries)
}

func eachRun(t *testing.T, runs []*compatRun, step func(*compatRun) error) {
	t.Helper()
	harness.Together(t, len(runs), func(i int) error {
		if err := step(runs[i]); err != nil {
			return fmt.Errorf("%s (%s): %w", runs[i].entry.title(), runs[i].id, err)
		}
		return nil
	})
}

// launch starts a client for each protocol version and QoS. Their client IDs begin with prefix.
func (e *compatEntry) launch(t *testing.T, prefix string, clients, peers *harness.Node) {
	if e.setting != "" {
		harness.MustCommand(t, clients, "settings", "set", e.setting, prefix+"*")
	}
	for _, protocol := range e.protocols {
		for qos := range byte(3) {
			id := fmt.Sprintf("%sv%s-q%d", prefix, protocol, qos)
			r := &compatRun{entry: e, id: id, protocol: protocol, qos: qos, link: newCompatLink(t, clients.MQTTAddr())}
			r.peer = device.Connect(t, peers, "peer-"+id)
			r.peer.MustSubscribe(t, mqtt.SubscribeFilter{Filter: id + "/out", QoS: 2})
			e.runs = append(e.runs, r)
		}
	}
	e.version = e.start(t, e.runs)
}

func (r *compatRun) connected(t *testing.T) error {
	if err := r.exchangeMarker(t.Context(), "started"); err != nil {
		return err
	}
	if err := errors.Join(r.toClient(t.Context(), "live", compatFew), r.fromClient("live", compatFew)); err != nil {
		return err
	}
	return r.finish(t, "connected", true)
}

func (r *compatRun) backlog(t *testing.T, n *harness.Node) error {
	r.link.cut()
	err := harness.Until(t.Context(), harness.Patience, "the disconnect", func(ctx context.Context) error {
		s, err := n.Session(ctx, r.id)
		if e, ok := errors.AsType[*harness.HTTPError](err); ok && e.Status == http.StatusNotFound {
			return nil
		}
		if s.Connected {
			return errors.New("the session is connected")
		}
		return err
	})
	err = errors.Join(err, r.toClient(t.Context(), "queued", compatBacklog))
	if r.entry.bridge {
		err = errors.Join(err, r.fromClient("queued", compatBacklog))
	}
	if err != nil {
		return err
	}
	r.link.restore(n.MQTTAddr())
	return r.finish(t, "backlog", r.qos > 0)
}

// leaveInFlight prepares the kill. In each direction, some messages have arrived but their acknowledgements have
// not, and others have not arrived.
func (r *compatRun) leaveInFlight(ctx context.Context, successor *harness.Node) error {
	// The link is about to swallow pings, so this restarts the client's keep alive timer.
	if err := r.exchangeMarker(ctx, "alive"); err != nil {
		return err
	}
	r.link.hold(successor.MQTTAddr())
	if r.qos == 0 {
		return nil
	}
	written := func() bool {
		held := r.link.heldBytes()
		return !slices.ContainsFunc(r.outgoing, func(p string) bool { return !bytes.Contains(held, []byte(p)) })
	}
	if err := errors.Join(r.fromClient("arrived", compatFew), await(ctx, "the first publishes", written)); err != nil {
		return err
	}
	const ackBytes = 4
	first := r.link.heldBytes()
	return errors.Join(
		r.toClient(ctx, "arrived", compatFew),
		await(ctx, "the acknowledgements", func() bool { return len(r.link.heldBytes()) >= len(first)+compatFew*ackBytes }),
		r.fromClient("cut", compatFew),
		await(ctx, "the last publishes", written),
		r.link.release(first),
		await(ctx, "the first publishes to commit", func() bool {
			lost, _ := tally(r.outgoing[:compatFew], r.peer.Payloads())
			return lost == 0
		}),
		r.toClient(ctx, "cut", compatBacklog/4),
	)
}

// finish waits until messages flow in both directions, and records the faults of a scenario. With count, each
// message of the scenario must have arrived.
func (r *compatRun) finish(t *testing.T, scenario string, count bool) error {
	var faults []string
	// Some libraries send a new message before their retransmissions, so one marker is not enough.
	err := r.exchangeMarker(t.Context(), scenario+"-first")
	if err == nil {
		err = r.exchangeMarker(t.Context(), scenario+"-second")
	}
	compare := func(direction string, sent, got []string) {
		lost, repeated := tally(sent, got)
		if lost > 0 {
			faults = append(faults, "loses "+direction)
		}
		if repeated > 0 && r.qos != 1 {
			faults = append(faults, "repeats "+direction)
		}
		if lost > 0 || repeated > 0 && r.qos != 1 {
			t.Logf("%s, %s: %d %s, %d lost, %d repeated", r.id, scenario, len(sent), direction, lost, repeated)
		}
	}
	switch {
	case r.peer.Err() != nil:
		return fmt.Errorf("the peer: %w", r.peer.Err())
	case errors.Is(err, errNotYet):
		t.Logf("%s: %v", r.id, err)
		faults = []string{"stalls"}
	case err != nil:
		return err
	case count:
		compare("incoming", r.incoming, r.received())
		compare("outgoing", r.outgoing, r.peer.Payloads())
	}
	r.faults, r.incoming, r.outgoing = append(r.faults, faults), nil, nil
	return nil
}

// exchangeMarker sends a marker to the client and then one back. It repeats them, because a client that is not
// connected may miss or refuse them.
func (r *compatRun) exchangeMarker(ctx context.Context, marker string) error {
	repeat := func(what string, send func() error, got func() []string) error {
		var sent time.Time
		return harness.Until(ctx, harness.Patience, what+" "+marker, func(context.Context) error {
			if slices.Contains(got(), marker) {
				return nil
			}
			if time.Since(sent) > time.Second {
				if err := send(); err != nil {
					return harness.Never(err)
				}
				sent = time.Now()
			}
			return errNotYet
		})
	}
	if err := repeat("the client to receive", func() error { return r.send(ctx, "marker", marker) }, r.received); err != nil {
		return err
	}
	return repeat("the client to publish", func() error { return r.publish(marker) }, r.peer.Payloads)
}

func (r *compatRun) send(ctx context.Context, level, payload string) error {
	return publishAcknowledged(ctx, r.peer, r.id+"/in/"+level, payload, r.qos)
}

func (r *compatRun) toClient(ctx context.Context, batch string, n int) error {
	return sendBatch(&r.incoming, batch, n, func(p string) error { return r.send(ctx, "data", p) })
}

func (r *compatRun) fromClient(batch string, n int) error {
	return sendBatch(&r.outgoing, batch, n, r.publish)
}

// sendBatch sends concurrently, so that a batch takes a few commits and no client's timeout expires meanwhile.
func sendBatch(sent *[]string, batch string, n int, send func(string) error) error {
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		payload := fmt.Sprintf("%s-%03d", batch, i)
		*sent = append(*sent, payload)
		all.Go(func() { errs[i] = send(payload) })
	}
	all.Wait()
	return cmp.Or(errs...)
}

func publishAcknowledged(ctx context.Context, d *device.Device, topic, payload string, qos byte) error {
	ctx, cancel := context.WithTimeout(ctx, harness.Patience)
	defer cancel()
	ack, err := d.Publish(ctx, &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: qos})
	if err == nil && ack.Code >= 0x80 {
		return fmt.Errorf("publish to %s: %v", topic, ack.Code)
	}
	return err
}

func tally(sent, got []string) (lost, repeated int) {
	seen := map[string]int{}
	for _, p := range got {
		seen[p]++
	}
	for _, p := range sent {
		if seen[p] == 0 {
			lost++
		} else if seen[p] > 1 {
			repeated++
		}
	}
	return lost, repeated
}

var errNotYet = errors.New("it has not happened")

func await(ctx context.Context, what string, done func() bool) error {
	return harness.Until(ctx, harness.Patience, what, func(context.Context) error {
		if !done() {
			return errNotYet
		}
		return nil
	})
}
