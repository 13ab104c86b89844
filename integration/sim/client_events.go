package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// clientEvent is the payload of a message below $SYS/clients/.
type clientEvent struct {
	Type, Client string
	Epoch        uint64
}

// eventWatcher is a durable session that checks the client events of all other clients: each connection
// begins and ends once, in the order of the epochs. Only as many may be missing as the broker has counted for its
// full queue (docs/presence.md). It is no part of the history.
type eventWatcher struct {
	*client
	stop, done chan struct{}

	mu       sync.Mutex
	seen     map[clientEvent]bool   // guarded by mu
	last     map[string]clientEvent // guarded by mu
	connects map[string]int         // guarded by mu
	gaps     []string               // guarded by mu: each stands for at least one missing event
}

// watchEvents returns when the watcher has subscribed.
func (w *World) watchEvents() *eventWatcher {
	e := &eventWatcher{
		client: w.newClient("s-events"), stop: make(chan struct{}), done: make(chan struct{}),
		seen: map[clientEvent]bool{}, last: map[string]clientEvent{}, connects: map[string]int{},
	}
	time.Sleep(2 * time.Second) // the shards get the setting after the cluster has formed
	ready := make(chan struct{})
	go e.run(sync.OnceFunc(func() { close(ready) }))
	select {
	case <-ready:
	case <-after(readyLimit):
		w.Failf("I27: %s cannot subscribe", e.name)
	}
	return e
}

func (e *eventWatcher) run(subscribed func()) {
	defer close(e.done)
	for e.pause(e.stop, 50*time.Millisecond, 300*time.Millisecond) {
		node := e.anyNode()
		ctx, cancel := context.WithTimeout(context.Background(), dialLimit)
		mc, err := mqttc.Dial(ctx, mqttc.Options{
			Dial: func(ctx context.Context, _ string) (net.Conn, error) {
				return e.w.Hub.Node("host-"+e.name).Dial(ctx, node+":1883")
			},
			ClientID: e.name, SessionExpiry: checker.Never, KeepAlive: keepAlive, Session: e.session,
			OnPacket: e.packet,
		})
		if err == nil {
			if _, err := mc.Subscribe(ctx, mqtt.SubscribeFilter{Filter: "$SYS/clients/+", QoS: 1}); err == nil {
				subscribed()
				select {
				case <-mc.Done():
				case <-e.stop:
				}
			}
			_ = mc.Close() // it never fails
		}
		cancel()
	}
}

func (e *eventWatcher) packet(_ *mqttc.Client, pk mqtt.Packet) bool {
	p, ok := pk.(*mqtt.Publish)
	if !ok {
		return false
	}
	var ev clientEvent
	if err := json.Unmarshal(p.Payload, &ev); err != nil {
		e.w.Failf("client event %q: %v", p.Payload, err)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if ev.Client == e.name || e.seen[ev] {
		return false
	}
	last := e.last[ev.Client]
	switch text := fmt.Sprintf("client event %+v follows %+v", ev, last); {
	case ev.Epoch < last.Epoch || ev.begins() && ev.Epoch == last.Epoch:
		e.w.Failf("%s", text)
	case ev.begins() == last.begins() || !ev.begins() && ev.Epoch != last.Epoch:
		e.gaps = append(e.gaps, text)
	}
	e.seen[ev], e.last[ev.Client] = true, ev
	if ev.begins() {
		e.connects[ev.Client]++
	}
	return false
}

func (ev clientEvent) begins() bool { return ev.Type == "client.connected" }

// finish waits for the events of every accepted CONNECT in the history. All other clients have left.
func (e *eventWatcher) finish() {
	accepted := map[string]int{}
	for _, ev := range e.w.rec.Events() {
		if ev.Kind == checker.Connect && ev.Err == "" {
			accepted[ev.Client]++
		}
	}
	err := e.w.until(drainLimit, func() error {
		dropped := e.dropped()
		e.mu.Lock()
		defer e.mu.Unlock()
		if len(e.gaps) > dropped {
			return fmt.Errorf("%d were dropped, but there are %d gaps: %s", dropped, len(e.gaps), e.gaps[0])
		}
		for name, n := range accepted {
			if dropped -= max(0, n-e.connects[name]); e.last[name].begins() {
				dropped--
			}
			if dropped < 0 {
				return fmt.Errorf("%s connected %d times and has left, but has %d connects and then %+v",
					name, n, e.connects[name], e.last[name])
			}
		}
		return nil
	})
	if err != nil {
		e.w.Failf("client events are missing: %v", err)
	}
	close(e.stop)
	<-e.done
}

// dropped returns how many messages the watcher's session has lost to a full queue.
func (e *eventWatcher) dropped() (most int) {
	for _, n := range e.w.runningNodes() {
		for shard := range n.Groups.View().Shards {
			if r := n.Groups.Replica(shard + 1); r != nil {
				info, _ := r.State.Session(command.SessionKey{ClientID: e.name})
				most = max(most, int(info.Dropped.InboxFull))
			}
		}
	}
	return most
}
