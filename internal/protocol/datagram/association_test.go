package datagram

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pion/dtls/v3"

	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

const ccm8 = dtls.TLS_PSK_WITH_AES_128_CCM_8

// clients are the two kinds of device: with and without connection IDs.
func clients() map[string]func(*site, net.PacketConn, string) net.Conn {
	return map[string]func(*site, net.PacketConn, string) net.Conn{
		"connection ID": (*site).login,
		"address":       func(s *site, c net.PacketConn, user string) net.Conn { return s.loginWith(c, user, ccm8) },
	}
}

func TestClientRestrictedToOneSuiteLogsInAsItsIdentity(t *testing.T) {
	if !slices.Contains(keySuites(), ccm8) {
		t.Fatal("PSK_WITH_AES_128_CCM_8 is not offered")
	}
	for _, suite := range keySuites() {
		t.Run(dtls.CipherSuiteName(suite), func(t *testing.T) {
			bubble(t, withKeys, func(s *site) {
				sent := s.tap("node", "device")
				c := s.loginWith(s.socket("device", ":0"), "pump", suite)
				l := s.echo(c, "connect")
				if want := (Identity{PSKIdentity: "pump", Proven: "user pump"}); !reflect.DeepEqual(l.Identity(), want) ||
					l.Transport() != TransportDTLS {
					s.t.Fatalf("the link is %s with %+v", l.Transport(), l.Identity())
				}
				if got := len(sent.last()) - len("connect"); got != l.Overhead() {
					s.t.Fatalf("a record adds %d bytes, but Overhead is %d", got, l.Overhead())
				}
				pass(time.Minute)
				s.echo(c, "after parking")
			})
		})
	}
}

func TestRebootedDeviceConnectsFromTheSamePortAtOnce(t *testing.T) {
	for name, login := range clients() {
		t.Run(name, func(t *testing.T) {
			bubble(t, withKeys, func(s *site) {
				socket := s.socket("device", ":5000")
				old := s.echo(login(s, socket, "pump"), "connect")
				must(s.t, socket.Close())
				began := time.Now()
				fresh := s.echo(login(s, s.socket("device", ":5000"), "pump"), "connect")
				if took := time.Since(began); took > 0 || fresh.Key() == old.Key() {
					s.t.Fatalf("after %v, the new link is %v and the old one %v", took, fresh.Key(), old.Key())
				}
				s.wantClosed(old)
				if err := old.Send([]byte("late")); !errors.Is(err, ErrClosed) {
					s.t.Fatalf("Send on the old link returns %v", err)
				}
			})
		})
	}
}

// shared lets a second client use the address of a device that is still there.
type shared struct{ net.PacketConn }

func (shared) Close() error { return nil }

func TestOnlyAFinishedHandshakeReplacesAnAssociation(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		socket := s.socket("device", ":5000")
		old := s.echo(s.loginWith(socket, "pump", ccm8), "connect")
		must(s.t, socket.Close())
		socket = s.socket("device", ":5000")
		s.inject(socket, clientHello(1))
		must(s.t, socket.Close())
		socket = s.socket("device", ":5000")
		if _, err := s.dial(shared{socket}, DialConfig{PSKIdentity: "pump", PSK: []byte("wrong")}); err == nil {
			s.t.Fatal("a wrong key was accepted")
		}
		s.wantClosed()
		must(s.t, old.Send([]byte("still there")))
	})
}

func TestConnectionIDSurvivesRebinding(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		socket := s.socket("device", ":0")
		c := s.login(socket, "pump")
		first := s.echo(c, "connect")
		for i := range 200 {
			pass(time.Duration(i%2) * time.Minute) // every other time the association is parked
			want := addrPort(socket.Rebind())
			if l := s.echo(c, "moved"); l.Key() != first.Key() || l.Remote() != want {
				s.t.Fatalf("link %v is at %s, want %v at %s", l.Key(), l.Remote(), first.Key(), want)
			}
		}
		s.wantClosed()
	})
}

func TestReplayFromAnotherAddressMovesNothing(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		sent, leaked := s.tap("device", "node"), s.tap("node", "stranger")
		c := s.login(s.socket("device", ":0"), "pump")
		l := s.echo(c, "connect")
		home, copied, stranger := l.Remote(), sent.last(), s.socket("stranger", ":0")
		s.inject(stranger, copied)
		pass(time.Minute) // parking must not forget what was received
		s.inject(stranger, copied)
		pass(time.Minute)
		if l.Remote() != home || leaked.bytes() > 0 {
			s.t.Fatalf("the link is at %s, and the stranger got %d bytes", l.Remote(), leaked.bytes())
		}
		s.wantReceived("connect")
		s.wantDropped(dropRecord, 2)
	})
}

func TestSleeperKeepsItsAssociationWhenAnotherUserGetsItsPort(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		socket := s.socket("nat", ":5000")
		sleeper := s.login(socket, "pump")
		l := s.echo(sleeper, "connect")
		socket.Rebind()
		other := s.loginWith(s.socket("nat", ":5000"), "valve", ccm8)
		s.echo(other, "connect")
		if s.echo(sleeper, "awake").Key() != l.Key() || s.echo(other, "too").Identity().PSKIdentity != "valve" {
			s.t.Fatal("the associations were mixed up")
		}
		s.wantClosed()
	})
}

func TestAssociationsExpire(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		mute := s.login(s.socket("device", ":0"), "meter")
		chatty := s.login(s.socket("device", ":0"), "meter")
		c := s.login(s.socket("device", ":0"), "pump")
		l := s.echo(c, "connect")
		pass(unusedLife - time.Second)
		s.echo(chatty, "traffic is not a connection")
		pass(2 * time.Second)
		for _, unused := range []net.Conn{mute, chatty} {
			if _, err := read(unused, time.Second); !errors.Is(err, io.EOF) {
				s.t.Fatalf("an unused association has not ended with close_notify: %v", err)
			}
		}
		pass(72 * time.Hour)
		s.echo(c, "disconnect")
		pass(releasedLife - time.Second)
		s.echo(c, "sleep")
		l.Keep(18 * time.Hour)
		l.Keep(time.Second)
		pass(18*time.Hour - time.Second)
		s.echo(c, "wake")
		pass(2 * time.Second)
		if n, pending := s.associations(), s.metric("flotilla_listener_pending", ""); n+pending != 0 {
			s.t.Fatalf("%d associations and %d pending places are left", n, pending)
		}
	})
}

func isParked(l Link) bool {
	a := l.(*association)
	a.connMu.Lock()
	defer a.connMu.Unlock()
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.conn == nil && a.parked != nil && !a.running
}

// The sequence number is the nonce of the cipher.
func TestParkingLosesNothingAndRepeatsNoSequenceNumber(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		sent := s.tap("node", "device")
		c := s.login(s.socket("device", ":0"), "pump")
		l := s.echo(c, "connect")
		for i := range 120 {
			// A third of the datagrams race with the parking.
			if time.Sleep(parkAfter + time.Duration(i%3-1)); i%3 == 2 {
				if synctest.Wait(); !isParked(l) {
					s.t.Fatal("a silent association is not parked")
				}
			}
			if i%2 == 0 {
				s.echo(c, "up")
				continue
			}
			must(s.t, l.Send([]byte("down")))
			if got, err := read(c, time.Second); got != "down" {
				s.t.Fatalf("the device got %q, %v", got, err)
			}
		}
		pass(time.Minute)
		l.Close()
		if _, err := read(c, time.Second); !errors.Is(err, io.EOF) {
			s.t.Fatalf("Close has not sent close_notify: %v", err)
		}
		next := uint64(0)
		for _, d := range sent.all() {
			if sequence, _, ok := encryptedPart(d); ok && sequence < next {
				s.t.Fatalf("record %d follows record %d", sequence, next-1)
			} else if ok {
				next = sequence + 1
			}
		}
		s.wantClosed(l)
	})
}

func TestRecordedDatagramsAreRefusedAfterEveryResume(t *testing.T) {
	for name, login := range clients() {
		t.Run(name, func(t *testing.T) {
			bubble(t, withKeys, func(s *site) {
				in, socket := s.tap("device", "node"), s.socket("device", ":0")
				c := login(s, socket, "pump")
				l := s.echo(c, "connect")
				recorded := [][]byte{in.last()}
				pass(time.Minute)
				s.echo(c, "open the valve")
				recorded = append(recorded, in.last())
				for range 3 { // a resumed connection that has accepted nothing must pass on what it knows
					if pass(time.Minute); !isParked(l) {
						s.t.Fatal("a silent association is not parked")
					}
					s.inject(socket, recorded...)
				}
				s.echo(c, "close the valve")
				s.wantReceived("connect", "open the valve", "close the valve")
			})
		})
	}
}

func TestStaleStateSendsNothing(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		c := s.login(s.socket("device", ":0"), "pump")
		a := s.echo(c, "connect").(*association)
		pass(time.Minute)
		a.connMu.Lock()
		stale := a.parked
		a.connMu.Unlock()
		s.echo(c, "uses a sequence number")
		pass(time.Minute)
		a.connMu.Lock()
		a.parked = stale
		a.connMu.Unlock()
		sent := s.tap("node", "device")
		_ = a.Send([]byte("would use it again")) // DTLS reports no lost datagram
		if s.wantClosed(a); sent.bytes() > 0 {
			s.t.Fatal("a record was sent with a used sequence number")
		}
	})
}

func TestDeviceEndsItsAssociation(t *testing.T) {
	for _, silence := range []time.Duration{0, time.Minute} {
		bubble(t, withKeys, func(s *site) {
			c := s.login(s.socket("device", ":0"), "pump")
			l := s.echo(c, "connect")
			pass(silence)
			_, err := c.Write([]byte("last words"))
			must(s.t, errors.Join(err, c.Close()))
			s.wantReceived("connect", "last words")
			s.wantClosed(l)
		})
	}
}

func TestUnknownIdentityLooksLikeAWrongKey(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		var answers []string
		for _, user := range []string{"pump", "nobody"} {
			sent := s.tap("node", user)
			_, err := s.dial(s.socket(user, ":0"), DialConfig{PSKIdentity: user, PSK: []byte("guessed key")})
			if err == nil || !strings.Contains(err.Error(), "wrong PSK identity or key") {
				s.t.Fatalf("the handshake of %s returns %v", user, err)
			}
			var kinds []string // how often a flight is repeated depends on the order of simultaneous timers
			for _, d := range sent.all() {
				kinds = append(kinds, fmt.Sprintf("type %d with %d bytes", d[0], len(d)))
			}
			answers = append(answers, fmt.Sprint(slices.Compact(kinds)))
		}
		if answers[0] != answers[1] {
			s.t.Fatalf("a wrong key gets %s, and an unknown identity %s", answers[0], answers[1])
		}
		s.mu.Lock()
		failures := s.failures
		s.mu.Unlock()
		if n := s.metric("flotilla_listener_rejected_total", refusedKey); n != 2 || fmt.Sprint(failures) != "[pump nobody]" {
			s.t.Fatalf("%d failures were counted, and %v reported", n, failures)
		}
		s.wantClosed()
	})
}

func TestWrongKeysAreThrottled(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		for range maxGuesses {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			_, err := Dial(ctx, "broker.example:8885", DialConfig{
				Socket: s.socket("site", ":0"), Remote: s.base.Addr(), PSKIdentity: "pump", PSK: []byte("wrong key"),
			})
			if cancel(); err == nil {
				s.t.Fatal("a wrong key is accepted")
			}
		}
		pass(guessPause)
		s.login(s.socket("site", ":0"), "pump")
		s.login(s.socket("elsewhere", ":0"), "pump")
		if _, err := s.dial(s.socket("site", ":0"), DialConfig{PSKIdentity: "pump", PSK: keyOf("pump")}); err == nil {
			s.t.Fatal("the address has tried two keys within a second")
		}
		pass(guessWindow)
		s.login(s.socket("site", ":0"), "pump")
		s.login(s.socket("site", ":0"), "pump")
	})
}

func TestAssociationEndsWithItsKey(t *testing.T) {
	changes := map[string]func(map[string]Credential){
		"disabled": func(keys map[string]Credential) { delete(keys, "pump") },
		"new key":  func(keys map[string]Credential) { keys["pump"] = Credential{Key: []byte("new"), Serial: 1} },
		"new user": func(keys map[string]Credential) { keys["pump"] = Credential{Key: keyOf("pump"), Serial: 2} },
	}
	for name, change := range changes {
		for _, inbound := range []bool{true, false} {
			t.Run(fmt.Sprint(name, " ", inbound), func(t *testing.T) {
				bubble(t, func(cfg *transport.ClientConfig) { cfg.PSK = transport.PSKPort }, func(s *site) {
					c := s.login(s.socket("device", ":0"), "pump")
					l := s.echo(c, "connect")
					pass(time.Hour)
					s.mu.Lock()
					change(s.keys)
					s.mu.Unlock()
					if inbound {
						_, err := c.Write([]byte("wake"))
						must(s.t, err)
					} else if err := l.Send([]byte("secret message")); !errors.Is(err, ErrClosed) {
						s.t.Fatalf("Send returns %v", err)
					}
					if got, err := read(c, time.Second); !errors.Is(err, io.EOF) {
						s.t.Fatalf("the device got %q, %v", got, err)
					}
					s.wantReceived("connect")
					s.wantClosed(l)
					if log := fmt.Sprint(s.logs.All()); !strings.Contains(log, "pump") || strings.Contains(log, "secret") {
						s.t.Fatalf("the log has %s", log)
					}
				})
			})
		}
	}
}

func TestHandshakeSurvivesTheLossOfAnyDatagram(t *testing.T) {
	for name, login := range clients() {
		for _, way := range [][2]string{{"device", "node"}, {"node", "device"}} {
			for lost := range int32(3) {
				t.Run(fmt.Sprint(name, way, lost), func(t *testing.T) {
					bubble(t, withKeys, func(s *site) {
						var count atomic.Int32
						s.hub.FilterDatagrams(way[0], way[1], func([]byte) int {
							if count.Add(1)-1 == lost {
								return 0
							}
							return 1
						})
						s.echo(login(s, s.socket("device", ":0"), "pump"), "connect")
					})
				})
			}
		}
	}
}

func TestDuplicatedAndReorderedDatagramsArriveOnce(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		faults := transporttest.DatagramFaults{Duplicate: 1, Reorder: 0.5}
		s.hub.SetDatagramFaults("device", "node", faults)
		s.hub.SetDatagramFaults("node", "device", faults)
		c := s.login(s.socket("device", ":0"), "pump")
		s.echo(c, "connect")
		want := []string{"connect"}
		for i := range 20 {
			want = append(want, fmt.Sprintf("m%02d", i))
			_, err := c.Write([]byte(want[i+1]))
			must(s.t, err)
		}
		pass(time.Second)
		s.mu.Lock()
		slices.Sort(s.received)
		s.mu.Unlock()
		s.wantReceived(want...)
	})
}

func TestOnlyConnectedAssociationsCountAsConnections(t *testing.T) {
	bubble(t, func(cfg *transport.ClientConfig) {
		withKeys(cfg)
		cfg.Admission = transport.NewAdmission(transport.AdmissionConfig{MaxConnections: 1})
	}, func(s *site) {
		pump := s.login(s.socket("device", ":0"), "pump")
		s.echo(pump, "connect")
		if _, err := s.dial(s.socket("device", ":0"), DialConfig{PSKIdentity: "valve", PSK: keyOf("valve")}); err == nil {
			s.t.Fatal("a second device has passed the connection limit")
		}
		s.echo(pump, "disconnect")
		pass(time.Minute)
		valve := s.login(s.socket("device", ":0"), "valve")
		s.echo(valve, "connect")
		if ask(pump, "connect") == nil {
			s.t.Fatal("an idle association has passed the connection limit")
		}
		must(s.t, valve.Close())
		pass(time.Second)
		s.echo(pump, "connect")
	})
}

func TestOldestIdleAssociationIsEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openSite(t, limits{hellos: 4, idle: 2}, withKeys)
		var links []Link
		for i := range 4 {
			c := s.login(s.socket("device", ":0"), "pump")
			if links = append(links, s.echo(c, "connect")); i > 0 {
				s.echo(c, "disconnect")
			}
			pass(time.Minute)
		}
		s.wantClosed(links[1])
	})
}

func TestShutPortStartsNoHandshake(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		c := s.login(s.socket("device", ":0"), "pump")
		s.echo(c, "connect")
		s.base.SetShut(true)
		sent := s.tap("node", "late")
		s.inject(s.socket("late", ":0"), clientHello(1))
		if s.wantDropped(dropPaused, 1); sent.bytes() > 0 {
			s.t.Fatal("a shut port has answered")
		}
		s.echo(c, "goes on")
		s.base.SetShut(false)
		s.login(s.socket("late", ":0"), "valve")
	})
}

func TestCloseEndsEveryAssociation(t *testing.T) {
	bubble(t, withKeys, func(s *site) {
		c := s.login(s.socket("device", ":0"), "pump")
		l := s.echo(c, "connect")
		pass(time.Minute)
		s.inject(s.socket("late", ":0"), clientHello(1))
		if l.Send(bytes.Repeat([]byte{1}, maxPlaintext+1)) == nil {
			s.t.Fatal("an oversized datagram was reported as sent")
		}
		must(s.t, s.port.Close())
		if _, err := read(c, time.Second); !errors.Is(err, io.EOF) || s.associations() != 0 {
			s.t.Fatalf("the device got %v, and %d associations are left", err, s.associations())
		}
		s.wantClosed(l)
	})
}
