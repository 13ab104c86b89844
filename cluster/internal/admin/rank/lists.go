package rank

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// Clients describes the list of connected clients. It has every field of view.ClientInfo.
func Clients() *List[view.ClientInfo] {
	type c = view.ClientInfo
	return &List[c]{
		name: "clients", order: "node", search: []string{"client_id", "username", "peer"},
		identify: func(x *c) (string, string) { return x.ClientID, x.Node }, // a takeover can leave two for a moment
		fields: map[string]field[c]{
			"client_id":         text(func(x *c) string { return x.ClientID }),
			"node":              text(func(x *c) string { return x.Node }),
			"username":          text(func(x *c) string { return x.Username }),
			"peer":              text(func(x *c) string { return x.Peer }),
			"transport":         text(func(x *c) string { return x.Transport }),
			"listener":          text(func(x *c) string { return x.Listener }),
			"mqtt_version":      text(func(x *c) string { return x.MQTTVersion }),
			"clean_start":       boolean(func(x *c) bool { return x.CleanStart }),
			"keepalive_s":       number(func(x *c) int { return x.KeepaliveS }),
			"connected_at":      date(func(x *c) time.Time { return x.ConnectedAt }),
			"state":             text(func(x *c) string { return x.State }),
			"messages_in":       number(func(x *c) uint64 { return x.MessagesIn }),
			"messages_out":      number(func(x *c) uint64 { return x.MessagesOut }),
			"bytes_in":          number(func(x *c) uint64 { return x.BytesIn }),
			"bytes_out":         number(func(x *c) uint64 { return x.BytesOut }),
			"messages_in_rate":  number(func(x *c) float64 { return x.MessagesInRate }),
			"messages_out_rate": number(func(x *c) float64 { return x.MessagesOutRate }),
			"bytes_in_rate":     number(func(x *c) float64 { return x.BytesInRate }),
			"bytes_out_rate":    number(func(x *c) float64 { return x.BytesOutRate }),
			"dropped":           number(func(x *c) uint64 { return x.Dropped }),
			"denied":            number(func(x *c) uint64 { return x.Denied }),
			"inflight":          number(func(x *c) int { return x.Inflight }),
			"oldest_unacked_s":  number(func(x *c) int64 { return x.OldestUnackedS }),
		},
	}
}

// Sessions describes the list of sessions. It has the fields that a shard stores. It lacks those that only the
// connection knows, and expires_at, which is converted from the shard's clock and so differs between two pages.
func Sessions() *List[view.Session] {
	type s = view.Session
	return &List[s]{
		name: "sessions", order: "shard", search: []string{"client_id"},
		identify: func(x *s) (string, string) { return x.ClientID, "" },
		fields: map[string]field[s]{
			"client_id":     text(func(x *s) string { return x.ClientID }),
			"username":      text(func(x *s) string { return x.Username }),
			"durable":       boolean(func(x *s) bool { return x.Durable }),
			"connected":     boolean(func(x *s) bool { return x.Connected }),
			"epoch":         number(func(x *s) uint64 { return x.Epoch }),
			"shard":         number(func(x *s) uint32 { return x.Shard }),
			"expiry_s":      number(func(x *s) uint32 { return x.ExpiryS }),
			"subscriptions": number(func(x *s) int { return x.Subscriptions }),
			"inbox_depth":   number(func(x *s) uint64 { return x.InboxDepth }),
			"inbox_bytes":   number(func(x *s) int64 { return x.InboxBytes }),
			"inbox_dropped": number(func(x *s) uint64 { return x.InboxDropped }),
			"owner": text(func(x *s) string {
				if x.Owner == nil {
					return "null" // as in its JSON
				}
				return *x.Owner
			}),
		},
	}
}
