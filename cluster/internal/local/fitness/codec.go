package fitness

import (
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

// Append appends the encoded report to b.
func (r *Report) Append(b []byte) []byte {
	b = wire.Uint(wire.Uint(wire.Bytes(b, r.Node), r.Start), r.Seq)
	b = wire.Bytes(wire.Bytes(wire.Uint(b, uint64(r.Verdict.Level)), string(r.Verdict.Cause)), r.Verdict.Detail)
	b = wire.Bool(wire.Bool(wire.Bool(b, r.Available), r.LeadsControl), r.Working)
	b = wire.Uint(wire.Uint(b, uint64(r.Free)), uint64(r.Space))
	for _, d := range r.durations() {
		b = wire.Uint(b, uint64(*d))
	}
	b = wire.Uint(b, uint64(len(r.Links)))
	for _, l := range r.Links {
		b = wire.Bool(wire.Uint(wire.Bytes(b, l.Peer), uint64(l.Delay)), l.Loaded)
	}
	b = wire.Uint(b, uint64(len(r.Lags)))
	for _, l := range r.Lags {
		b = wire.Uint(wire.Uint(wire.Bytes(b, l.Node), uint64(l.Bytes)), uint64(l.Age))
	}
	b = wire.Bool(wire.Uint(wire.Bool(b, r.InReserve), r.Pauses), r.NoClients)
	for _, l := range r.Links {
		b = wire.Bytes(wire.Uint(b, uint64(l.Previous)), l.Newcomer)
	}
	for _, l := range r.Lags {
		b = wire.Bool(b, l.Advancing)
	}
	b = wire.Uint(wire.Uint(b, uint64(r.Spared)), uint64(len(r.Refusals)))
	for _, f := range r.Refusals {
		b = wire.Bool(wire.Bytes(wire.Bytes(b, f.Tenant), f.Filter), f.Stream)
	}
	return wire.Uint(wire.Uint(wire.Bool(b, r.CatchingUp), uint64(r.Stored)), r.Stopping)
}

// DecodeReport decodes a report. It ignores trailing bytes, so that a later release can add fields.
func DecodeReport(b []byte) (*Report, error) {
	d := wire.Dec{B: b}
	r := &Report{Node: d.String(), Start: d.Uint(), Seq: d.Uint()}
	r.Verdict = Verdict{Level: Level(min(d.Uint(), uint64(OutOfService))), Cause: Cause(d.String()), Detail: d.String()}
	r.Available, r.LeadsControl, r.Working = d.Bool(), d.Bool(), d.Bool()
	r.Free, r.Space = int64(d.Uint()), Space(min(d.Uint(), uint64(SpaceFull)))
	for _, field := range r.durations() {
		*field = time.Duration(d.Uint())
	}
	for range d.Count() {
		r.Links = append(r.Links, Link{Peer: d.String(), Delay: time.Duration(d.Uint()), Loaded: d.Bool()})
	}
	for range d.Count() {
		r.Lags = append(r.Lags, Lag{Node: d.String(), Bytes: int64(d.Uint()), Age: time.Duration(d.Uint())})
	}
	r.InReserve, r.Pauses, r.NoClients = d.Bool(), d.Uint(), d.Bool()
	for i := range r.Links {
		r.Links[i].Previous, r.Links[i].Newcomer = time.Duration(d.Uint()), d.String()
	}
	for i := range r.Lags {
		r.Lags[i].Advancing = d.Bool()
	}
	r.Spared = Space(min(d.Uint(), uint64(SpaceFull)))
	for range d.Count() {
		r.Refusals = append(r.Refusals, Refusal{Tenant: d.String(), Filter: d.String(), Stream: d.Bool()})
	}
	r.CatchingUp, r.Stored, r.Stopping = d.Bool(), Stored(min(d.Uint(), uint64(StoredOverfull))), d.Uint()
	if d.Bad {
		return nil, wire.ErrMalformed
	}
	return r, nil
}

func (r *Report) durations() [5]*time.Duration {
	return [...]*time.Duration{&r.Fsync.Now, &r.Fsync.Mean, &r.Scheduling.Now, &r.Scheduling.Mean, &r.LinkDelay}
}
