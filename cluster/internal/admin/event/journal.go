package event

import (
	"encoding/json"

	"github.com/flotilla-mqtt/flotilla/internal/journal"
)

// StoreIn makes the log write its events to a journal, in which they survive a restart. Call it before the
// first event. A nil journal stores nothing.
func (ev *Log) StoreIn(j *journal.Journal) { ev.journal = j }

// store writes an event to the journal. control is its position in the control group, or 0.
func (ev *Log) store(e *entry, control uint64) {
	if ev.journal == nil || hasOwnRecord(e.Type) {
		return
	}
	rec := journal.Record{
		At: e.At.UnixNano(), Kind: journal.Event, Reason: e.Type, Tenant: e.Tenant, Client: e.Client, ID: control,
	}
	if !ofTenant(e.Type) {
		rec.Flags = journal.NoTenant
	}
	// If the event's data cannot be encoded, the record still has its type, time and client.
	raw, _ := json.Marshal(e.readable())
	rec.Detail = string(raw)
	ev.journal.Append(&rec)
}

// hasOwnRecord reports whether the journal gets events of this type as client records, which are smaller.
func hasOwnRecord(name string) bool {
	switch name {
	case "client.connected", "client.disconnected", "client.rejected", "client.subscribed", "client.unsubscribed",
		"client.denied", "client.throttled":
		return true
	}
	return false
}
