package state_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const splitClients = 10

// TestSplitsAgainstUnsplitShard_I36_I37 gives one random history to a shard that never splits, and to one
// that splits repeatedly, with restarts and aborted attempts. Clients must see the same in both.
func TestSplitsAgainstUnsplitShard_I36_I37(t *testing.T) {
	seeds := uint64(16)
	if os.Getenv("FLOTILLA_SCENARIOS") != "" {
		seeds = 200
	}
	cuts, thaws := 0, 0
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			set := command.ShardSettings{ClientEvents: seed%2 == 0, ShareReturnS: 20}
			if seed%4 == 3 {
				set.FeatureLevel = []uint32{13, 18, 24}[seed/4%3]
			}
			whole := newSplitWorld(t, seed, set)
			set.BroadcastThreshold = uint32(seed % 3)
			parts := newSplitWorld(t, seed, set)
			for step := range uint64(300) {
				parts.disturb()
				want := clientStep(whole, rand.New(rand.NewPCG(seed, step)), step)
				if have := clientStep(parts, rand.New(rand.NewPCG(seed, step)), step); have != want {
					t.Fatalf("step %d: %s, but without splits %s", step, have, want)
				}
				if step%5 != 4 {
					continue
				}
				if have, want := parts.observe(), whole.observe(); !slices.Equal(have, want) {
					t.Fatalf("step %d (-unsplit +split):\n%s", step, cmp.Diff(want, have))
				}
			}
			parts.checkReplicas()
			parts.checkLedgers()
			cuts, thaws = cuts+parts.cuts, thaws+parts.thaws
		})
	}
	if t.Logf("%d cuts, %d thaws", cuts, thaws); cuts == 0 || thaws == 0 {
		t.Error("the histories lack cuts or thaws")
	}
}

// clientStep does one random thing, and describes the outcome.
//
// Shards route what they originate in no common order. The history therefore avoids what would depend on it:
// each share has one member and matches no originated message, and such a message has a topic of its client.
func clientStep(w *splitWorld, rnd *rand.Rand, step uint64) string {
	client := fmt.Sprintf("c%d", rnd.IntN(splitClients))
	info, _ := w.owner(client).s.Session(key(client))
	ref := command.SessionRef{SessionKey: key(client), Epoch: info.Epoch}
	do := func(cmd []byte) string {
		a := w.keyed(client, nil, func(uint64) []byte { return cmd })
		return fmt.Sprint(client, a.Code, a.Present, a.Subs, a.AwaitingRelease, a.Replays, a.Codes, a.Existed)
	}
	m := command.Message{Topic: []byte("own/" + client), Payload: fmt.Append(nil, step), QoS: byte(1 + rnd.IntN(2)), Retain: rnd.IntN(3) == 0}
	will := command.Will{Message: m.Append(nil), DelayS: uint32(rnd.IntN(2) * 10)}
	var large []byte
	if rnd.IntN(4) == 0 {
		large, m.Payload, m.Body.Size = m.Payload, nil, uint64(len(m.Payload))
	}
	filter := []string{"t/+", "t/1", "own/#", "$share/" + client + "/t/#", "$share/" + client + "/t/2"}[rnd.IntN(5)]
	switch n := rnd.IntN(100); {
	case n < 10:
		w.pump()
		w.claimAll()
	case n < 14:
		w.now += rnd.Int64N(15_000)
		w.leaders(tick)
	case n < 15:
		w.leaders(command.AppendNodeLost(nil, &command.NodeLost{Node: "n2", Incarnation: step, TellLeft: true}))
	case n < 45:
		m.Topic = fmt.Appendf(nil, "t/%d", rnd.IntN(8))
		m.HasExpiry, m.Expiry = rnd.IntN(4) == 0, 30
		w.publish(m, large, command.OriginKey{})
	case client < "c3" && rnd.IntN(2) == 0:
		return do(snStep(rnd, ref, step, will))
	case n < 50 || !info.Connected:
		return do(conn(client, func(c *command.Connect) {
			c.Node, c.Incarnation, c.ReceiveMax = []string{"n2", "n3"}[rnd.IntN(2)], step+1, 1000
			c.CleanStart, c.ExpiryS = rnd.IntN(8) == 0, []uint32{0, 20, 3600, 3600}[rnd.IntN(4)]
			c.HasWill, c.Will = rnd.IntN(2) == 0, will
		}))
	case n < 66:
		subs := filters(m.QoS, filter)
		if strings.HasSuffix(filter, "/t/#") {
			subs[0].Terms = command.ShareTerms{Partitions: 3, HasKeep: true, KeepS: command.NeverExpires}
		}
		return do(command.AppendSubscribe(nil, &command.Subscribe{Ref: ref, Subs: subs, Replay: true}))
	case n < 68:
		return do(command.AppendUnsubscribe(nil, &command.Unsubscribe{Ref: ref, Filters: []string{filter}}))
	case n < 72:
		return do(disc(ref, []command.DisconnectReason{command.DisconnectNormal, command.DisconnectWithWill}[rnd.IntN(2)], 0))
	case n < 73:
		return do(command.AppendEndSession(nil, &command.EndSession{Key: ref.SessionKey}))
	case n < 81:
		id := uint16(1 + rnd.IntN(2))
		return w.keyed(client, large, func(upload uint64) []byte {
			return command.AppendReceive(nil, &command.Receive{Ref: ref, PacketID: id, Message: uploaded(m, upload)})
		}).Code.String()
	case n < 88:
		return do(command.AppendRelease(nil, &command.Release{Ref: ref, PacketID: uint16(1 + rnd.IntN(2))}))
	case n < 93:
		return do(w.replayPage(ref))
	default:
		return do(w.ackSome(ref, byte(rnd.IntN(2))))
	}
	return ""
}

// snStep returns a random command of an MQTT-SN client.
func snStep(rnd *rand.Rand, ref command.SessionRef, step uint64, will command.Will) []byte {
	at := func(c *command.Connect) { c.Node, c.Incarnation, c.ReceiveMax = "n2", step+1, 1000 }
	switch rnd.IntN(6) {
	case 0, 1:
		return conn(ref.ClientID, at, viaSN)
	case 2:
		return conn(ref.ClientID, at, waking)
	case 3:
		return register(ref, fmt.Sprint("t/", rnd.IntN(4)), rnd.IntN(2) == 0)
	case 4:
		return setWill(ref, will.Message)
	}
	return sleep(ref, 10, 0)
}

// replayPage completes the session's first pending replay.
func (w *splitWorld) replayPage(ref command.SessionRef) []byte {
	c := command.Replay{Ref: ref, Filter: "none", Last: true}
	if pending := w.owner(ref.ClientID).s.Replays(ref.SessionKey); len(pending) > 0 {
		c.Filter = pending[0]
	}
	for _, sh := range w.shards {
		for _, it := range w.retainedOf(sh, c.Filter) {
			if it.Msg.Body.Size == 0 {
				c.Messages = append(c.Messages, it.Msg.Append(nil))
			}
		}
	}
	return command.AppendReplay(nil, &c)
}

func (w *splitWorld) retainedOf(sh *splitShard, filter string) []state.RetainedInfo {
	page, err := sh.s.Retained(state.RetainedQuery{Filter: filter, Limit: 1000})
	if err != nil {
		w.t.Fatalf("retained messages: %v", err)
	}
	return page.Items
}

// ackSome takes half of a session's messages one step further. It chooses them by content, not by position.
func (w *splitWorld) ackSome(ref command.SessionRef, parity byte) []byte {
	sh, a := w.owner(ref.ClientID), command.Ack{Ref: ref}
	for _, d := range fetchAll(w.t, sh.s, ref, 50) {
		a.SentTo = d.Seq
		payload := slices.Concat([]byte{parity}, d.Msg.Payload, w.payloadOf(sh, d.Msg.Body))
		switch {
		case payload[len(payload)-1]%2 != parity:
		case d.QoS == 2 && d.State == state.Queued:
			a.Received = command.AppendSeq(a.Received, d.Seq)
		default:
			a.Done = command.AppendSeq(a.Done, d.Seq)
		}
	}
	return command.AppendAck(nil, &a)
}

// observe lists what clients and operators can see, without the numbers that each shard counts for itself.
func (w *splitWorld) observe() (lines []string) {
	add := func(parts ...any) { lines = append(lines, fmt.Sprintln(parts...)) }
	var usage state.Usage
	var expired, ended uint64
	var sleeping int
	for _, sh := range w.shards {
		sessions, _ := sh.s.Sessions(command.SessionKey{}, 1000)
		for _, in := range sessions {
			subs, _ := sh.s.Subscriptions(in.Key)
			if whole, _ := sh.s.Session(in.Key); whole.SN != nil {
				add(in.Key, *whole.SN)
			}
			add(in.Key, in.Connected, in.Owner.Node, in.ExpiresAt, in.HasWill, in.Inbound, in.InboxMessages, subs, sh.s.Replays(in.Key))
			for _, d := range fetchAll(w.t, sh.s, command.SessionRef{SessionKey: in.Key, Epoch: in.Epoch}, 50) {
				add(in.Key, d.State, d.QoS, d.Retain, string(d.Msg.Topic), d.Msg.Payload, w.payloadOf(sh, d.Msg.Body), d.ExpiresAt)
			}
		}
		for _, it := range w.retainedOf(sh, "#") {
			add(string(it.Msg.Topic), it.Msg.Payload, w.payloadOf(sh, it.Msg.Body), it.StoredAt, it.ExpiresAt)
		}
		for _, v := range sh.s.Shares("", 1000) {
			add(v.Filter, v.Partition, v.Queue, v.Assigned, v.Members)
		}
		_, routes := sh.s.Routes()
		for _, r := range routes {
			if r.Durable {
				add("route", r.Filter)
			}
			for _, n := range r.Nodes {
				add("route", r.Filter, n.Node, n.Incarnation)
			}
			for _, g := range r.Groups {
				add("route", r.Filter, g)
			}
		}
		usage.Add(sh.s.Usage(""))
		sleeping += sh.s.Sleeping()
		expired, ended = expired+sh.s.Stats().Dropped.RetainedExpired, ended+sh.s.Stats().SessionsExpired
	}
	add(usage.Connections, usage.Sessions, usage.Subscriptions, usage.Shares, usage.Retained, expired, ended, sleeping)
	slices.Sort(lines)
	return slices.CompactFunc(lines, func(a, b string) bool { return a == b && strings.HasPrefix(a, "route") })
}

// claimAll lets every connection claim its shared QoS 2 messages. Which entries would wait after an unclaimed one
// depends on the order in which the shards have routed.
func (w *splitWorld) claimAll() {
	for i := range splitClients {
		client := fmt.Sprintf("c%d", i)
		if in, _ := w.owner(client).s.Session(key(client)); in.Connected {
			all := command.Ack{Ref: command.SessionRef{SessionKey: in.Key, Epoch: in.Epoch}, ClaimTo: 1 << 62}
			w.keyed(client, nil, func(uint64) []byte { return command.AppendAck(nil, &all) })
		}
	}
}
