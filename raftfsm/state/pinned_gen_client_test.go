package state_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func (g *logGen) tenant() string { return since(g, 8, "", "", "", "", "", "", "", "t2") }

func (g *logGen) session(connected bool) (*rig, state.SessionInfo, command.SessionRef) {
	r := among(g, g.shards...)
	r.now = g.now
	list, _ := r.s.Sessions(command.SessionKey{}, 100)
	list = slices.DeleteFunc(list, func(in state.SessionInfo) bool { return connected && !in.Connected })
	if len(list) == 0 {
		g.connect()
		return g.session(connected)
	}
	in := among(g, list...)
	return r, in, command.SessionRef{SessionKey: in.Key, Epoch: in.Epoch}
}

func (g *logGen) message() *command.Message {
	g.serial++
	m := &command.Message{
		Topic: []byte(among(g, "a/b", "a/b", "a/c", "a/d", "c", "job/1", "job/2")), Payload: fmt.Append(nil, g.serial),
		QoS: among[byte](g, 0, 1, 1, 1, 2, 2), Retain: g.oneIn(5), Publisher: among(g, "c0", "d0"), PublishedAt: g.now,
	}
	if g.oneIn(3) {
		expiry(among[uint32](g, 1, 3, 20))(m)
	}
	switch g.IntN(16) {
	case 0:
		m.Payload = nil
	case 1:
		m.Payload = make([]byte, 150)
	case 2:
		m.PublishedAt -= 100_000
	case 3, 4, 5:
		withPublisherID(among(g, "x", "y"))(m)
	case 6, 7:
		m.Topic = append([]byte(since(g, 17, "$delayed/1/", "$delayed/8/", "$delayed/40/")), m.Topic...)
	}
	return m
}

func (g *logGen) publishing(m *command.Message) (*rig, []byte) {
	p := command.Publish{Tenant: g.tenant(), Message: m.Append(nil), Epoch: among(g, 0, g.serial/50+g.Uint64N(2))}
	p.Flags = command.ToInboxes | command.ToShares | command.ToRetained | command.KeepParked | command.DropFew | among(g, 0, command.ToInboxesQoS0)
	if m.QoS == 0 {
		p.Flags |= since(g, 19, 0, command.ToConnected)
	}
	if g.oneIn(8) {
		p.Flags |= since(g, 14, command.Relay, command.Relay, command.Admitted) | since(g, 17, 0, command.Streamed) |
			since(g, 19, 0, command.StopAtRefusal, command.Unstreamed)
	}
	return g.owner(p.Tenant, string(m.Topic)), command.AppendPublish(nil, &p)
}

func (g *logGen) publish() {
	var cmds [][]byte
	for range among(g, 1, 1, 2, 6) {
		_, cmd := g.publishing(g.message())
		cmds = append(cmds, cmd)
	}
	g.all(cmds...)
}

func (g *logGen) upload() {
	if g.level < 6 {
		return
	}
	m, size := g.message(), uint64(40)
	if g.oneIn(8) {
		size += command.PartSize
	}
	parts := g.parts(size)
	large(command.Body{Size: size, Upload: g.serial})(m)
	r, cmd := g.publishing(m)
	if g.send(r, parts...); !g.oneIn(8) {
		g.send(r, cmd)
	}
}

func (g *logGen) login(k command.SessionKey) (*rig, command.SessionRef) {
	c := command.Connect{
		Key: k, Node: among(g, "n1", "n2"), Incarnation: g.lost + 1, CleanStart: g.oneIn(10), Version: 5, ConnectedAt: g.now,
		ExpiryS: among[uint32](g, 0, 5, 60, 600, 600, command.NeverExpires), ReceiveMax: among[uint16](g, 1, 3, 10),
		Username: among(g, "", "u"), ShareRoom: among[uint16](g, 0, 1, 2, 4), KeepInbox: true, Released: true,
		AskEnd: since(g, 6, false, true), AskFirst: g.oneIn(8), DueWill: true,
		MaxPacket: since[uint32](g, 14, 0, 0, 100), SeparateCopies: since(g, 18, false, false, false, true),
		SN: g.level >= 12 && strings.HasSuffix(k.ClientID, "1"),
	}
	r := g.owner(k.Tenant, k.ClientID)
	if in, _ := r.s.Session(k); in.SN != nil && in.SN.SleepS != 0 {
		c.Wake = g.oneIn(2)
	}
	if c.HasWill = g.oneIn(3); c.HasWill {
		c.Will = command.Will{Message: g.message().Append(nil), DelayS: among[uint32](g, 0, 3, 100)}
	}
	return r, command.SessionRef{SessionKey: k, Epoch: r.do(command.AppendConnect(nil, &c))[0].Epoch}
}

func (g *logGen) connect() {
	r, ref := g.login(command.SessionKey{Tenant: g.tenant(), ClientID: fmt.Sprint("c", g.IntN(5))})
	u := command.Subscription{
		Filter: among(g, "a/#", "+/b", "#", among(g, "$SYS/#", "$share/e/$SYS/#"), "$share/g/a/#", "$share/g/a/#", "$share/h/c", jobQueue, jobQueue),
		QoS:    among[byte](g, 0, 1, 1, 2, 2), ID: among[uint32](g, 0, 1, 2), RetainAsPublished: g.oneIn(2), Inbox: g.oneIn(2),
	}
	if strings.HasPrefix(u.Filter, "$share/") {
		u.Terms = since(g, 13, command.ShareTerms{
			Identify: g.oneIn(3), HasKeep: g.oneIn(2), KeepS: among[uint32](g, 0, 3, 60),
			Strategy: command.ShareStrategy(g.IntN(4)), Partitions: among[uint16](g, 0, 0, 2, 3),
		})
	}
	r.do(command.AppendSubscribe(nil, &command.Subscribe{Ref: ref, Subs: []command.Subscription{u}, Replay: true, ShareRoom: among[uint16](g, 0, 2)}))
	if !g.oneIn(4) {
		g.replayRetained(r, ref)
	}
}

func (g *logGen) replayRetained(r *rig, ref command.SessionRef) {
	for _, filter := range r.s.Replays(ref.SessionKey) {
		page, _ := r.s.Retained(state.RetainedQuery{Tenant: ref.Tenant, Filter: filter, Limit: 3})
		c := command.Replay{Ref: ref, Filter: filter, Last: !g.oneIn(6), Next: "b", Since: g.Uint64N(3), Leave: g.oneIn(2)}
		for _, item := range page.Items {
			c.Messages = append(c.Messages, item.Msg.Append(nil))
		}
		r.do(command.AppendReplay(nil, &c))
	}
}

// device leaves an offline session with a popular filter, which broadcast logs need.
func (g *logGen) device() {
	r, ref := g.login(key(fmt.Sprint("d", g.IntN(4))))
	subs := filters(among[byte](g, 1, 2), "a/#", among(g, "c", "+/b"))
	subs[0].NoLocal, subs[1].ID = g.oneIn(4), among[uint32](g, 0, 7)
	g.acknowledge(r, ref)
	if r.do(sub(ref, subs...)); !g.oneIn(4) {
		r.do(disc(ref, command.DisconnectNormal, 0))
	}
}

func (g *logGen) consume() {
	r, _, ref := g.session(true)
	g.acknowledge(r, ref)
}

func (g *logGen) acknowledge(r *rig, ref command.SessionRef) {
	page, _ := r.s.Fetch(ref, 0, 1+g.IntN(10), 1<<20)
	a := command.Ack{Ref: ref, ClaimTo: page.ClaimTo}
	for _, d := range page.Deliveries {
		switch a.SentTo = d.Seq; {
		case g.oneIn(4):
		case d.QoS == 2 && d.State == state.Queued:
			a.Received = command.AppendSeq(a.Received, d.Seq)
		default:
			a.Done = command.AppendSeq(a.Done, d.Seq)
		}
	}
	if g.oneIn(6) {
		a.Window, a.ShareRoom = since[uint16](g, 9, 0, 2, 8), since[uint16](g, 10, 1, 6)
	}
	r.do(command.AppendAck(nil, &a))
}

func (g *logGen) disconnect() {
	r, in, ref := g.session(true)
	d := command.Disconnect{
		Ref: ref, Reason: among(g, command.DisconnectNormal, command.DisconnectLost, command.DisconnectWithWill, command.DisconnectUnanswered),
		SentTo: in.SentTo + g.Uint64N(3), TellLeft: true, At: g.now,
	}
	d.Marks = since(g, 6, nil, []command.Mark{{Shard: 7, ID: g.serial}})
	if in.SN != nil {
		d.SleepS = among[uint32](g, 0, 3, 30)
	}
	r.do(command.AppendDisconnect(nil, &d))
}

// failJob lets a member of a share refuse a message, or lose its connection while it has one.
func (g *logGen) failJob() {
	r := among(g, g.shards...)
	h := among(g, r.s.Facts().Holds...)
	in, _ := r.s.Session(command.SessionKey{Tenant: h.Tenant, ClientID: h.Client})
	ref := command.SessionRef{SessionKey: in.Key, Epoch: in.Epoch}
	page, _ := r.s.Peek(ref, 0, 100, 1<<20)
	at := slices.IndexFunc(page.Deliveries, func(d state.Delivery) bool { return d.Shared })
	if at < 0 {
		return
	}
	seq := page.Deliveries[at].Seq
	if g.oneIn(3) {
		r.do(command.AppendGiveBack(nil, &command.GiveBack{Ref: ref, Seqs: command.AppendSeq(nil, seq), TooLarge: since(g, 14, false, true)}))
		return
	}
	earlier := command.Ack{Ref: ref, SentTo: seq, Done: []command.Range{{From: 1, To: max(1, seq-g.Uint64N(2))}}}
	r.do(command.AppendAck(nil, &earlier), closedBy(ref, among(g, "network", "network", "client", "keep_alive", "ack_timeout"), earlier.Done[0].To+1))
	if g.pump(); !g.oneIn(3) {
		g.login(in.Key)
	}
}

// crashLoop lets a queue's only worker fail several times, so that jobs rest and reach their delivery limit.
func (g *logGen) crashLoop() {
	if g.level < 17 {
		return
	}
	c := command.Queue{Key: "$share/crash/x", Op: command.QueueDeclare, Options: g.queueOptions()}
	c.Options.DeliveryLimit = 2
	barrier := command.ShareMember{Filter: c.Key, Event: command.ShareBarrier}
	g.owner("", c.Key).do(command.AppendQueue(nil, &c), command.AppendShareMember(nil, &barrier), toStreams("x", "1"), toStreams("x", "2"))
	for range 3 {
		r := g.owner("", "w")
		epoch := r.do(conn("w", func(c *command.Connect) { c.Incarnation = g.lost + 1 }))[0].Epoch
		ref := command.SessionRef{SessionKey: key("w"), Epoch: epoch}
		r.do(sub(ref, filters(1, c.Key)...))
		g.pump()
		g.tick()
		if g.pump(); g.oneIn(3) {
			g.acknowledge(r, ref)
		}
		page, _ := r.s.Fetch(ref, 0, 1+g.IntN(2), 1<<20)
		r.do(closedBy(ref, among(g, "network", "client", "keep_alive", "ack_timeout"), max(page.Next, 1)-1))
	}
}

func (g *logGen) purge() {
	r, _, ref := g.session(false)
	plan, _ := r.s.PlanPurge(state.PurgeQuery{Ref: ref}, func(*state.Delivery, bool) {})
	r.do(command.AppendAck(nil, &command.Ack{Ref: ref, Done: plan.Done, Received: plan.Received}))
}

func (g *logGen) clientCommand() {
	r, in, ref := g.session(true)
	subs, _ := r.s.Subscriptions(in.Key)
	switch {
	case g.oneIn(3):
		r.do(command.AppendUnsubscribe(nil, &command.Unsubscribe{Ref: ref, Filters: []string{among(g, subs...).Filter}}))
	case in.SN != nil && g.oneIn(2):
		r.do(register(ref, among(g, "a/b", "c"), g.oneIn(2), 1), setWill(ref, g.message().Append(nil)))
	case g.level >= 17 && g.oneIn(5):
		r.do(sub(ref, command.Subscription{Filter: "$stream/s", QoS: 1, Cursor: "0"}),
			command.AppendSetCursor(nil, &command.SetCursor{Ref: ref, Filter: "$stream/s", Cursor: fmt.Sprint(g.serial)}))
	default:
		m := g.message()
		m.QoS = 2
		c := command.Receive{Ref: ref, PacketID: among[uint16](g, 1, 2), Message: m.Append(nil), Fingerprint: since[uint64](g, 19, 1, 2)}
		r.do(command.AppendReceive(nil, &c))
		r.do(command.AppendRelease(nil, &command.Release{Ref: ref, PacketID: among[uint16](g, 1, 2), Gate: g.oneIn(2)}))
	}
}
