package stream

import (
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// appendPage encodes the reply to wire.AskStreamRead. Later versions may append fields.
func appendPage(b []byte, p *state.StreamPage) []byte {
	for _, v := range [...]uint64{uint64(p.Next.Timeline), p.Next.Offset, p.Gap, uint64(p.Now)} {
		b = wire.Uint(b, v)
	}
	b = wire.Uint(wire.Bool(b, p.More), uint64(len(p.Messages)))
	for i := range p.Messages {
		d := &p.Messages[i]
		b = wire.Uint(wire.Uint(wire.Uint(b, d.Seq), uint64(d.QoS)), uint64(d.ExpiresAt))
		b = d.Msg.Append(wire.Uint(b, uint64(d.Msg.Size())))
	}
	if numbering := p.Numbering.Append(nil); len(numbering) > 0 {
		b = append(wire.Uint(b, uint64(len(numbering))), numbering...)
	}
	return b
}

func decodePage(b []byte) (state.StreamPage, error) {
	d := wire.Dec{B: b}
	p := state.StreamPage{
		Next: state.StreamPosition{Timeline: uint32(d.Uint()), Offset: d.Uint()}, Gap: d.Uint(), Now: int64(d.Uint()), More: d.Bool(),
	}
	n := d.Count()
	if d.Bad || n > maxPageMessages {
		return state.StreamPage{}, wire.ErrMalformed
	}
	p.Messages = make([]state.Delivery, n)
	for i := range p.Messages {
		m := &p.Messages[i]
		m.Seq, m.QoS, m.ExpiresAt = d.Uint(), byte(d.Uint()), int64(d.Uint())
		if m.Msg.Decode(d.Bytes()) != nil || d.Bad {
			return state.StreamPage{}, wire.ErrMalformed
		}
	}
	if len(d.B) > 0 && (p.Numbering.Decode(d.Bytes()) != nil || d.Bad) {
		return state.StreamPage{}, wire.ErrMalformed
	}
	return p, nil
}
