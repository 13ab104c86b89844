package state_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// recordLoad stores the i-th item of a kind, and so writes the named types of record.
type recordLoad struct {
	name    string
	records []string
	prepare func(r *rig)
	store   func(r *rig, id string, i int)
}

// boundedRecords are the types of record whose memory does not grow with what is stored, and the reasons.
var boundedRecords = map[string]string{
	"meta":                       "one in a shard",
	"split":                      "one in a shard",
	"restore":                    "one in a shard",
	"lane":                       "one for each node",
	"ancestor":                   "one for each shard",
	"origin keys":                "one for each shard",
	"recent connection":          "a ring of maxOpened",
	"replaced connection":        "ends with its connection",
	"originated message":         "ends when it is routed; see maxOriginBacklog",
	"swept inbox":                "ends within a few write-backs",
	"fragment of a large record": "never loaded",
	"waiting retry":              "never loaded",
}

var longText = strings.Repeat("x", 1000)

// subscribeToAll leaves four sessions offline. They share a broadcast log if they reach the threshold.
func subscribeToAll(threshold uint32) func(*rig) {
	return func(r *rig) {
		r.one(command.OK, configureCmd(command.ShardSettings{BroadcastThreshold: threshold}))
		for i := range 4 {
			ref := r.connect(fmt.Sprint("reader", i))
			r.do(sub(ref, filters(1, "all")...), disc(ref, command.DisconnectNormal, 0))
		}
	}
}

func sessionLoads() []recordLoad {
	return []recordLoad{
		{name: "sessions", records: []string{"session", "subscription"}, store: func(r *rig, id string, _ int) {
			r.one(command.OK, sub(r.connect(id), filters(1, "apps/"+id+"/+")...))
		}},
		{name: "wills", store: func(r *rig, id string, _ int) {
			r.connect(id, func(c *command.Connect) {
				c.HasWill, c.Will = true, command.Will{Message: msg(id, longText, 1), DelayS: 60}
			})
		}},
		{name: "topic IDs", records: []string{"topic IDs"}, store: func(r *rig, id string, _ int) {
			r.one(command.OK, register(r.connect(id, viaSN), longText, false))
		}},
		{name: "cursors", store: func(r *rig, id string, _ int) {
			r.one(command.OK, sub(r.connect(id), command.Subscription{Filter: "$stream/s/#", QoS: 1, Cursor: longText}))
		}},
		{name: "inbound QoS 2", records: []string{"inbound message"}, store: func(r *rig, id string, _ int) {
			ref := r.connect(id)
			for pid := range uint16(16) {
				r.receiveQoS2(command.OK, ref, pid+1, "x")
			}
			r.routeToSelf()
		}},
		{name: "queued messages", records: []string{"queue entry", "expiry index", "message", "reference count"},
			prepare: subscribeToAll(0), store: func(r *rig, id string, _ int) { r.do(pub("all", id+longText, 1, expiry(3600))) }},
		{name: "broadcasts", records: []string{"broadcast log", "broadcast log segment"},
			prepare: subscribeToAll(2), store: func(r *rig, id string, _ int) { r.do(pub("all", id, 1)) }},
		{name: "retained topics", records: []string{"retained message", "author"}, store: func(r *rig, id string, _ int) {
			m := msg("fleet/"+id, "x", 1, retain, func(m *command.Message) { m.Publisher = id })
			r.one(command.OK, command.AppendPublish(nil, &command.Publish{Message: m, Flags: command.ToRetained, Epoch: 1}))
		}},
		{name: "payloads", records: []string{"payload", "payload part"}, store: func(r *rig, _ string, i int) {
			part := command.AppendPart(nil, &command.Part{Upload: uint64(i + 1), Data: []byte(longText)})
			r.entry(command.AppendBatch(nil, &command.BatchHeader{Node: "n1", Incarnation: 1, Seq: uint64(i + 1), AckedSeq: uint64(i)}, part))
		}},
		{name: "final receipts", records: []string{"receipt"}, store: func(r *rig, id string, _ int) {
			r.one(command.OK, commandTo(id, "x"))
			r.routeToSelf()
		}},
		{name: "pending commands", store: func(r *rig, id string, _ int) {
			r.do(disc(r.connect(id), command.DisconnectNormal, 0), commandTo(id, "x"))
		}},
		{name: "idempotency keys", records: []string{"idempotency key"}, store: func(r *rig, _ string, i int) {
			k := &command.PublishKey{Hash: [16]byte{byte(i), byte(i >> 8)}}
			r.one(command.OK, command.AppendPublish(nil, &command.Publish{Message: msg("t", "x", 1), Flags: command.Relay, Key: k}))
			r.routeToSelf()
		}},
		{name: "imports", records: []string{"import receipts"}, store: func(r *rig, _ string, i int) {
			c := command.Import{Key: key("same"), Source: 1, Entry: uint32(64 * i), Mode: command.ImportStore, ExpiryS: 3600}
			r.do(command.AppendImport(nil, &c))
		}},
	}
}

func partitionLoads() []recordLoad {
	withWindow := func(r *rig) { r.createStream("s", command.StreamConfig{Filter: "#", DedupS: 3600}) }
	withID := func(r *rig, id string, _ int) { r.one(command.OK, toStreams("a", "x", withPublisherID(id))) }
	return []recordLoad{
		{name: "shared subscriptions", records: []string{"share"}, store: func(r *rig, id string, _ int) {
			r.one(command.OK, sub(r.connect(id), filters(1, "$share/g/"+id)...))
			r.routeToSelf()
		}},
		{name: "queues", records: []string{"dead letters"}, store: func(r *rig, id string, _ int) {
			r.one(command.OK, command.AppendQueue(nil, &command.Queue{Op: command.QueueDeclare, Key: router.JoinShare("g", id)}))
		}},
		{name: "jobs of one key", records: []string{"link of a job"},
			prepare: func(r *rig) { r.withQueue(command.QueueOptions{ExplicitAck: true, OrderKey: "2"}, nil).worker("w") },
			store:   func(r *rig, id string, _ int) { r.do(toStreams("job/a", id)) }},
		{name: "streams", records: []string{"stream"}, store: func(r *rig, id string, _ int) {
			r.createStream(id, command.StreamConfig{Filter: id + "/#"})
		}},
		{name: "message IDs", records: []string{"message ID"}, prepare: withWindow, store: withID},
		{name: "delayed messages", prepare: func(r *rig) { r.createDelayed() }, store: func(r *rig, id string, _ int) {
			r.one(command.OK, toStreams("$delayed/3600/"+id, "x"))
		}},
	}
}

// measure returns the heap of a restarted shard, whose caches are empty, and what the shard counts of it.
func (r *rig) measure() (heap, counted int64) {
	r.writeBack()
	r.restart()
	counted = r.s.Footprint() + r.s.OtherFootprint()
	heap = int64(heapFreedBy(func() { r.s = nil }))
	r.restart()
	return heap, counted
}

// TestEveryRecordIsCounted stores N and 10 N items of each kind, and compares the growth of the heap with the counted one.
func TestEveryRecordIsCounted(t *testing.T) {
	const n = 200
	const noise = 16 // bytes for each item
	types, covered := state.RecordTypes(), map[string]bool{}
	for _, load := range append(sessionLoads(), partitionLoads()...) {
		r := newRig(t, optionsAt(0))
		if load.prepare != nil {
			load.prepare(r)
		}
		var heap, counted int64
		for i := range 10 * n {
			if i == n {
				heap, counted = r.measure()
			}
			load.store(r, fmt.Sprint("dev", i), i)
		}
		heapAfter, countedAfter := r.measure()
		heap, counted = (heapAfter-heap)/(9*n), (countedAfter-counted)/(9*n)
		t.Logf("%s: each takes %d bytes, and counts as %d", load.name, heap, counted)
		if counted < heap*7/10-noise || counted > heap*13/10+noise {
			t.Errorf("%s: each takes %d bytes, but counts as %d", load.name, heap, counted)
		}
		for _, name := range load.records {
			if covered[name] = true; r.st.Count(types[name]) == 0 || types[name] == "" {
				t.Errorf("%s: no record of the type %q is stored", load.name, name)
			}
		}
	}
	for name := range types {
		if !covered[name] && boundedRecords[name] == "" {
			t.Errorf("no load stores a record of the type %q: add one, and count its memory in OtherFootprint", name)
		}
	}
}

func TestOtherFootprintFollowsTheState(t *testing.T) {
	r := newStreamRig(t)
	r.connect("c", func(c *command.Connect) { c.HasWill, c.Will = true, command.Will{Message: msg("w", longText, 1)} })
	r.writeBack()
	if got := r.s.OtherFootprint(); got < int64(len(longText)) {
		t.Errorf("a will of %d bytes counts as %d", len(longText), got)
	}
	r.do(command.AppendEndSession(nil, &command.EndSession{Key: key("c")}))
	if got := r.s.OtherFootprint(); got != 0 {
		t.Errorf("%d bytes are left after the session has ended", got)
	}
}
