package main

import (
	"bytes"
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestSubscribesAfterALostSubscribe: a connection that ends behind CONNACK leaves a session without the
// filters. The next one asks for them.
func TestSubscribesAfterALostSubscribe(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for present := false; ; present = true {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			r := mqtt.NewReader(conn, mqtt.Limits{})
			for {
				p, err := r.Next()
				if err != nil {
					break
				}
				var answers []mqtt.Packet
				switch p := p.(type) {
				case *mqtt.Connect:
					r.SetVersion(mqtt.V5)
					answers = []mqtt.Packet{&mqtt.Connack{SessionPresent: present}}
				case *mqtt.Subscribe:
					if present {
						answers = []mqtt.Packet{&mqtt.Suback{PacketID: p.PacketID, Codes: []mqtt.ReasonCode{0}}, &mqtt.Publish{Topic: []byte("t"), Payload: []byte("x")}}
					}
				case *mqtt.Pingreq:
					answers = []mqtt.Packet{&mqtt.Pingresp{}}
				}
				if answers == nil {
					break
				}
				for _, a := range answers {
					b, _ := mqtt.Append(nil, mqtt.V5, a)
					_, _ = conn.Write(b)
				}
			}
			_ = conn.Close()
		}
	}()
	var out, errOut bytes.Buffer
	code := run(t.Context(), []string{"flotilla", "sub", "-b", "mqtt://" + l.Addr().String(), "-t", "t", "-i", "s", "--session-expiry", "1h", "-C", "1", "-W", "5s"}, strings.NewReader(""), &out, &errOut)
	if code != exitOK || out.String() != "x\n" {
		t.Errorf("exit code %d, %q, %s", code, out.String(), errOut.String())
	}
}

// TestSubOutlivesAnOutage: a cluster that has no majority for a while refuses who comes back. That is no
// reason to end.
func TestSubOutlivesAnOutage(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for _, code := range []mqtt.ReasonCode{mqtt.Success, mqtt.ServerUnavailable, mqtt.Success} {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			r := mqtt.NewReader(conn, mqtt.Limits{})
			say := func(p mqtt.Packet) {
				b, _ := mqtt.Append(nil, mqtt.V5, p)
				_, _ = conn.Write(b)
			}
			_, _ = r.Next()
			r.SetVersion(mqtt.V5)
			say(&mqtt.Connack{Code: code})
			if p, err := r.Next(); err == nil {
				say(&mqtt.Suback{PacketID: p.(*mqtt.Subscribe).PacketID, Codes: []mqtt.ReasonCode{0}})
				say(&mqtt.Publish{Topic: []byte("t"), Payload: []byte("x")})
			}
			_ = conn.Close()
		}
	}()
	var out, errOut bytes.Buffer
	code := run(t.Context(), []string{"flotilla", "sub", "-b", "mqtt://" + l.Addr().String(), "-t", "t", "-C", "2", "-W", "10s"}, strings.NewReader(""), &out, &errOut)
	if code != exitOK || out.String() != "x\nx\n" {
		t.Errorf("exit code %d, %q, %s", code, out.String(), errOut.String())
	}
}

// TestSubOutlivesSilence: the first connection of a recorder is cut without a word, as when the power of the
// broker fails. That is no reason to end, either.
func TestSubOutlivesSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out, errOut bytes.Buffer
		s := &subRun{
			app: &app{out: &out, errOut: &errOut}, urls: []string{"mqtt://broker"}, filters: []mqtt.SubscribeFilter{{Filter: "t"}},
			count: 1, reached: make(chan struct{}), held: map[uint16]bool{},
		}
		dials := 0
		s.opt = mqttc.Options{Clean: true, KeepAlive: time.Minute, Session: mqttc.NewSession(), OnMessage: s.onMessage, ManualAck: true}
		s.opt.Dial = func(context.Context, string) (net.Conn, error) {
			dials++
			silent := dials == 1
			client, server := net.Pipe()
			go func() {
				defer server.Close()
				r := mqtt.NewReader(server, mqtt.Limits{})
				say := func(ps ...mqtt.Packet) {
					for _, p := range ps {
						b, _ := mqtt.Append(nil, mqtt.V5, p)
						_, _ = server.Write(b)
					}
				}
				for {
					p, err := r.Next()
					if err != nil {
						return
					}
					switch p := p.(type) {
					case *mqtt.Connect:
						r.SetVersion(mqtt.V5)
						say(&mqtt.Connack{})
					case *mqtt.Subscribe:
						say(&mqtt.Suback{PacketID: p.PacketID, Codes: []mqtt.ReasonCode{0}})
						if !silent {
							say(&mqtt.Publish{Topic: []byte("t"), Payload: []byte("x")})
						}
					case *mqtt.Pingreq:
						if !silent {
							say(&mqtt.Pingresp{})
						}
					case *mqtt.Disconnect:
						return
					}
				}
			}()
			return client, nil
		}
		if err := s.run(t.Context()); err != nil || out.String() != "x\n" {
			t.Errorf("%v, %q", err, out.String())
		}
	})
}
