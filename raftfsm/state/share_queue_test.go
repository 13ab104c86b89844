package state_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// A queue is as an inbox: what is not hot lies in the store, and is handed out in
// order from there; a member that returns gets as much as it has room for.
func TestShareQueueIsCold(t *testing.T) {
	r := newShareRig(t, state.Options{HotBytes: 100_000, HotOffline: 100})
	a := r.member("a", 1, room(100))
	r.one(command.OK, disc(a, command.DisconnectNormal, 0))
	r.carry()
	const n = 20_000
	seq := 0
	for range n / 100 {
		var cmds []byte
		for range 100 {
			seq++
			cmds = append(cmds, command.AppendPublish(nil, &command.Publish{Message: msg("w/x", fmt.Sprint(seq), 1), Flags: command.ToShares})...)
		}
		r.entry(command.AppendBatch(nil, &command.BatchHeader{}, cmds))
		r.log = nil
		if r.s.DirtyBytes() > 200_000 {
			r.writeBack()
		}
	}
	r.writeBack()
	if st := r.s.Stats(); st.HotMessages > 200 || st.InboxMessages != n {
		t.Fatalf("%d of %d messages are hot", st.HotMessages, st.InboxMessages)
	}
	a = r.connect("a", room(100))
	r.carry()
	got := 0
	for cursor := uint64(0); got < n; {
		p, err := r.s.Fetch(a, cursor, 100, 1<<20)
		if err != nil || len(p.Deliveries) != 100 {
			t.Fatalf("after %d: page of %d, %v", got, len(p.Deliveries), err)
		}
		for _, d := range p.Deliveries {
			got++
			if string(d.Msg.Payload) != fmt.Sprint(got) {
				t.Fatalf("%s came as number %d", d.Msg.Payload, got)
			}
		}
		last := p.Deliveries[99].Seq
		r.one(command.OK, command.AppendAck(nil, &command.Ack{Ref: a, SentTo: last, Done: []command.Range{{From: p.Deliveries[0].Seq, To: last}}}))
		r.carry()
		r.log = nil
		cursor = p.Next
	}
	r.wantView(work + " 0/0 a:0/100")
	r.writeBack()
	if err := state.Audit(r.st); err != nil {
		t.Fatal(err)
	}
	if c := r.st.Count("I"); c != 0 {
		t.Fatalf("%d entries are left in the store", c)
	}
}

// I29: the limits of inboxes hold for a share's queue, by policy; each drop is counted.
func TestShareOverflow_I29(t *testing.T) {
	for _, policy := range []command.Overflow{command.OverflowRefuse, command.OverflowDropOldest, command.OverflowEndSession} {
		r := newShareRig(t, state.Options{HotBytes: 1, HotOffline: 1, Settings: command.ShardSettings{InboxMaxMessages: 3, InboxOverflow: policy}})
		a := r.member("a", 1, room(1))
		r.publish(1, "1", "2", "3")
		r.writeBack()
		key, refused := r.s.Refuses("", []byte("w/x"), "p")
		if refused != (policy == command.OverflowRefuse) || refused && key.ClientID != work {
			t.Fatalf("%v: refuses %v, %v", policy, key, refused)
		}
		if full := r.s.FullFilters(9); refused != slices.Equal(full, []state.FullFilter{{Filter: "w/#"}}) {
			t.Fatalf("%v: full %v", policy, full)
		}
		r.publish(1, "4")
		want := "1 2 3 4"
		dropped := uint64(0)
		if policy != command.OverflowRefuse {
			want, dropped = "1 3 4", 1 // 1 is with its member
		}
		got := ""
		for i := uint64(1); r.has(a) != ""; i++ {
			got += " " + string(r.fetch(a)[0].Msg.Payload)
			r.one(command.OK, ack(a, i, i))
			r.carry()
		}
		if got != " "+want || r.s.Stats().Dropped.InboxFull != dropped || r.s.Stats().FullSessions != 0 {
			t.Fatalf("%v: got%s, want %s; %+v", policy, got, want, r.s.Stats())
		}
	}
}

// I12: what waits in a share expires; what a member has does when it comes back.
func TestShareExpiry_I12(t *testing.T) {
	for _, cold := range []bool{false, true} {
		r := newShareRig(t, state.Options{HotBytes: 1, HotOffline: 1})
		a := r.member("a", 1, room(2))
		for i := range 4 {
			r.one(command.OK, command.AppendPublish(nil, &command.Publish{Message: msg("w/x", fmt.Sprint(i), 1, expiry(10)), Flags: command.ToShares}))
		}
		r.now += 4_000
		r.do()
		r.carry()
		if d := r.fetch(a)[0]; d.ExpiresAt != r.now+6_000 {
			t.Fatalf("expires at %d, now %d", d.ExpiresAt, r.now)
		}
		if cold {
			r.writeBack()
		}
		r.now += 6_000
		r.one(command.OK, tick)
		r.carry()
		r.wantView(work + " 2/2 a:2/2")
		if d := r.s.Stats().Dropped.Expired; d != 2 {
			t.Fatalf("cold %v: %d expired", cold, d)
		}
		r.one(command.OK, disc(a, command.DisconnectNormal, 1)) // the second was not sent
		r.carry()
		r.wantView(work + " 1/1 a:1/2-")
		if d := r.s.Stats().Dropped.Expired; d != 3 {
			t.Fatalf("cold %v: %d expired", cold, d)
		}
	}
}

// TestFullShareLooksAtFew_I27: while a share is full, one member that is slow with its topics costs each
// publish a few reads, and not one for all that waits for it. What is dropped is what waits longest.
func TestFullShareLooksAtFew_I27(t *testing.T) {
	const most, more = 2000, 20
	for keep, bound := range map[bool]int{true: 3 * more, false: 1 << 30} { // false: older logs
		r := newShareRig(t, state.Options{HotBytes: 1, HotOffline: 1, Settings: command.ShardSettings{
			ShareStrategy: command.ShareHashTopic, InboxOverflow: command.OverflowDropOldest, InboxMaxMessages: most,
		}})
		slow, quick := r.member("a", 1, room(1)), r.member("b", 1, room(5))
		topic := ""
		for i := 0; r.has(slow) == ""; i++ {
			if topic = fmt.Sprint("w/", i); i > 50 {
				t.Fatal("no topic is that of the slow member")
			}
			r.publish(1, topic+"=0")
			for _, d := range r.fetch(quick) {
				r.one(command.OK, ack(quick, d.Seq, d.Seq))
			}
			r.carry()
		}
		flags := command.ToShares
		if keep {
			flags |= command.KeepParked
		}
		publish := func(i int) {
			r.one(command.OK, command.AppendPublish(nil, &command.Publish{Message: msg(topic, fmt.Sprint(i), 1), Flags: flags}))
		}
		for i := 1; i < most; i++ {
			publish(i)
		}
		r.writeBack()
		before := r.st.Reads()
		for i := range more {
			publish(most + i)
		}
		if n := r.st.Reads() - before; n > bound {
			t.Errorf("%d reads for %d publishes", n, more)
		}
		r.wantView(fmt.Sprintf("%s 1/%d a:1/1 b:0/5", work, most))
		_, running := r.s.Digest()
		r.writeBack()
		r.restart()
		if _, restarted := r.s.Digest(); running != restarted {
			t.Errorf("keep %v: digest %x, after a restart %x", keep, running, restarted)
		}
		first := r.fetch(slow)[0].Seq
		r.one(command.OK, ack(slow, first, first))
		r.carry()
		r.want(slow, fmt.Sprint(more+1, ":1"))
	}
}

// BenchmarkShareMember is a member of a large share that loses its connection and has a new one.
func BenchmarkShareMember(b *testing.B) {
	for _, members := range []int{100, 10_000} {
		b.Run(fmt.Sprint(members), func(b *testing.B) {
			r := newRig(b, state.Options{})
			seq := uint64(0)
			tell := func(i int, event command.ShareEvent) {
				seq++
				r.one(command.OK, command.AppendShareMember(nil, &command.ShareMember{
					Filter: work, Member: key(fmt.Sprint("c", i)), Event: event, Epoch: 1, Node: fmt.Sprint("n", i%5), Incarnation: 1, Room: 10,
					Sub: command.Subscription{QoS: 1}, Origin: command.OriginKey{Shard: 1, Seq: seq},
				}))
				r.log = r.log[:0]
			}
			for i := range members {
				tell(i, command.ShareJoin)
			}
			for i := 0; b.Loop(); i++ {
				tell(i%members, command.ShareOffline)
				tell(i%members, command.ShareOnline)
			}
		})
	}
}

// TestStrategyChangeOfABusyShare_I20: a replica that starts again after the strategy was changed, while no
// member had room, makes the same of what follows as one that went on.
func TestStrategyChangeOfABusyShare_I20(t *testing.T) {
	r := newShareRig(t, state.Options{Settings: command.ShardSettings{ShareStrategy: command.ShareHashTopic}})
	r.member("a", 1, room(1))
	r.member("b", 1, room(1))
	for i := range 10 { // some are parked for the first that is busy
		m := msg(fmt.Sprint("w/", i), "p", 1, expiry(uint32(30-i)))
		r.one(command.OK, command.AppendPublish(nil, &command.Publish{Message: m, Flags: command.ToShares | command.KeepParked}))
		r.carry()
	}
	r.writeBack()
	r.one(command.OK, configureCmd(command.ShardSettings{}))
	r.writeBack()
	wentOn := r.s
	r.restart()
	r.now += 25_000
	r.one(command.OK, tick)
	if _, _, err := wentOn.Apply(r.index, r.log[r.index-1]); err != nil {
		t.Fatal(err)
	}
	if _, want := wentOn.Digest(); want != r.digest() {
		t.Error("the replicas differ")
	}
}

// TestExpiredInFrontOfAShare_I27: a member that is back after everything in front has expired does not keep
// the shard busy until all of that is dropped, and gets what is behind it (I16).
func TestExpiredInFrontOfAShare_I27(t *testing.T) {
	for _, cold := range []bool{false, true} {
		r := newShareRig(t, state.Options{HotBytes: 1, HotOffline: 1})
		const atOnce, expired = 10, 100
		state.SetTickItems(r.s, atOnce)
		a := r.member("a", 1)
		r.one(command.OK, disc(a, command.DisconnectNormal, 0))
		r.carry()
		for i := range expired {
			r.one(command.OK, command.AppendPublish(nil, &command.Publish{Message: msg("w/x", fmt.Sprint(i), 1, expiry(10)), Flags: command.ToShares}))
		}
		r.publish(1, "lives")
		if cold {
			r.writeBack()
		}
		r.now += 10_000
		a = r.connect("a")
		r.carry()
		if n := r.s.Stats().Dropped.Expired; n != atOnce {
			t.Errorf("cold %v: %d expired messages were dropped at once", cold, n)
		}
		for n := 0; n < expired/atOnce && r.s.NextDue() != 0; n++ {
			was := r.s.Stats().Dropped.Expired
			r.one(command.OK, tick)
			if n := r.s.Stats().Dropped.Expired - was; n > 2*atOnce {
				t.Errorf("cold %v: a Tick dropped %d", cold, n)
			}
		}
		r.carry()
		r.want(a, "lives:1")
	}
}

// TestParkedExpire_I16: when so much is parked for a member that hangs that nothing else is handed out, and
// it expires, the others get what waits behind it, although nothing else happens in the share.
func TestParkedExpire_I16(t *testing.T) {
	r := newShareRig(t, state.Options{Settings: command.ShardSettings{ShareStrategy: command.ShareHashTopic}})
	hangs, idle := r.member("a", 1, room(1)), r.member("b", 1, room(1))
	r.publish(1, "w/0=first")
	if r.has(hangs) == "" {
		hangs, idle = idle, hangs
	}
	topic := ""
	for i := 1; r.has(idle) == ""; i++ {
		topic = fmt.Sprint("w/", i)
		r.publish(1, topic+"=other")
	}
	r.one(command.OK, ack(idle, 1, 1))
	r.carry()
	for range 4200 {
		r.one(command.OK, command.AppendPublish(nil, &command.Publish{Message: msg("w/0", "x", 1, expiry(10)), Flags: command.ToShares | command.KeepParked}))
	}
	r.publish(1, topic+"=lives")
	r.want(idle, "")
	r.now += 20_000
	r.one(command.OK, tick)
	r.carry()
	r.want(idle, "lives:1")
}
