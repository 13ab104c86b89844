package gateway

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
)

// pathSource is a way in which a message enters the gateway.
type pathSource struct {
	name  string
	qos   string
	flags command.PublishFlags // of an originated message
}

func pathSources() []pathSource {
	const relayed = command.Relay
	return []pathSource{
		{"publish", "012", 0},
		{"publish-via-shard", "0", 0},
		{"publish-expiry", "01", 0},
		{"publish-delayed", "01", 0},
		{"receive", "2", 0},
		{"receive-expiry", "2", 0},
		{"receive-delayed", "2", 0},
		{"origin", "2", 0},
		{"origin-will", "012", 0},
		{"origin-delayed", "2", 0},
		{"origin-due", "012", command.Delayed | command.Streamed},
		{"origin-expired", "02", command.Streamed | command.OnlyStreams},
		{"relayed", "01", relayed},
		{"relayed-queued", "0", relayed | command.ToInboxesQoS0},
		{"relayed-unstreamed", "0", relayed | command.Unstreamed},
		{"relayed-expired", "01", relayed | command.Streamed | command.OnlyStreams},
		{"handover", "2", command.HandOver},
		{"handover-will", "012", command.HandOver},
		{"handover-due", "02", command.HandOver | command.Delayed | command.Streamed},
		{"handover-expired", "02", command.HandOver | command.Streamed | command.OnlyStreams},
	}
}

const (
	pathLimits      = "none disk quota queue Full StaleEpoch BodyGone ResultsGone closed"
	pathSubscribers = "none clean clean-local connected connected@1 offline offline@1 shared shared-local stream stream@1 mixed"
)

// TestPublishPaths compares the commands, forwards, outcome and drops of single messages with
// testdata/publish_paths.txt, whose header explains the cases. FLOTILLA_GOLDEN=write rewrites that file.
func TestPublishPaths(t *testing.T) {
	table := newPathTable(t)
	for limit := range strings.FieldsSeq(pathLimits) {
		synctest.Test(t, func(t *testing.T) { runPaths(t, table, limit) })
	}
	table.compare(t, "testdata/publish_paths.txt")
}

func runPaths(t *testing.T, table *pathTable, limit string) {
	r := newPathRig(t)
	r.subscribe("subscriber", r.topic)
	r.subscribe("member", "$share/n1/"+r.topic)
	r.impose(limit)
	for subs := range strings.FieldsSeq(pathSubscribers) {
		sizes := []string{"small", "large"}
		switch r.setRoutes(subs); {
		case subs == "mixed":
			r.setRoutes("clean-local", "clean", "connected@1", "offline", "stream", "shared")
		case limit == "none" || subs == "none":
			sizes = sizes[:1]
		default:
			continue
		}
		for _, src := range pathSources() {
			for _, c := range pathProduct(strings.Split(src.qos, ""), []string{"no", "yes"}, sizes, []string{"off", "on"}) {
				qos, retain, large, offline := c[0][0]-'0', c[1] == "yes", c[2] == "large", c[3] == "on"
				if offline && qos > 0 {
					continue
				}
				set := command.Setting{Key: setting.KeyInboxQoS0Offline, Value: strconv.FormatBool(offline)}
				grouptest.Apply(t, r.Groups, command.AppendSet(nil, &command.Set{Setting: set}))
				table.add(r.run(src, r.message(qos, retain, large)), src.name, c[0], c[1], c[2], c[3], limit, subs)
			}
		}
	}
}

func pathProduct(lists ...[]string) (all [][]string) {
	if len(lists) == 0 {
		return [][]string{nil}
	}
	for _, rest := range pathProduct(lists[1:]...) {
		for _, first := range lists[0] {
			all = append(all, slices.Concat([]string{first}, rest))
		}
	}
	return all
}

func (r *pathRig) impose(limit string) {
	switch limit {
	case "none":
	case "disk":
		r.setGuard("diskLow", true)
	case "quota":
		put := command.PutTenant{Force: true}
		put.Tenant.Limits[command.QuotaInboxBytes] = 1
		grouptest.Apply(r.tb, r.Groups, command.AppendPutTenant(nil, &put))
		if !r.Limits.Quotas.AtInboxQuota("") {
			r.tb.Error("the tenant is not at its quota")
		}
	case "queue":
		head := []byte{2, 1, 1} // shard, term and version
		_, err := r.Peers.Ask(r.gw.Ctx, "n1", wire.AskFull, wire.Bytes(wire.Bytes(wire.Bytes(head, ""), r.topic), ""))
		r.check(err)
	case "closed":
		for _, l := range r.Groups.Lanes() {
			l.Fail(local.ErrLaneReset)
		}
	default:
		r.mu.Lock()
		defer r.mu.Unlock()
		r.answer = map[string]command.ResultCode{
			"Full": command.Full, "StaleEpoch": command.StaleEpoch, "BodyGone": command.BodyGone, "ResultsGone": command.ResultsGone,
		}[limit]
	}
}

func (r *pathRig) message(qos byte, retain, large bool) *command.Message {
	m := &command.Message{
		Topic: []byte(r.topic), Payload: []byte(pathPayload), QoS: qos, Retain: retain,
		PublishedAt: pathTime, Publisher: r.client, Username: "user", Epoch: 7,
	}
	if large { // Body selects the path, whatever its size
		m.Payload, m.Body.Size, m.Content = nil, uint64(len(pathPayload)), strings.NewReader(pathPayload)
	}
	return m
}

// run sends one message, and returns its record when n2 has answered everything.
func (r *pathRig) run(src pathSource, m *command.Message) map[string]string {
	r.mu.Lock()
	key := command.OriginKey{Shard: 3, Seq: r.origin.Seq + 2, Low: r.origin.Seq + 1} // no earlier message is pending
	if src.flags&command.Relay != 0 {
		key.Shard = 1
	}
	record := map[string]string{}
	r.origin, r.record = key, record
	r.mu.Unlock()

	method, variant, _ := strings.Cut(src.name, "-")
	switch variant {
	case "via-shard":
		m.ViaShard = true
	case "expiry", "expired":
		m.HasExpiry, m.Expiry = true, 60
	case "delayed":
		m.Topic = []byte("$delayed/5/" + r.topic)
	}
	ctx, cancel := context.WithTimeout(r.gw.Ctx, time.Minute)
	defer cancel()
	switch inc := r.gw.OriginLanes(); method {
	case "publish":
		r.gw.Publish(ctx, "", m, r.noteOutcome)
	case "receive":
		m.Follows, m.Fingerprint = 4, 6
		r.gw.Receive(ctx, command.SessionRef{SessionKey: command.SessionKey{ClientID: r.client}, Epoch: m.Epoch}, 5, m, r.noteOutcome)
	case "handover":
		r.gw.HandOver(ctx, r.originated(src, *m, key), key, inc, r.noteOutcome, func() { r.note("handover", "routed") })
	default:
		r.gw.RouteOrigin(ctx, r.originated(src, *m, key), key, inc, r.noteOutcome)
	}
	time.Sleep(5 * time.Millisecond) // longer than a lane delays a batch
	synctest.Wait()
	r.noteDrops()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.record = nil; record["outcome"] == "" || ctx.Err() != nil {
		r.tb.Fatalf("%s has no outcome in time: message %+v, record %q", src.name, m, record)
	}
	return record
}

// originated returns the entry that a shard would have made of a message.
func (r *pathRig) originated(src pathSource, m command.Message, key command.OriginKey) *state.Originated {
	o := &state.Originated{
		Seq: key.Seq, Shard: key.Shard, Key: command.SessionKey{ClientID: r.client}, Username: m.Username,
		Flags: command.ToInboxes | src.flags, Will: strings.HasSuffix(src.name, "-will"),
	}
	if m.Retain && src.flags&command.Relay == 0 {
		o.Flags |= command.ToRetained
	}
	if m.Body.Size != 0 {
		m.Body.ID, m.Content = 1, nil
	}
	if o.Will {
		m.PublishedAt, m.Username = 0, ""
		m.ID = m.DeriveID(pathTime, uint64(key.Shard), key.Seq)
	} else {
		m.Epoch, m.KeepUsername = 0, true
	}
	o.Message, o.Encoded = m, m.Append(nil)
	return o
}

func (r *pathRig) noteOutcome(o session.Outcome) {
	if o.Err != nil {
		r.note("outcome", "error", strconv.Quote(o.Err.Error()), o.Reason)
	} else {
		r.note("outcome", o.Code.String(), o.Reason)
	}
	if o.Routed {
		r.note("outcome targets", fmt.Sprint(o.Targets))
	}
	if o.NoTargets != session.CauseUnknown {
		r.note("outcome cause", map[session.NoTargets]string{
			session.NoSubscription: "NoSubscription", session.SubscribersOffline: "SubscribersOffline", session.OnlyStreams: "OnlyStreams",
		}[o.NoTargets])
	}
}

// BenchmarkDirectPublish counts the allocations of a publish that matches a clean subscriber on another node and a
// persistent session. The publishes do not wait for each other, so the lanes and the link allocate only per batch.
func BenchmarkDirectPublish(b *testing.B) {
	for qos := range byte(2) {
		b.Run(fmt.Sprint("qos", qos), func(b *testing.B) {
			r := newPathRig(b)
			r.setRoutes("clean", "offline")
			m := r.message(qos, false, false)
			var pending sync.WaitGroup
			done := func(o session.Outcome) {
				if o.Err != nil || o.Targets != 1+uint32(qos) {
					b.Errorf("outcome: %+v", o)
				}
				pending.Done()
			}
			b.ReportAllocs()
			b.ResetTimer()
			pending.Add(b.N)
			for range b.N {
				r.gw.Publish(r.gw.Ctx, "", m, done)
			}
			pending.Wait()
		})
	}
}
