package event

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// logTap reads along in the log of this node. A line with the name of an event
// becomes an event, unless the control group tells of it.
type logTap struct {
	ev     *Log
	fields []zapcore.Field // of With
}

var _ zapcore.Core = (*logTap)(nil)

// TapLog returns a logger whose lines the event log sees, too, whatever the level of lg is.
func (ev *Log) TapLog(lg *zap.Logger) *zap.Logger {
	return lg.WithOptions(zap.WrapCore(func(c zapcore.Core) zapcore.Core { return zapcore.NewTee(c, &logTap{ev: ev}) }))
}

// Enabled implements zapcore.Core. Lines below info never become events. If
// they were enabled here, each of them would be encoded for nobody.
func (t *logTap) Enabled(l zapcore.Level) bool { return l >= zapcore.InfoLevel }

// With implements zapcore.Core.
func (t *logTap) With(fields []zapcore.Field) zapcore.Core {
	return &logTap{ev: t.ev, fields: append(slices.Clone(t.fields), fields...)}
}

// Check implements zapcore.Core.
func (t *logTap) Check(e zapcore.Entry, ce *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if t.Enabled(e.Level) {
		return ce.AddCore(e, t)
	}
	return ce
}

// Sync implements zapcore.Core.
func (t *logTap) Sync() error { return nil }

// Write implements zapcore.Core.
func (t *logTap) Write(e zapcore.Entry, fields []zapcore.Field) error {
	name := ""
	for i := range fields {
		if fields[i].Key == "event" {
			name = fields[i].String
		}
	}
	if !tapped(name) {
		return nil
	}
	out := entry{Event: view.Event{Type: name, At: e.Time, Message: e.Message}}
	out.take(t.fields, true)
	out.take(fields, true)
	t.ev.keep(&out)
	return nil
}

// tapped reports whether a line of the log with this name becomes an event. Two kinds do not.
// Events of clients and sessions come from the session server (SessionEvent), before the log
// limits its rate. Events of the control group come from its state, once on every node.
func tapped(name string) bool {
	switch kind, _, _ := strings.Cut(name, "."); kind {
	case "lease", "alarm", "guard", "listener", "server", "storage", "tls", "config", "backup":
	case "user", "acl", "ban", "tenant", "quota", "topic", "queue":
	case "client":
		return name == "client.flapping"
	case "raft":
		if name == "raft.replica_added" {
			return false
		}
	case "node":
		return name == "node.joined" || name == "node.unfit" || name == "node.fit"
	default:
		return false
	}
	_, known := Types()[name]
	return known
}

// SessionEvent notes an event of a client or its session. It allocates nothing.
func (ev *Log) SessionEvent(name string, fields []zap.Field) {
	switch name {
	case "client.connected", "client.disconnected", "client.rejected", "client.takeover", "client.kicked",
		"client.subscribed", "client.unsubscribed", "client.denied", "client.throttled", "session.created", "session.resumed":
	default:
		return
	}
	e := entry{Event: view.Event{Type: name}}
	e.take(fields, false)
	if name == "client.connected" {
		ev.reportLostOf(e.Tenant, e.Client)
	}
	ev.keep(&e)
}

// take fills an event from the fields of a line of the log. With all it also
// keeps the fields that have no place of their own.
func (e *entry) take(fields []zap.Field, all bool) {
	for i := range fields {
		f := &fields[i]
		switch f.Key {
		case "event", "node", "data_dir":
		case "client":
			e.Client = f.String
		case "tenant":
			e.Tenant = f.String
		case "filter":
			e.Filter = shortName(f.String)
		case "user":
			e.User = shortName(f.String)
		case "listener":
			e.Listener = f.String
		case "reason":
			e.Reason = f.String
		case "err":
			if all {
				e.put(f)
			} else {
				e.Message = shorten(f.String, maxCauseBytes)
			}
		case "op":
			if all {
				e.Operation = f.String
			} else {
				e.Reason = f.String // where a takeover came from
			}
		case "epoch", "incarnation":
			e.takeOrder(f, all)
		case "term":
			e.Term = uint64(f.Integer)
		case "group":
			group := uint32(f.Integer)
			if all {
				e.Group = &group
			}
		case "peer":
			if s, ok := f.Interface.(fmt.Stringer); ok {
				e.peer = s
			} else {
				e.Peer = f.String
			}
		default:
			if all {
				e.put(f)
			}
		}
	}
}

// takeOrder takes a field that orders the events of clients. Other events have it in their data.
func (e *entry) takeOrder(f *zap.Field, all bool) {
	switch {
	case all:
		e.put(f)
	case f.Key == "epoch":
		e.Epoch = uint64(f.Integer)
	default:
		e.Incarnation = uint64(f.Integer)
	}
}

// maxNameBytes bounds a user name in an event. Where anybody may connect, a client
// may give itself a name of 64 KiB. A ring of such events would hold hundreds of
// megabytes, and a page of them would not fit into a frame between nodes.
const maxNameBytes = 256

// maxCauseBytes limits the sentence that gives the cause of a client event. It may quote the client's input.
const maxCauseBytes = 512

// shortName shortens a user name or a filter to maxNameBytes.
func shortName(name string) string { return shorten(name, maxNameBytes) }

// shorten shortens a text to limit bytes, without cutting a character.
func shorten(name string, limit int) string {
	if len(name) <= limit {
		return name
	}
	n := limit - len("…")
	for n > 0 && !utf8.RuneStart(name[n]) {
		n--
	}
	return name[:n] + "…"
}

func (e *entry) put(f *zap.Field) {
	enc := zapcore.NewMapObjectEncoder()
	f.AddTo(enc)
	for k, v := range enc.Fields {
		if e.Data == nil {
			e.Data = map[string]any{}
		}
		if k == "error" {
			k = "err"
		}
		e.Data[k] = v
	}
}
