package sim

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// flows is a client with overlapping filters that dispatches by Subscription Identifier, as Node-RED does. The
// checker knows no identifiers, so it stays out of the history.
type flows struct {
	w       *World
	opt     mqttc.Options
	filters []string
	mc      *mqttc.Client

	mu  sync.Mutex
	got map[string][]string // guarded by mu: payloads by the identifiers of their PUBLISH
}

func (w *World) newFlows(name string, receiveMax uint16, filters ...string) *flows {
	f := &flows{w: w, filters: filters, got: map[string][]string{}}
	w.newClient(name) // for the delay of its links
	f.opt = mqttc.Options{ClientID: name, SessionExpiry: 3600, KeepAlive: keepAlive, ReceiveMaximum: receiveMax, Session: mqttc.NewSession()}
	f.opt.OnMessage = func(_ *mqttc.Client, p *mqtt.Publish) {
		f.mu.Lock()
		defer f.mu.Unlock()
		ids := fmt.Sprint(p.SubscriptionIDs)
		f.got[ids] = append(f.got[ids], string(p.Payload))
	}
	return f
}

// stayOpen ignores Close, so that the broker keeps the connection until the next one takes it over.
type stayOpen struct{ net.Conn }

func (c stayOpen) Close() error { return c.SetDeadline(time.Now()) }

// moveTo abandons the connection, and connects to the first node from the nth on that accepts it.
func (f *flows) moveTo(t *testing.T, n int) {
	if f.mc != nil {
		f.mc.Abort()
		<-f.mc.Done()
	}
	f.opt.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
		nc, err := f.w.Hub.Node("host-"+f.opt.ClientID).Dial(ctx, f.w.nodes[n%len(f.w.nodes)].id+":1883")
		if err == nil {
			t.Cleanup(func() { _ = nc.Close() }) // it may be closed already
		}
		return stayOpen{nc}, err
	}
	if err := f.w.until(readyLimit, func() (err error) {
		ctx, cancel := context.WithTimeout(t.Context(), dialLimit)
		defer cancel()
		n++
		f.mc, err = mqttc.Dial(ctx, f.opt)
		return err
	}); err != nil {
		t.Fatalf("connect %s: %v", f.opt.ClientID, err)
	}
	t.Cleanup(f.mc.Abort)
}

func (f *flows) subscribe(t *testing.T) {
	var wg sync.WaitGroup
	for i, filter := range f.filters {
		wg.Go(func() {
			p := &mqtt.Subscribe{SubscriptionID: uint32(i + 1), Filters: []mqtt.SubscribeFilter{{Filter: filter, QoS: 2}}}
			if _, err := f.mc.SubscribePacket(t.Context(), p); err != nil {
				t.Errorf("subscribe to %s: %v", filter, err)
			}
		})
	}
	wg.Wait()
}

// has returns an error unless each identifier has got exactly these payloads, in this order.
func (f *flows) has(want []string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.filters {
		if got := f.got[fmt.Sprint([]int{i + 1})]; !slices.Equal(got, want) || len(f.got) != len(f.filters) {
			return fmt.Errorf("%s, identifier %d of %d: got %v, want %v", f.opt.ClientID, i+1, len(f.got), got, want)
		}
	}
	return nil
}

// TestSeparateCopiesArriveOnceAndInOrder_I2 takes sessions over in the middle of their handshakes, while their shard
// is split twice and every node loses power.
func TestSeparateCopiesArriveOnceAndInOrder_I2(t *testing.T) {
	bubble(t, 431, func(t *testing.T, o Options) {
		o.Shards = 1
		r := &splitRun{World: formed(t, o)}
		t.Cleanup(func() { r.Close(false) })
		r.changeSetting("mqtt.copy_per_subscription", "red-*")
		source, want := r.newFlows("source", 0), []string{"retained"}
		source.moveTo(t, 0)
		if _, err := source.mc.Publish(t.Context(), &mqtt.Publish{Topic: []byte("a/b"), Payload: []byte(want[0]), QoS: 2, Retain: true}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // every node learns the setting
		var readers []*flows
		for i, receiveMax := range []uint16{1, 4, 0, 0} {
			f := r.newFlows(fmt.Sprint("red-", i), receiveMax, "a/b", "#", "a/+", "+/b", "a/#", "+/+")
			f.moveTo(t, i)
			f.subscribe(t)
			readers = append(readers, f)
		}
		expect := func() {
			for _, f := range readers {
				if err := r.until(readyLimit, func() error { return f.has(want) }); err != nil {
					t.Fatal(err)
				}
			}
		}
		expect()
		for round := range 12 {
			for range 4 {
				want = append(want, strconv.Itoa(len(want)))
				if _, err := source.mc.Publish(t.Context(), &mqtt.Publish{Topic: []byte("a/b"), Payload: []byte(want[len(want)-1]), QoS: 2}); err != nil {
					t.Fatal(err)
				}
			}
			switch m := r.nodes[round/4]; round % 4 {
			case 0:
				r.grow(uint32(2 + round/4))
			case 3:
				r.Crash(true, 0, m)
				r.wg.Go(func() { r.Start(m) })
				source.moveTo(t, round)
			}
			for i, f := range readers {
				f.moveTo(t, round+i)
			}
		}
		expect()
		if err := r.Equal(); err != nil || r.shards() != 4 {
			t.Errorf("%d shards: %v", r.shards(), err)
		}
		expect()
	})
}
