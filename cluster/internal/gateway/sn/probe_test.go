package sn

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// ignoreProbes lets a device stay silent until just before the gateway gives it up.
func (l *link) ignoreProbes() {
	l.w.tb.Helper()
	l.w.pass(probeAfter - time.Second)
	l.expect()
	for range maxProbes {
		l.w.pass(probeEvery)
		l.expect(&mqttsn.Pingreq{})
	}
}

func TestVanishedDeviceWithoutKeepAliveFreesItsConnection(t *testing.T) {
	for name, dial := range map[string]func(*world) *link{"plain": (*world).dial, "DTLS": (*world).dialDTLS} {
		t.Run(name, func(t *testing.T) {
			run(t, func(w *world) {
				l, began := dial(w).connectWithWill("a", 0), time.Now()
				l.ignoreProbes()
				w.watched()
				if silent := time.Since(began); silent < 65535*time.Second*3/2 {
					t.Errorf("a device may be silent for only %v, less than with the longest keep alive", silent)
				}
				w.pass(time.Second)
				l.expect(&mqttsn.Disconnect{})
				w.watched("will/a=gone")
				equal(t, "entries", w.entries(), 0)
				equal(t, "holds", l.holds, 0)
				w.connect("b")
			}, withAdmission(transport.AdmissionConfig{MaxConnections: 1}))
		})
	}
}

func TestAbandonedConnectFreesItsConnection(t *testing.T) {
	var ready atomic.Bool
	lack := func() error {
		if !ready.Load() {
			return session.ErrUnavailable
		}
		return nil
	}
	ready.Store(true)
	run(t, func(w *world) {
		l := w.dial()
		ready.Store(false)
		l.ask(hello("a"))
		ready.Store(true)
		w.pass(time.Second)
		l.expect(&mqttsn.Connack{})
		w.pass(probeAfter + maxProbes*probeEvery)
		equal(t, "connected", w.session("a").Connected, false)
		equal(t, "entries", w.entries(), 0)
	}, func(_ *transport.ClientConfig, server *session.Config) { server.Lack = lack })
}

func TestAnyPacketAnswersAProbe(t *testing.T) {
	run(t, func(w *world) {
		l := w.dial().connectWithWill("a", 0)
		for _, p := range []mqttsn.Packet{&mqttsn.Pingresp{}, as(mqttsn.TopicShort, message(shortID("zz"), 0, 0, "x"))} {
			l.ignoreProbes()
			l.ask(p)
		}
		l.ignoreProbes()
		w.watched()
		w.wantDatagramDrops(dropUnexpected, 0)
		w.dial().ask(&mqttsn.Pingresp{})
		w.wantDatagramDrops(dropUnknownPeer, 1)
	})
}

func TestDeviceWithKeepAliveIsNotProbed(t *testing.T) {
	run(t, func(w *world) {
		l := w.dial().connectWithWill("a", 65535)
		w.pass(probeAfter + 2*probeEvery)
		l.expect()
		w.watched()
	})
}
