package sn

import (
	"cmp"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// rejectEvery is the shortest time between two DISCONNECT packets to a peer without a connection. Two gateways
// would otherwise answer each other forever.
const rejectEvery = time.Second

// handleUnknown handles a packet from a peer that has no connection.
//
// A device that has asked to sleep takes any DISCONNECT for the confirmation. So the gateway stays silent
// towards a peer that may be waiting for one.
func (d *device) handleUnknown(p mqttsn.Packet) {
	g := d.g
	last, slept := g.sleepers.get(d.key(), g.now())
	silent := slept && !last.asleep
	switch p := p.(type) {
	case *mqttsn.Connect:
		d.connect(p)
		return
	case *mqttsn.Pingreq:
		if clientID := cmp.Or(p.ClientID, d.associatedSleeper()); clientID != "" {
			d.beginWake(clientID, nil)
			return
		}
	case *mqttsn.Disconnect:
		if p.Duration == 0 && d.takeEcho() {
			silent = true
			break
		}
		if slept {
			d.beginWake(last.clientID, p)
			return
		}
		if clientID := d.associatedSleeper(); clientID != "" {
			d.beginWake(clientID, p)
			return
		}
		silent = p.Duration > 0
	case *mqttsn.Puback, *mqttsn.Pubrec, *mqttsn.Pubcomp, *mqttsn.Regack:
		silent = slept // a late copy from its last wake
	case *mqttsn.Pingresp:
		silent = true // a late answer to a probe; the device may have asked to sleep since
	}
	g.port.Drop(dropUnknownPeer)
	if !silent && g.rejected.add(d.key(), struct{}{}, g.now()) {
		if slept || d.associatedSleeper() != "" {
			g.echoes.put(d.key(), struct{}{}, g.now())
		}
		d.send(&mqttsn.Disconnect{})
	}
}

// takeEcho reports whether a DISCONNECT may only echo the gateway's own, and so must not end a sleep. A device that
// does sign off repeats its unanswered packet.
func (d *device) takeEcho() bool {
	g := d.g
	_, justSent := g.rejected.get(d.key(), g.now())
	_, expected := g.echoes.get(d.key(), g.now())
	g.echoes.forget(d.key())
	return justSent || expected
}
