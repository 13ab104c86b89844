package datagram

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport"
)

// plainRecord returns a record of epoch 0.
func plainRecord(kind uint8, sequence uint16, body []byte) []byte {
	out := binary.BigEndian.AppendUint16([]byte{kind, 0xfe, 0xfd, 0, 0, 0, 0, 0, 0}, sequence)
	return append(binary.BigEndian.AppendUint16(out, uint16(len(body))), body...)
}

// fragment returns a part of a handshake message.
func fragment(kind uint8, length, sequence, offset int, data []byte) []byte {
	u24 := func(n int) []byte { return []byte{byte(n >> 16), byte(n >> 8), byte(n)} }
	return slices.Concat([]byte{kind}, u24(length), u24(sequence)[1:], u24(offset), u24(len(data)), data)
}

// helloBody returns the shortest ClientHello that offers an ECDSA suite and a PSK suite.
func helloBody(seed uint32, cookie []byte) []byte {
	random := binary.BigEndian.AppendUint32(make([]byte, 28), seed)
	return slices.Concat([]byte{0xfe, 0xfd}, random, []byte{0, byte(len(cookie))}, cookie,
		[]byte{0, 4, 0xc0, 0x2b, 0xc0, 0xa8, 1, 0, 0, 0})
}

func clientHello(seed uint32) []byte {
	body := helloBody(seed, nil)
	return plainRecord(typeHandshake, 0, fragment(messageClientHello, len(body), 0, 0, body))
}

func secondHello(seed uint32, cookie []byte) []byte {
	body := helloBody(seed, cookie)
	return plainRecord(typeHandshake, 1, fragment(messageClientHello, len(body), 1, 0, body))
}

func TestNoCertificateIsSentBeforeTheCookieReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newPKI(t).open(limits{hellos: 4, idle: 4})
		in, out := s.tap("victim", "node"), s.tap("node", "victim")
		forged := s.socket("victim", ":0")
		s.inject(forged, clientHello(1))
		cookie := cookieOf(out.last())
		s.inject(forged, clientHello(1), secondHello(1, nil), secondHello(1, make([]byte, len(cookie))))
		s.inject(s.socket("victim", ":0"), secondHello(1, cookie))
		pass(5 * time.Second)
		for _, d := range out.all() {
			if cookieOf(d) == nil && d[0] != typeAlert {
				t.Fatalf("an unverified address got %x", d)
			}
		}
		s.wantDropped(dropCookie, 3)
		if pending := s.metric("flotilla_listener_pending", ""); out.bytes() > in.bytes() || pending != 0 {
			t.Fatalf("%d bytes came in and %d went out, and %d pending places are taken", in.bytes(), out.bytes(), pending)
		}
		s.inject(forged, secondHello(1, cookie))
		if pending := s.metric("flotilla_listener_pending", ""); len(out.last()) < 500 || pending != 1 {
			t.Fatalf("the right cookie got %d bytes, and %d pending places", len(out.last()), pending)
		}
		pass(time.Minute)
		if n := s.metric("flotilla_listener_rejected_total", transport.RefusedTimeout); n != 1 || s.associations() != 0 {
			t.Fatalf("%d timeouts were counted, and %d associations are left", n, s.associations())
		}
	})
}

// On a slow link, several lost datagrams can delay the cookie beyond the handshake timeout.
func TestLateCookieGetsAnAlert(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		out, socket := s.tap("node", "device"), s.socket("device", ":0")
		s.inject(socket, clientHello(1))
		late := secondHello(1, cookieOf(out.last()))
		pass(time.Minute)
		if s.inject(socket, late); out.last()[0] != typeAlert {
			s.t.Fatal("the device is left to retransmit until it times out")
		}
	})
}

func TestStrayCookieSendsNoAlertToAConnectedDevice(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		in, socket := s.tap("device", "node"), s.socket("device", ":0")
		s.echo(s.login(socket, "pump"), "connect")
		out := s.tap("node", "device")
		s.inject(socket, secondHello(1, make([]byte, 20)))
		s.port.table.mu.Lock()
		s.port.table.lobby.floodUntil = time.Now().Add(time.Hour)
		s.port.table.mu.Unlock()
		if s.inject(socket, in.all()[1]); out.bytes() > 0 { // a duplicate of its own second ClientHello
			s.t.Fatalf("the device got %x", out.last())
		}
		s.wantDropped(dropCookie, 2)
	})
}

func TestFragmentedClientHello(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		out, socket := s.tap("node", "device"), s.socket("device", ":0")
		var cookie []byte
		for sequence := range 2 {
			body := helloBody(1, cookie)
			cut := len(body) - 5
			s.inject(socket,
				plainRecord(typeHandshake, uint16(2*sequence), fragment(messageClientHello, len(body), sequence, 0, body[:cut])),
				plainRecord(typeHandshake, uint16(2*sequence+1), fragment(messageClientHello, len(body), sequence, cut, body[cut:])))
			cookie = cookieOf(out.last())
		}
		const serverHello = 2
		if got := out.last()[recordHeader]; got != serverHello {
			s.t.Fatalf("the answer is a message of type %d", got)
		}
	})
}

func TestFloodOfForgedHellosIsBoundedAndLocksNobodyOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const places = 8
		s := openSite(t, limits{hellos: places, idle: 4}, withKeys)
		s.hub.SetDelay("device", "node", 1500*time.Millisecond, 0) // a round trip takes longer than helloGrace
		s.hub.SetDelay("node", "device", 1500*time.Millisecond, 0)
		connected := s.login(s.socket("nearby", ":0"), "valve")
		s.echo(connected, "connect")
		in, out, forged := s.tap("victim", "node"), s.tap("node", "victim"), s.socket("victim", ":0")
		stop, peak := make(chan struct{}), 0
		var flood sync.WaitGroup
		flood.Go(func() {
			for seed := uint32(0); ; seed++ {
				forged.Rebind()
				_, _ = forged.WriteTo(clientHello(seed), s.base.Addr()) // the tap shows that it works
				select {
				case <-stop:
					return
				case <-time.After(7 * time.Millisecond):
				}
				peak = max(peak, s.associations())
			}
		})
		stopFlood := sync.OnceFunc(func() { close(stop); flood.Wait() })
		defer stopFlood()
		pass(3 * time.Second)
		cfg := DialConfig{PSKIdentity: "pump", PSK: keyOf("pump")}
		c, err := s.dial(s.socket("device", ":0"), cfg)
		if err != nil { // it has earned a pass
			c, err = s.dial(s.socket("device", ":0"), cfg)
		}
		must(t, err)
		s.echo(c, "connect")
		s.echo(connected, "undisturbed")
		stopFlood()
		if peak < places || peak > 2*places+2 || out.bytes() > in.bytes() {
			t.Fatalf("the table had up to %d associations; %d bytes came in and %d went out", peak, in.bytes(), out.bytes())
		}
		if pass(time.Minute); s.associations() != 2 {
			t.Fatalf("%d associations are left", s.associations())
		}
		if got, want := s.metric("flotilla_datagrams_dropped_total", ""), len(in.all()); got < want {
			t.Fatalf("%d of %d forged datagrams were counted", got, want)
		}
	})
}

func TestUnverifiedAddressCannotFillTheFragmentBuffer(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		socket := s.socket("victim", ":0")
		s.inject(socket, clientHello(1))
		const fragments = 100
		for i := range fragments {
			s.inject(socket, plainRecord(typeHandshake, uint16(i+1), fragment(messageClientHello, maxRecord, 1, 2*i+1, []byte{0})))
		}
		s.wantDropped(dropHandshakeSize, fragments+1-helloBudget/recordCost)
	})
}

// The forger knows the address of a device and has seen its records.
func TestForgedRecordsLeaveAnAssociationAlone(t *testing.T) {
	for name, login := range clients() {
		t.Run(name, func(t *testing.T) {
			bubble(t, withKeys, func(s *site) {
				in, socket := s.tap("device", "node"), s.socket("device", ":0")
				c := login(s, socket, "pump")
				s.echo(c, "connect")
				flight, authentic, out := in.all()[2], in.last(), s.tap("node", "device")
				const clientKeyExchange = 16 // pion/dtls would take it for a retransmission, and repeat its last flight
				s.inject(socket, plainRecord(typeHandshake, 20, fragment(clientKeyExchange, 0, 2, 0, nil)))
				for n := 1; n < len(authentic); n++ {
					s.inject(socket, authentic[:n])
				}
				s.wantDropped(dropMalformed, len(authentic)-1)
				for i := range authentic {
					damaged := bytes.Clone(authentic)
					damaged[i] ^= 0x40
					s.inject(socket, damaged, damaged)
				}
				s.inject(socket, flight, authentic, plainRecord(typeAlert, 9, []byte{2, 40}), plainRecord(typeAlert, 9, []byte{1, 0}),
					plainRecord(typeApplicationData, 9, []byte("plain")), plainRecord(typeHandshake, 9, make([]byte, maxRecord)))
				s.wantDropped(dropOversized, 1)
				if out.bytes() > 0 {
					s.t.Fatalf("the forger has made the port send %d bytes", out.bytes())
				}
				s.echo(c, "unharmed")
				s.wantReceived("connect", "unharmed")
				s.wantClosed()
			})
		})
	}
}

// stalled is a handler that does not return.
type stalled struct {
	Handler
	resume chan struct{}
}

func (h stalled) Receive(l Link, datagram []byte) {
	if string(datagram) == "stall" {
		<-h.resume
	}
	h.Handler.Receive(l, datagram)
}

func TestSlowAssociationDoesNotBlockTheReader(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		h := stalled{s, make(chan struct{})}
		defer close(h.resume)
		s.port.table.handler = h
		slow := s.login(s.socket("device", ":0"), "pump")
		for range 2 * queueRecords {
			_, err := slow.Write([]byte("stall"))
			must(s.t, err)
			synctest.Wait()
		}
		s.wantDropped(dropQueue, queueRecords-3) // the handler has one, and pion/dtls two
		s.echo(s.login(s.socket("device", ":0"), "valve"), "connect")
	})
}

// FuzzRecords sends two datagrams from an address that never answers, and the same from the address of a device.
func FuzzRecords(f *testing.F) {
	body := helloBody(1, nil)
	f.Add(clientHello(1), secondHello(1, make([]byte, 20)))
	f.Add(slices.Concat(clientHello(1), clientHello(2)), plainRecord(typeAlert, 1, []byte{2, 40}))
	f.Add(plainRecord(typeHandshake, 0, fragment(messageClientHello, len(body), 0, 0, body[:40])),
		plainRecord(typeHandshake, 1, fragment(messageClientHello, len(body), 0, 40, body[40:])))
	f.Add([]byte{typeConnectionID, 0xfe, 0xfd, 0, 1, 0, 0, 0, 0, 0, 1, 1, 2, 3, 4, 5, 6, 7, 8, 0, 1, 0},
		[]byte{typeApplicationData, 0xfe, 0xfd, 0, 1, 0, 0, 0, 0, 0, 9, 0, 1, 0})
	f.Fuzz(func(t *testing.T, first, second []byte) {
		if max(len(first), len(second)) > MaxDatagram {
			t.Skip("UDP cannot carry it")
		}
		bubble(t, withKeys, func(s *site) {
			out := s.tap("node", "victim")
			s.inject(s.socket("victim", ":0"), first, second)
			socket := s.socket("device", ":0")
			c := s.loginWith(socket, "pump", ccm8)
			s.echo(c, "connect")
			s.hub.Cut("node", "device") // the answers are for the forger, and would confuse the client
			s.inject(socket, first, second)
			pass(time.Minute)
			s.hub.Heal("node", "device")
			s.echo(c, "unharmed")
			s.wantReceived("connect", "unharmed")
			if in := len(first) + len(second); out.bytes() > in || s.associations() != 1 {
				s.t.Fatalf("%d bytes came in and %d went out, and %d associations are left", in, out.bytes(), s.associations())
			}
		})
	})
}

func TestStatelessAnswersRepeatTheRecordNumber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openSite(t, limits{hellos: 1, idle: 1}, withKeys)
		s.inject(s.socket("other", ":0"), clientHello(1))
		pass(helloGrace)
		s.inject(s.socket("other", ":0"), clientHello(2)) // the eviction signals a flood
		out, socket, first := s.tap("node", "device"), s.socket("device", ":0"), clientHello(3)
		renumber(first, 7)
		s.inject(socket, first)
		cookie := cookieOf(out.last())
		s.inject(socket, secondHello(3, cookie))
		body := append([]byte{0xfe, 0xfd, 16}, cookie...)
		want := [][]byte{
			plainRecord(typeHandshake, 7, fragment(messageHelloVerifyRequest, len(body), 0, 0, body)),
			plainRecord(typeAlert, 1, []byte{2, 80}),
		}
		if !slices.EqualFunc(out.all(), want, bytes.Equal) {
			t.Fatalf("the answers are %x, want %x", out.all(), want)
		}
	})
}
