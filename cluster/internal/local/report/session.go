package report

import (
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Session is a session as operators see it. Its times are those of the group.
func Session(shard uint32, in *state.SessionInfo) view.Session {
	out := view.Session{
		ClientID: in.Key.ClientID, Durable: in.Durable, Connected: in.Connected, Epoch: in.Epoch, Shard: shard,
		ExpiryS: in.ExpiryS, ExpiresAt: Time(in.ExpiresAt), Subscriptions: in.Subscriptions,
		InboxDepth: in.InboxMessages, InboxBytes: int64(in.InboxBytes), Inflight: int(in.InboxReceived),
		Username: in.Username, SN: snSession(in), OfflineSince: Time(in.OfflineSince()),
		InboxDropped: in.InboxDropped(),
	}
	if in.Key.Tenant != "" {
		out.Tenant = command.TenantName(in.Key.Tenant)
	}
	if name, ok := strings.CutPrefix(in.Key.ClientID, router.KafkaGroupPrefix); ok {
		out.KafkaGroup = name
	}
	if in.Connected {
		out.Owner = new(in.Owner.Node) // a copy, so that the result does not keep the caller's slice alive
	}
	return out
}

// Will describes a will, nil if there is none.
func Will(w *command.Will) *view.Will {
	if w == nil {
		return nil
	}
	m, err := command.DecodeMessage(w.Message)
	if err != nil {
		return nil // bytes that cannot be decoded never become a message
	}
	return &view.Will{Topic: string(m.Topic), QoS: m.QoS, Retain: m.Retain, PayloadBytes: len(m.Payload), DelayS: w.DelayS}
}

// Subscriptions lists the subscriptions of a session of the shard.
func Subscriptions(m *state.Shard, tenant, clientID string) []view.Subscription {
	subs, _ := m.Subscriptions(command.SessionKey{Tenant: tenant, ClientID: clientID})
	out := make([]view.Subscription, 0, len(subs))
	for _, s := range subs {
		st := view.Subscription{ClientID: clientID, Filter: s.Filter, QoS: s.QoS, Options: subscriptionOptions(s), SuspendedAt: Time(s.SuspendedAt)}
		if name, _, shared, err := router.SplitShare(s.Filter); err == nil && shared {
			st.Share = name
		}
		out = append(out, st)
	}
	return out
}

// subscriptionOptions names the options that are not the default.
func subscriptionOptions(s command.Subscription) string {
	var out []string
	if s.NoLocal {
		out = append(out, "nl")
	}
	if s.RetainAsPublished {
		out = append(out, "rap")
	}
	if s.RetainHandling != 0 {
		out = append(out, "rh="+strconv.Itoa(int(s.RetainHandling)))
	}
	if s.ID != 0 {
		out = append(out, "id="+strconv.FormatUint(uint64(s.ID), 10))
	}
	return strings.Join(out, ",")
}

// Time turns milliseconds since 1970 into a time, 0 into nil.
func Time(ms int64) *time.Time {
	if ms == 0 {
		return nil
	}
	t := time.UnixMilli(ms).UTC()
	return &t
}
