package sys

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// valueList gathers values.
type valueList struct {
	messages []command.Message
	now      int64
}

func (l *valueList) text(topic, value string) {
	l.messages = append(l.messages, command.Message{
		Topic: []byte(root + "/" + topic), Payload: []byte(value), Retain: true, PublishedAt: l.now,
	})
}

func number[T int | int64 | uint64](l *valueList, topic string, v T) {
	l.text(topic, strconv.FormatInt(int64(v), 10))
}

func (l *valueList) json(topic string, v any) {
	b, err := json.Marshal(v)
	if err == nil { // values of this file can all be encoded
		l.text(topic, string(b))
	}
}

// values returns a message for each topic, in the order of topics.
func (s *Topics) values(v *state.ControlView, st *view.Status) []command.Message {
	l := &valueList{now: s.Now()}
	t := s.sums.totals()
	l.text("broker/version", "flotilla version "+s.Cfg.Version)
	l.text("broker/uptime", strconv.FormatInt(int64(time.Since(s.Began)/time.Second), 10)+" seconds")
	s.counts(l, &t)
	s.loads(l)
	s.members(l, v, st)
	slices.SortFunc(l.messages, func(a, b command.Message) int { return strings.Compare(string(a.Topic), string(b.Topic)) })
	return l.messages
}

// counts adds the sums over the cluster, under the names that Mosquitto gave them.
func (s *Topics) counts(l *valueList, t *totals) {
	number(l, "broker/clients/connected", t.Connected)
	number(l, "broker/clients/active", t.Connected)
	number(l, "broker/clients/disconnected", t.Disconnected)
	number(l, "broker/clients/inactive", t.Disconnected)
	number(l, "broker/clients/total", t.Connected+t.Disconnected)
	number(l, "broker/clients/maximum", t.Maximum)
	number(l, "broker/clients/expired", t.Expired)
	number(l, "broker/messages/received", t.Counters.PacketsIn)
	number(l, "broker/messages/sent", t.Counters.PacketsOut)
	number(l, "broker/messages/inflight", t.Inflight)
	number(l, "broker/messages/stored", t.StoredMessages)
	number(l, "broker/publish/messages/received", t.Counters.PublishIn)
	number(l, "broker/publish/messages/sent", t.Counters.PublishOut)
	number(l, "broker/publish/messages/dropped", t.Counters.Dropped)
	number(l, "broker/bytes/received", t.Counters.BytesIn)
	number(l, "broker/bytes/sent", t.Counters.BytesOut)
	number(l, "broker/subscriptions/count", t.Subscriptions)
	number(l, "broker/shared_subscriptions/count", t.Shares)
	number(l, "broker/retained messages/count", t.Retained)
	number(l, "broker/store/messages/count", t.StoredMessages)
	number(l, "broker/store/messages/bytes", t.StoredBytes)
	if own := s.sums.nodes[s.NodeID]; own != nil {
		number(l, "broker/heap/current", own.last.HeapBytes)
	}
}

func (s *Topics) loads(l *valueList) {
	for i, span := range loadSpans() {
		a := &s.sums.loads[i]
		for _, x := range []struct {
			name string
			v    float64
		}{
			{"connections", a.Connections}, {"sockets", a.Sockets},
			{"messages/received", a.PacketsIn}, {"messages/sent", a.PacketsOut},
			{"publish/received", a.PublishIn}, {"publish/sent", a.PublishOut}, {"publish/dropped", a.Dropped},
			{"bytes/received", a.BytesIn}, {"bytes/sent", a.BytesOut},
		} {
			l.text("broker/load/"+x.name+"/"+span.name, strconv.FormatFloat(x.v, 'f', 2, 64))
		}
	}
}

// health is the value of $SYS/cluster/health.
type health struct {
	Healthy bool     `json:"healthy"`
	Reasons []string `json:"reasons"`
}

// members returns the ids of the cluster's nodes. It skips removed nodes, which the view keeps so that their
// ids are not used again.
func members(v *state.ControlView) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.Nodes)), func(id string) bool { return v.Nodes[id].State == command.NodeRemoved })
}

// members adds the JSON topics of the nodes and the cluster.
func (s *Topics) members(l *valueList, v *state.ControlView, st *view.Status) {
	ids := members(v)
	l.json("brokers", ids)
	for _, id := range ids {
		if strings.ContainsAny(id, "+#/") {
			continue // not a topic level
		}
		rec := v.Nodes[id]
		l.json("brokers/"+id+"/version", rec.Version)
		l.json("brokers/"+id+"/state", rec.Status())
		if n := s.sums.nodes[id]; n != nil && n.up {
			l.json("brokers/"+id+"/uptime", n.last.UptimeS)
		}
	}
	l.json("cluster/members", ids)
	var leader *string
	if id := s.groups.LeaderOf(0); id != "" {
		leader = &id
	}
	l.json("cluster/leader", leader)
	if g := s.groups.Group(0); g != nil {
		l.json("cluster/term", g.Status().Term)
	}
	if st.Reasons != nil {
		l.json("cluster/health", health{st.Healthy, st.Reasons})
	}
}
