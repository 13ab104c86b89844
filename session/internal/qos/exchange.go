package qos

// exchanged is a permutation of the packet IDs. The maps omit most IDs that stand for themselves.
type exchanged struct{ toWire, fromWire map[uint16]uint16 }

// UsePacketID gives the inbox delivery seq the packet ID under which another broker has sent it. The deliveries that
// would have had that ID get the one of seq instead. It must precede the first delivery, and all connections of a
// session must make the same calls while a delivery is in flight.
func (w *Window) UsePacketID(seq uint64, pid uint16) {
	if w.ids == nil {
		w.ids = &exchanged{map[uint16]uint16{}, map[uint16]uint16{}}
	}
	x, own := w.ids, PacketID(seq)
	other, freed := x.own(pid), x.wire(own)
	x.toWire[other], x.fromWire[freed] = freed, other
	x.toWire[own], x.fromWire[pid] = pid, own
}

func (x *exchanged) wire(own uint16) uint16 {
	if x == nil || x.toWire[own] == 0 {
		return own
	}
	return x.toWire[own]
}

func (x *exchanged) own(wire uint16) uint16 {
	if x == nil || x.fromWire[wire] == 0 {
		return wire
	}
	return x.fromWire[wire]
}
