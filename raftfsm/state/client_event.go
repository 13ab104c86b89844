package state

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// With ShardSettings.ClientEvents a shard originates a message for the beginning and the end of each
// connection. The digest covers these messages, so a change to any of their bytes needs a feature level. For
// the same reason the JSON is written here: the escapes of encoding/json differ between releases of Go.

// clientEventPrefix starts the topic of a client event. No client may publish below $SYS.
const clientEventPrefix = "$SYS/clients/"

const (
	// maxEventLevel is the longest escaped client id in a topic, in bytes. A longer one is hashed.
	maxEventLevel = 256
	// maxEventUser is how many bytes of a user name an event has. With it, an event always fits a log entry.
	maxEventUser = 4096
	// maxEventBacklog bounds the memory of originated messages that wait for their targets, in bytes. Beyond
	// it, the shard drops and counts new client events. It drops those of connects from half of it on, so
	// that a connect storm leaves room for the ends.
	maxEventBacklog = 256 << 20
)

// The reasons that a shard gives by itself. All others come with a Disconnect.
const (
	reasonTakeover = "takeover"
	reasonAdmin    = "admin"
	reasonNodeLost = "node_lost"
	reasonOverflow = "inbox_full"
	reasonNetwork  = "network"
)

// announceConnect originates the event for the connection that a session has just got.
func (s *Shard) announceConnect(ss *session) {
	s.announce(ss, "client.connected", "", ss.connectedAt, maxEventBacklog/2)
}

// announceEnd originates the event for the end of a session's connection, if it has one. at is the proposer's
// time in unix ms, or 0. The group's clock is the second choice, because it stands still in each outage.
func (s *Shard) announceEnd(ss *session, reason string, at int64) {
	s.announce(ss, "client.disconnected", cmp.Or(reason, reasonNetwork), at, maxEventBacklog)
}

func (s *Shard) announce(ss *session, kind, reason string, at int64, backlog int64) {
	if !s.settings.ClientEvents || ss.owner == nil || ss.sleeping() { // a wake has no events
		return
	}
	if s.hidesKafkaGroups() && router.IsKafkaGroup(ss.key.ClientID) {
		return
	}
	if at = max(cmp.Or(at, s.clock), ss.connectedAt); s.admitsEvent(backlog) {
		s.originateEvent(ss.key, eventTopic(clientEventPrefix, ss.key.ClientID), eventPayload(ss, kind, reason, at), at)
	}
}

// admitsEvent reports whether the originated messages leave space for an event, and otherwise counts its drop.
func (s *Shard) admitsEvent(backlog int64) bool {
	if s.origins.bytes >= backlog {
		s.ledger.entered++
		s.dropped.InboxFull++
	}
	return s.origins.bytes < backlog
}

func (s *Shard) originateEvent(client command.SessionKey, topic, payload []byte, at int64) {
	m := command.Message{Topic: topic, Payload: payload, QoS: 1, PublishedAt: at}
	s.lastOrigin++
	m.ID = m.DeriveID(at, uint64(s.actingID()), s.lastOrigin)
	msg := s.msgs.create(m.Append(make([]byte, 0, m.Size())), 0, nil)
	s.addOrigin(&originated{seq: s.lastOrigin, key: client, msg: msg, flags: command.ToInboxes})
}

// eventTopic makes one topic level of any client id. Different ids get different levels.
func eventTopic(prefix, client string) []byte {
	topic := []byte(prefix)
	for rest := client; rest != ""; {
		r, size := utf8.DecodeRuneInString(rest)
		for _, c := range []byte(rest[:size]) {
			if escapedInTopic(r) {
				topic = fmt.Appendf(topic, "%%%02X", c)
			} else {
				topic = append(topic, c)
			}
		}
		rest = rest[size:]
		if len(topic) > len(prefix)+maxEventLevel {
			return fmt.Appendf([]byte(prefix), "%%%%%x", sha256.Sum256([]byte(client)))
		}
	}
	return topic
}

// escapedInTopic includes control characters and non-characters, because a subscriber may reject a packet that
// has them (MQTT 5, 1.5.4). The ranges are spelled out: the tables of package unicode change with Go.
func escapedInTopic(r rune) bool {
	return r == '/' || r == '+' || r == '#' || r == '%' || r < ' ' || r >= 0x7F && r <= 0x9F ||
		r >= 0xFDD0 && r <= 0xFDEF || r&0xFFFE == 0xFFFE
}

// eventPayload uses the field names of the event stream and of webhooks.
func eventPayload(ss *session, kind, reason string, at int64) []byte {
	b := appendJSONString([]byte(`{"type":`), kind)
	b = appendJSONTime(append(b, `,"at":`...), at)
	b = appendJSONString(append(b, `,"node":`...), ss.owner.key.node)
	b = appendJSONString(append(b, `,"client":`...), ss.key.ClientID)
	b = strconv.AppendUint(append(b, `,"epoch":`...), ss.epoch, 10)
	b = strconv.AppendUint(append(b, `,"incarnation":`...), ss.owner.key.incarnation, 10)
	if ss.username != "" {
		b = appendJSONString(append(b, `,"user":`...), ss.username[:min(len(ss.username), maxEventUser)])
	}
	if reason != "" {
		b = appendJSONString(append(b, `,"reason":`...), reason)
	}
	return append(b, '}')
}

func appendJSONTime(dst []byte, ms int64) []byte {
	return time.UnixMilli(ms).UTC().AppendFormat(dst, `"2006-01-02T15:04:05.000Z"`)
}

// appendJSONString quotes a text. Bytes that are not UTF-8 become U+FFFD.
func appendJSONString(dst []byte, text string) []byte {
	dst = append(slices.Grow(dst, len(text)+2), '"')
	for _, r := range text {
		switch {
		case r == '"' || r == '\\':
			dst = append(dst, '\\', byte(r))
		case r < ' ':
			dst = append(dst, '\\', 'u', '0', '0', '0'+byte(r>>4), "0123456789abcdef"[r&15])
		default:
			dst = utf8.AppendRune(dst, r)
		}
	}
	return append(dst, '"')
}

// shedsEvent reports whether a full queue drops a message because it is a client event or a receipt, and counts it.
// The policy refuse relies on publishers that can be turned away. An event has none, so the queue would grow with
// each connection.
func (s *Shard) shedsEvent(refuses bool, m *command.Message) bool {
	if !refuses || !bytes.HasPrefix(m.Topic, []byte(clientEventPrefix)) && !bytes.HasPrefix(m.Topic, []byte(receiptEventPrefix)) {
		return false
	}
	s.dropped.InboxFull++
	return true
}

// backlogCost is what an originated message adds to originList.bytes. It follows from the logical state.
func (o *originated) backlogCost() int64 {
	if o.cmd != nil {
		return 0
	}
	return int64(len(o.msg.body)) + entryCost
}
