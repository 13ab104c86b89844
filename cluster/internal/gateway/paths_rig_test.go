package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/limit"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/payload"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/retained"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/route"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/lease"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/sessiontest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	pathShards  = 3
	pathPayload = "payload"
	pathTime    = 1001
	pathLease   = 24 * time.Hour
)

// pathRig is the gateway n1 with an in-memory link to n2, a mock that leads every shard and records what it gets.
type pathRig struct {
	Parts
	tb            testing.TB
	gw            *Gateway
	drops         dropCounter
	topic, client string // in shards 1 and 3
	routeIndex    uint64

	mu     sync.Mutex
	answer command.ResultCode // to Publish and Receive
	origin command.OriginKey  // of the current message
	record map[string]string  // by destination; nil records nothing
}

func newPathRig(tb testing.TB) *pathRig {
	const level = local.KnownFeatureLevel
	r := &pathRig{tb: tb, answer: command.OK}
	cfg := local.DefaultConfig()
	cfg.FS, cfg.Limits.DiskFree = vfs.NewMem(), func() (int64, error) { return 1 << 40, nil }
	node := local.New("n1", cfg, zap.NewNop(), r.check)
	r.Peers, r.Lease, r.Routes = &ask.Peers{Node: node}, lease.New(), route.NewTable()
	r.Groups = group.New(node, r.Peers, nil, nil, nil)
	r.check(r.Groups.ControlState.Load(statetest.NewMemStore()))
	nodes := []command.Node{{ID: "n1", FeatureLevel: level}, {ID: "n2", FeatureLevel: level}}
	grouptest.Apply(tb, r.Groups, command.AppendForm(nil, &command.Form{ClusterID: "c", Nodes: nodes, Shards: pathShards, Replicas: 1}))
	for _, n := range nodes {
		grouptest.Apply(tb, r.Groups, command.AppendNodeUp(nil, &command.NodeUp{Node: n}))
	}
	v := r.Groups.View()
	if v.FeatureLevel != level {
		tb.Fatalf("the cluster is at level %d, want %d", v.FeatureLevel, level)
	}
	remote := peer.NewNode("n2", nil, map[peer.Kind]peer.Handler{
		peer.KindLaneBatch: r.onBatch, peer.KindForward: r.onForward, peer.KindQuery: r.onQuery,
	}, nil, peer.Options{})
	r.Peers.Links = peer.NewNode("n1", func(context.Context, string) (net.Conn, error) {
		near, far := sessiontest.Pipe(1 << 16)
		node.Go(func() { _ = remote.Serve(far, "n1") })
		return near, nil
	}, nil, nil, peer.Options{})
	r.Payloads, r.Retained = payload.Open(r.Peers, r.Groups), retained.New(r.Peers, r.Groups)
	r.Limits = limit.New(r.Peers, r.Groups, r.Routes, r.Retained, func(reason string, n int) { r.gw.CountDropped(reason, n) })
	r.Limits.Register(&r.Peers.Questions)
	r.Throttling = func() bool { return false }
	r.gw = New(r.Parts, cfg.Session, &r.drops)
	tb.Cleanup(func() {
		r.check(r.gw.Server().Stop(context.Background()))
		node.End(local.ErrStopped)
		r.check(r.Peers.Links.Close())
		r.check(remote.Close())
		node.Wait()
	})

	node.Incarnation.Store(v.Nodes["n1"].Incarnation)
	r.Groups.OpenLanes(v)
	for _, l := range r.Groups.Lanes() {
		l.Reset(node.Incarnation.Load(), nil)
		grouptest.Apply(tb, r.Groups, command.AppendPlace(nil, &command.Place{Shard: l.Shard, Replicas: []string{"n2"}}))
	}
	r.Groups.RunLanes()
	r.Routes.Whole.Store(true)
	r.Lease.Extend(time.Now(), pathLease)
	r.Lease.ExtendRouting(time.Now(), pathLease)
	r.topic, r.client = r.nameIn(1), r.nameIn(3)
	return r
}

func (r *pathRig) check(err error) {
	if err != nil {
		r.tb.Helper()
		r.tb.Error(err)
	}
}

func (r *pathRig) nameIn(shard uint32) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("x", i); r.gw.ShardOf("", name) == shard {
			return name
		}
	}
}

// setGuard sets a flag of the limits directly, because Guard.Start needs a running Raft group.
func (r *pathRig) setGuard(field string, on bool) {
	(*atomic.Bool)(reflect.ValueOf(r.Limits).Elem().FieldByName(field).Addr().UnsafePointer()).Store(on)
}

// subscribe connects a clean client to n1. It receives messages only while a route leads to it.
func (r *pathRig) subscribe(id, filter string) {
	near, far := sessiontest.Pipe(1 << 16)
	r.gw.Go(func() { r.gw.Server().Serve(far, session.Meta{}) })
	c := sessiontest.NewClient(near, mqtt.V5)
	r.tb.Cleanup(c.Close)
	c.Connect(r.tb, &mqtt.Connect{ClientID: id, CleanStart: true})
	c.MustSend(r.tb, &mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: filter, QoS: 1, RetainHandling: 2}}})
	sessiontest.Expect[*mqtt.Suback](r.tb, c)
	r.gw.Go(func() {
		for p, err := c.RecvWithin(pathLease); err == nil; p, err = c.RecvWithin(pathLease) {
			if m, ok := p.(*mqtt.Publish); ok {
				r.mu.Lock()
				r.noteLocked("n1 "+id, string(m.Payload))
				r.mu.Unlock()
				if m.QoS > 0 {
					r.check(c.SendRaw([]byte{0x40, 2, byte(m.PacketID >> 8), byte(m.PacketID)})) // PUBACK
				}
			}
		}
	})
}

func (r *pathRig) note(where string, words ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.noteLocked(where, words...)
}

func (r *pathRig) noteLocked(where string, words ...string) {
	if r.record != nil {
		r.record[where] += wordIf(r.record[where] != "", ", then ") + strings.Join(strings.Fields(strings.Join(words, " ")), " ")
	}
}

func wordIf(on bool, word string) string {
	if on {
		return word
	}
	return ""
}

func (r *pathRig) onBatch(_ string, frame []byte, reply func([]byte, error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	d := wire.Dec{B: frame}
	where := fmt.Sprint("shard ", uint32(d.Uint()))
	b, err := command.DecodeBatch(d.B)
	r.check(err)
	var results command.ResultWriter
	var c command.Command
	for it := b.Commands(); ; {
		if ok, err := it.Next(&c); !ok {
			r.check(err)
			break
		}
		res := r.applyLocked(where, &c)
		results.Add(&res)
	}
	res := command.BatchResult{Code: command.OK, Results: results.Bytes()}
	if r.answer == command.ResultsGone {
		res = command.BatchResult{Code: r.answer}
	}
	reply(res.Append([]byte{1, 1}), nil) // applied, at index 1
}

func (r *pathRig) applyLocked(where string, c *command.Command) command.Result {
	originates := false
	switch {
	case c.Kind == command.KindConnect:
		return command.Result{Code: command.OK, Epoch: 1}
	case c.Kind == command.KindSubscribe:
		return command.Result{Code: command.OK, Codes: []byte{1}, Existed: []bool{false}}
	case r.record == nil:
	case c.Kind == command.KindPart:
		var p command.Part
		r.check(p.Decode(c.Payload))
		r.noteLocked(where+" upload", string(p.Data), wordIf(p.Drop, "dropped"))
		return command.Result{Code: command.OK}
	case c.Kind == command.KindPublish:
		var p command.Publish
		r.check(p.Decode(c.Payload))
		r.noteLocked(where, "Publish", pathFlags(p.Flags), wordIf(p.Epoch != 0, fmt.Sprint("epoch=", p.Epoch)))
		r.noteMessageLocked(where, p.Message, p.Origin)
		originates = p.Flags&command.Relay != 0
	case c.Kind == command.KindReceive:
		var p command.Receive
		r.check(p.Decode(c.Payload))
		r.noteLocked(where, "Receive", wordIf(p.Streamed, "Streamed"),
			fmt.Sprintf("epoch=%d packet=%d follows=%d fingerprint=%d", p.Ref.Epoch, p.PacketID, p.Follows, p.Fingerprint))
		r.noteMessageLocked(where, p.Message, command.OriginKey{})
		originates = true
	default:
		r.noteLocked(where, c.Kind.String())
	}
	if originates && r.answer == command.OK {
		return command.Result{Code: command.OK, Gate: 1}
	}
	return command.Result{Code: r.answer}
}

func pathFlags(flags command.PublishFlags) (s string) {
	for _, name := range []string{
		"ToInboxes", "ToShares", "ToRetained", "ToInboxesQoS0", "KeepParked", "DropFew", "HandOver", "ToConnected",
		"Unstreamed", "StopAtRefusal", "Relay", "Admitted", "WillFence", "Delayed", "Streamed", "OnlyStreams",
	} {
		s, flags = s+wordIf(flags&1 != 0, " "+name), flags>>1
	}
	return s + wordIf(flags != 0, fmt.Sprintf(" %#x", flags<<16))
}

// noteMessageLocked records each property separately, because they vary independently.
func (r *pathRig) noteMessageLocked(where string, raw []byte, key command.OriginKey) {
	m, err := command.DecodeMessage(raw)
	r.check(err)
	for property, has := range map[string]bool{
		"ID": !m.ID.IsZero(), "user name": m.Username != "", "upload": m.Body.Upload != 0, "RETAIN": m.Retain,
		"new time": m.PublishedAt > pathTime, "origin key": key.Shard != 0, "wrong origin key": key.Shard != 0 && key != r.origin,
		"wrong size": m.PayloadSize() != len(pathPayload),
	} {
		if has {
			r.noteLocked(where+" message has "+property, "yes")
		}
	}
}

func (r *pathRig) onForward(_ string, frame []byte, reply func([]byte, error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	d := wire.Dec{B: frame}
	_, _, _ = d.Uint(), d.Uint(), d.Uint() // the header
	for r.record != nil && len(d.B) > 0 && !d.Bad {
		var f forwarded
		readForwarded(&d, &f)
		r.noteLocked("n2", "forward", wordIf(f.plain, "plain"), wordIf(f.queued, "queued"), strings.Repeat("pick ", len(f.picks)))
		r.noteMessageLocked("n2", f.raw, f.origin)
	}
	reply(nil, nil)
}

func (r *pathRig) onQuery(_ string, frame []byte, reply func([]byte, error)) {
	switch frame[0] {
	case wire.AskPayload:
		reply([]byte(pathPayload), nil)
	case wire.AskUsage:
		reply(json.Marshal(state.Usage{InboxBytes: 1 << 30}))
	case wire.AskRouted:
		r.note(fmt.Sprint("shard ", frame[1], " wait"), "until routed")
		reply(wire.Bool(wire.Bool(nil, false), true), nil)
	case wire.AskPart:
		r.note("n2 upload", pathPayload)
		reply(nil, nil)
	default:
		reply(nil, nil)
	}
}

// dropCounter is a Registerer that keeps only the counter of dropped messages.
type dropCounter struct {
	prometheus.Registerer
	vec *prometheus.CounterVec
}

func (d *dropCounter) Register(c prometheus.Collector) error {
	d.MustRegister(c)
	return nil
}

func (d *dropCounter) MustRegister(all ...prometheus.Collector) {
	for _, c := range all {
		if vec, ok := c.(*prometheus.CounterVec); ok {
			desc := make(chan *prometheus.Desc, 1)
			if vec.Describe(desc); strings.Contains((<-desc).String(), `"flotilla_messages_dropped_total"`) {
				d.vec = vec
			}
		}
	}
}

// noteDrops records and clears the gateway's counts of dropped messages.
func (r *pathRig) noteDrops() {
	series := make(chan prometheus.Metric, 64)
	r.drops.vec.Collect(series)
	r.drops.vec.Reset()
	close(series)
	for s := range series {
		var m dto.Metric
		if r.check(s.Write(&m)); m.GetCounter().GetValue() > 0 {
			r.note("dropped "+m.GetLabel()[0].GetValue(), fmt.Sprint(m.GetCounter().GetValue()))
		}
	}
}

// setRoutes replaces the routes with those of the given kinds of subscriber.
func (r *pathRig) setRoutes(kinds ...string) {
	v := r.Groups.View()
	var routes [pathShards + 1]router.RouteChange
	var delayed []router.ShareGroup
	for _, kind := range kinds {
		c := &routes[2]
		kind, home := strings.CutSuffix(kind, "@1")
		if home {
			c = &routes[1]
		}
		node := "n2"
		if strings.HasSuffix(kind, "-local") {
			node = "n1"
		}
		inc := v.Nodes[node].Incarnation
		switch strings.TrimSuffix(kind, "-local") {
		case "clean":
			c.Nodes = append(c.Nodes, router.NodeRoute{Node: node, Incarnation: inc, Any: true, Transient: true})
		case "connected":
			c.Durable, c.Nodes = true, append(c.Nodes, router.NodeRoute{Node: node, Incarnation: inc, Any: true})
		case "offline":
			c.Durable = true
		case "shared":
			c.Groups = append(c.Groups, router.ShareGroup{Name: node, Nodes: []router.ShareNode{{Node: node, Incarnation: inc, Members: 1}}})
		case "stream":
			c.Groups = append(c.Groups, router.ShareGroup{Name: router.StreamKey("s")})
			delayed = []router.ShareGroup{{Name: router.StreamKey(router.DelayedStream)}}
		}
	}
	routes[1].Filter, routes[2].Filter = r.topic, r.topic
	routes[3] = router.RouteChange{Filter: router.DelayedFilter, Groups: delayed}
	r.routeIndex++
	for shard := uint32(1); shard <= pathShards; shard++ {
		r.Routes.Table.Apply(shard, r.routeIndex, routes[shard:shard+1])
	}
}
