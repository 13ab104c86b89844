package sim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// backend sends commands to one device, or publishes to it with idempotency keys. The checker verifies I58 to I60.
type backend struct {
	*operator
	device *recipient
	// orders has every command or keyed message so far, also those from before a restore.
	orders []*order
}

// order is the content of one ID, which each repeat must match.
type order struct {
	view.AddressedCommand
	// confirmed means that the present cluster has confirmed the keyed message.
	confirmed bool
}

// newBackends returns the backends of a run that has the command workload. The seed varies the shards of the devices.
func (w *World) newBackends() (list []*backend) {
	if !w.opt.mix.commands {
		return nil
	}
	versions := []mqtt.Version{mqtt.V5, mqtt.V311}
	add := func(name string, version mqtt.Version) *recipient {
		name = fmt.Sprint(name, "-", w.opt.Seed)
		d := &recipient{operator: w.newOperator(name)}
		d.version = version
		list = append(list, &backend{operator: w.newOperator("backend-" + name), device: d})
		return d
	}
	add("charger", mqtt.V5).maxPacket = 512
	add("lock", mqtt.V311)
	add("display", versions[w.opt.Seed/3%2]).transient = true
	if !w.opt.mix.operated() { // a knob may drop the message or end the session
		add("listener", versions[w.opt.Seed/7%2]).filter = "keyed/#"
	}
	return list
}

// addBackends runs backends and their devices. They may come from the world before a restore.
func (l *Workload) addBackends(list []*backend) {
	l.backends = list
	for _, b := range list {
		l.w.adopt(b.client)
		l.w.adopt(b.device.client)
		l.scripts = append(l.scripts, func() { b.run(l.stop) })
	}
}

// run works until stop is closed, and then waits for every outcome.
func (b *backend) run(stop <-chan struct{}) {
	ready, leave := make(chan struct{}), make(chan struct{})
	var connected sync.WaitGroup
	connected.Go(func() { b.device.run(sync.OnceFunc(func() { close(ready) }), stop, leave) })
	defer connected.Wait()
	defer close(leave)

	round, settle, pace := b.commandRound, b.settleCommand, 3*time.Second
	if b.device.filter != "" {
		round, settle = b.publishRound, b.settlePublish
	}
	if b.w.opt.mix.restore && len(b.orders) == 0 { // the backup is taken early
		pace = 300 * time.Millisecond
	}
	b.afterRestore()
	select {
	case <-ready:
	case <-stop:
	}
	for b.awaitFault(stop, 0, pace) {
		round(stop)
	}
	// The last message finds a device that stays connected, so no reconnect hides a lost wake-up.
	if time.Sleep(time.Second); isClosed(ready) {
		b.insist(nil, b.send, b.newOrder())
	}
	open := b.orders
	err := b.w.until(drainLimit, func() error {
		for ; len(open) > 0; open = open[1:] {
			if err := settle(open[0]); err != nil {
				return fmt.Errorf("%s of %s: %w", open[0].ID, b.device.name, err)
			}
		}
		return nil
	})
	if err != nil {
		b.w.Failf("I27: the backend gets no outcome: %v", err)
	}
	time.Sleep(time.Second) // a second copy would arrive meanwhile
}

// afterRestore repeats or cancels the earlier orders while the device sleeps. The lost history has sent most of them.
func (b *backend) afterRestore() {
	for _, o := range b.orders {
		if o.confirmed = false; b.device.filter == "" && b.rng.IntN(2) == 0 {
			b.insist(nil, b.cancel, o)
		} else {
			b.insist(nil, b.send, o)
		}
	}
}

func (b *backend) newOrder() *order {
	id := fmt.Sprint(len(b.orders))
	o := &order{AddressedCommand: view.AddressedCommand{Client: b.device.name, ID: id}}
	if o.Topic, o.Payload = "command", id; b.device.filter != "" {
		o.Topic = topicName("keyed", b.rng.IntN(8))
	}
	b.orders = append(b.orders, o)
	return o
}

// commandRound sends a new command, and returns to a recent one.
func (b *backend) commandRound(stop <-chan struct{}) {
	o := b.newOrder()
	if b.rng.IntN(3) == 0 {
		o.Properties.ExpiryS = new(uint32(1 + b.rng.IntN(2)))
	}
	switch b.rng.IntN(10) {
	case 0, 1:
		o.Payload += strings.Repeat(" ", int(b.device.maxPacket))
	case 2, 3: // the features with an ACL deny these
		o.Topic = choose(b.w.opt.mix.aclFile, "file/secret", "rules/secret")
	case 4: // the cancellation overtakes the command
		b.insist(stop, b.cancel, o)
	}
	b.insist(stop, b.send, o)
	if b.rng.IntN(3) == 0 {
		b.pause(stop, 0, []time.Duration{5 * time.Millisecond, 500 * time.Millisecond}[b.rng.IntN(2)])
		b.insist(stop, b.cancel, o)
	}
	_ = []func(*order) error{b.send, b.read}[b.rng.IntN(2)](b.recentOrder()) // the history has the result
}

func (b *backend) publishRound(stop <-chan struct{}) {
	b.insist(stop, b.send, b.newOrder())
	_ = b.send(b.recentOrder()) // the history has the result
}

func (b *backend) recentOrder() *order {
	return b.orders[len(b.orders)-1-b.rng.IntN(min(3, len(b.orders)))]
}

// insist repeats a request on random nodes. It gives up after a while, which leaves the outcome unknown.
func (b *backend) insist(stop <-chan struct{}, request func(*order) error, o *order) {
	for range 6 {
		if request(o) == nil || !b.pause(stop, 0, 300*time.Millisecond) {
			return
		}
	}
}

func (b *backend) settleCommand(o *order) error {
	e, err := b.get(o, time.Second)
	if err == nil && e.Command.State == view.CommandPending {
		return errors.New("it is pending")
	}
	return err
}

// settlePublish returns an error until a confirmed message has arrived.
func (b *backend) settlePublish(o *order) error {
	if _, ok := b.device.got.Load(o.ID); !ok && o.confirmed {
		return errors.New("it has not arrived")
	}
	return nil
}

func (b *backend) send(o *order) error {
	if b.device.filter != "" {
		return b.publishOnce(o)
	}
	return errorOf(b.request(checker.CommandRequest, "PUT", o, func(ctx context.Context, n *cluster.Node, e *checker.Event) error {
		r, created, err := n.BeginCommand(ctx, &o.AddressedCommand)()
		e.Command.Created = created
		return noteReceipt(e, r, err)
	}))
}

func (b *backend) cancel(o *order) error {
	return errorOf(b.request(checker.CommandRequest, "DELETE", o, func(ctx context.Context, n *cluster.Node, e *checker.Event) error {
		r, err := n.CancelCommand(ctx, o.Client, o.ID)
		return noteReceipt(e, r, err)
	}))
}

func (b *backend) read(o *order) error { return errorOf(b.get(o, 0)) }

func (b *backend) get(o *order, wait time.Duration) (checker.Event, error) {
	return b.request(checker.CommandRequest, "GET", o, func(ctx context.Context, n *cluster.Node, e *checker.Event) error {
		r, err := n.Receipt(ctx, o.Client, o.ID, wait)
		return unless(view.CodeNotFound, noteReceipt(e, r, err))
	})
}

func noteReceipt(e *checker.Event, r view.Receipt, err error) error {
	if err != nil {
		return err
	}
	e.Command.State, e.Command.Reason, e.Command.Identity = r.State, r.Reason, r.CreatedAt.Format(time.RFC3339Nano)
	if r.ReasonCode != nil {
		e.Code = *r.ReasonCode
	}
	return nil
}

func (b *backend) publishOnce(o *order) error {
	_, err := b.request(checker.KeyedPublish, "", o, func(ctx context.Context, n *cluster.Node, e *checker.Event) error {
		out, err := n.BeginPublish(ctx, &view.Message{Topic: o.Topic, Payload: o.Payload, QoS: 1, IdempotencyKey: o.ID})()
		e.Command.Created, e.Command.Identity = err == nil && !out.Replayed, out.ID
		return err
	})
	o.confirmed = o.confirmed || err == nil
	return err
}

// request calls a random node, and records the response that call has put into the event. Some requests time out at once,
// so that they race with their own repeat.
func (b *backend) request(
	kind checker.Kind, method string, o *order, call func(context.Context, *cluster.Node, *checker.Event) error,
) (checker.Event, error) {
	e := checker.Event{Kind: kind, T: b.w.hist.now(), Client: o.Client, Command: &checker.CommandFields{ID: o.ID, Method: method}}
	if s := o.Properties.ExpiryS; s != nil {
		e.Lifetime = *s
	}
	patience := []time.Duration{time.Millisecond, 300 * time.Millisecond, askLimit, askLimit, askLimit}[b.rng.IntN(5)]
	err := b.call("", func(ctx context.Context, n *cluster.Node) error {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		e.Node = n.ID()
		return call(ctx, n, &e)
	})
	if err == nil {
		e.End = b.w.hist.now()
	} else {
		e.Err = err.Error()
	}
	b.w.rec.Add(e)
	return e, err
}
