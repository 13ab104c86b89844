package session

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/internal/qos"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Every event is limited by itself, and what was left out is told.
func TestEventsAreThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zapcore.InfoLevel)
		e := newEvents(zap.New(core))
		for range 50 {
			e.log(zap.InfoLevel, evConnected, "x")
			e.log(zap.DebugLevel, evResumed, "not enabled")
		}
		e.log(zap.InfoLevel, evDisconnected, "y")
		if n := logs.Len(); n != eventsPerSecond+1 {
			t.Errorf("%d lines", n)
		}
		time.Sleep(time.Second)
		e.log(zap.InfoLevel, evConnected, "x")
		last := logs.All()[logs.Len()-1].ContextMap()
		if last["suppressed"] != int64(50-eventsPerSecond) || last["event"] != "client.connected" {
			t.Errorf("%v", last)
		}
	})
}

// Each kind of close has a label of its own and a code that DISCONNECT may carry.
func TestCloseKinds(t *testing.T) {
	seen := map[string]bool{}
	for k := closeClient; k <= closePanic; k++ {
		if seen[k.String()] || k.String() == "open" {
			t.Errorf("kind %d has the label %q", k, k)
		}
		seen[k.String()] = true
		if code := k.code(); code.Failed() && !code.ValidIn(mqtt.TypeDisconnect) {
			t.Errorf("%s: %s is not a code of DISCONNECT", k, code)
		}
		c := cause{kind: k}
		if r := c.reason(); r < command.DisconnectNormal || r > command.DisconnectKicked {
			t.Errorf("%s: reason %d", k, r)
		}
	}
	// Only a DISCONNECT 0x00 of the client discards the will.
	for k := closeClient; k <= closePanic; k++ {
		c := cause{kind: k}
		if normal := c.reason() == command.DisconnectNormal; normal != (k == closeClient) {
			t.Errorf("%s discards the will", k)
		}
	}
}

func TestErrorToCodeTables(t *testing.T) {
	for _, tc := range []struct {
		err  error
		code mqtt.ReasonCode
	}{
		{ErrUnavailable, mqtt.ServerUnavailable}, {ErrStale, mqtt.ServerUnavailable}, {errors.New("?"), mqtt.ServerUnavailable},
		{ErrBadCredentials, mqtt.BadUserNameOrPassword}, {fmt.Errorf("x: %w", ErrNotAuthorized), mqtt.NotAuthorized},
		{ErrRefused(mqtt.Banned, ""), mqtt.Banned}, {ErrRefused(mqtt.Success, ""), mqtt.UnspecifiedError},
		{authError(errors.New("broken hook")), mqtt.ServerUnavailable},
	} {
		if got := connectCode(tc.err); got != tc.code {
			t.Errorf("CONNACK for %v is %s, want %s", tc.err, got, tc.code)
		}
	}
	for _, tc := range []struct {
		o    Outcome
		code mqtt.ReasonCode
		ok   bool
	}{
		{Outcome{}, mqtt.Success, true}, {Outcome{Code: mqtt.NoMatchingSubscribers}, mqtt.NoMatchingSubscribers, true},
		{Outcome{Code: mqtt.QuotaExceeded}, mqtt.QuotaExceeded, true}, {Outcome{Err: ErrRefused(mqtt.QuotaExceeded, "")}, mqtt.QuotaExceeded, true},
		{Outcome{Err: ErrUnavailable}, 0, false}, {Outcome{Err: ErrRefused(mqtt.Success, "")}, 0, false},
		{Outcome{Code: mqtt.KeepAliveTimeout}, mqtt.ImplementationSpecificError, true}, {Outcome{Code: mqtt.GrantedQoS1}, mqtt.Success, true},
	} {
		got, err := publishCode(tc.o, mqtt.TypePuback)
		if got != tc.code || (err == nil) != tc.ok {
			t.Errorf("PUBACK for %+v is %s, %v", tc.o, got, err)
		}
	}
	for err, code := range map[error]mqtt.ReasonCode{
		qos.ErrTooManyIDs: mqtt.ReceiveMaximumExceeded, qos.ErrAliasInvalid: mqtt.TopicAliasInvalid,
		qos.ErrAliasUnknown: mqtt.ProtocolError, qos.ErrWrongAck: mqtt.ProtocolError,
	} {
		if c := causeOfInput(err); c.code != code || c.kind != closeProtocol {
			t.Errorf("%v: %+v", err, c)
		}
	}
	if c := causeOfError(fmt.Errorf("x: %w", ErrStale), ""); c.kind != closeTakeover {
		t.Errorf("%+v", c)
	}
}

func TestConfigValidate(t *testing.T) {
	good := DefaultConfig()
	if err := good.Validate(); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*Config){
		"timeout": func(c *Config) { c.ConnectTimeout = 0 }, "qos": func(c *Config) { c.MaxQoS = 3 },
		"packet": func(c *Config) { c.MaxPacketSize = 10 }, "keepalive": func(c *Config) { c.MaxKeepAlive = 24 * time.Hour },
		"expiry": func(c *Config) { c.MaxSessionExpiry = -1 }, "connections": func(c *Config) { c.MaxConnections = -1 },
		"receive maximum": func(c *Config) { c.ReceiveMaximum = 0 }, "outbox": func(c *Config) { c.OutboxBytes = 0 },
	} {
		c := DefaultConfig()
		change(&c)
		if err := c.Validate(); !errors.Is(err, ErrConfig) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRemaining(t *testing.T) {
	for _, tc := range []struct {
		expiry uint32
		waited time.Duration
		left   uint32
		ok     bool
	}{
		{10, 0, 10, true}, {10, 500 * time.Millisecond, 10, true}, {10, 501 * time.Millisecond, 9, true}, {10, time.Second, 9, true}, {10, 9999 * time.Millisecond, 1, true},
		{10, 10 * time.Second, 0, false}, {0, 0, 0, false}, {10, -time.Hour, 10, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var o outgoing
			o.init(&command.Message{HasExpiry: true, Expiry: tc.expiry}, 1, false, nil)
			o.expireIn((&node{start: time.Now()}).lifeLeft(o.msg, -int64(tc.waited)))
			if o.Expiry != tc.left || o.expired == tc.ok {
				t.Errorf("%d s after %v: %d %v, want %d %v", tc.expiry, tc.waited, o.Expiry, !o.expired, tc.left, tc.ok)
			}
		})
	}
}

// A completion that is called twice, against the contract, harms nobody.
func TestCompletionCalledTwice(t *testing.T) {
	c := newParts(t, mqtt.V311, 1)
	in := &inbound{deps: &c.deps}
	in.attachLocked(nil)
	done := in.completion(in.acks.Add(owed{Ack: qos.Ack{Kind: qos.Puback, PacketID: 1}}), owed{Ack: qos.Ack{Kind: qos.Puback, PacketID: 1}})
	done(Outcome{})
	done(Outcome{Err: ErrUnavailable})
	if c.life.isClosing() || c.writer.out.Len() != 4 {
		t.Errorf("%+v, %d bytes", c.life.cause, c.writer.out.Len())
	}
}

// TestNoDisconnectBeforeConnack: who loses the session before the CONNACK has left hears nothing.
// v5:MQTT-3.14.0-1
func TestNoDisconnectBeforeConnack(t *testing.T) {
	for _, welcomed := range []bool{false, true} {
		c := newParts(t, mqtt.V5, 1)
		c.life.advanceLocked(connackQueued)
		c.writer.writing = true // as if the goroutine were about to begin
		c.writer.appendLocked(&mqtt.Connack{})
		if welcomed {
			c.writer.takeBatch()
		}
		c.life.close(causeOf(closeTakeover, "taken over"))
		if _, more := c.writer.takeBatch(); more != welcomed {
			t.Errorf("CONNACK sent: %v, DISCONNECT: %v", welcomed, more)
		}
	}
}

// TestNobodyIsMissed_I27: who ends all connections finds also those that get their session meanwhile.
func TestNobodyIsMissed_I27(t *testing.T) {
	s := NewServer(DefaultConfig(), Backend{}, nil, nil)
	attach := func(id string) *Conn {
		c := &Conn{srv: s, params: connParams{ref: command.SessionRef{SessionKey: command.SessionKey{ClientID: id}, Epoch: 1}}}
		s.reg.begin(c.params.ref.SessionKey)
		s.reg.attach(c.params.ref.SessionKey, c)
		return c
	}
	for i := range 1000 {
		attach(fmt.Sprint(i))
	}
	for i := range 2000 {
		c := &Conn{srv: s, params: connParams{ref: command.SessionRef{SessionKey: command.SessionKey{ClientID: "c"}, Epoch: uint64(i + 1)}}}
		s.handshakes[c] = struct{}{}
		s.reg.begin(c.params.ref.SessionKey)
		found := make(chan bool)
		go func() { found <- slices.Contains(s.conns(), c) }()
		for range i % 100 {
			runtime.Gosched()
		}
		s.reg.attach(c.params.ref.SessionKey, c)
		s.pendingDone(c)
		if !<-found {
			t.Fatalf("a connection was missed, try %d", i)
		}
	}
}

// TestLocalIDsMoveWithTheEpoch_I17: the packet ids of what belongs to the connection begin elsewhere than on the last one, also where the first such
// message finds no room.
func TestLocalIDsMoveWithTheEpoch_I17(t *testing.T) {
	c := &newParts(t, mqtt.V311, 1).sender
	c.params.durable = true
	pid, err := c.win.Send(1, 1)
	if err != nil {
		t.Fatal(err)
	}
	var m outgoing
	m.init(&command.Message{Topic: []byte("t")}, 2, false, nil)
	if blocked, _ := c.sendLocked(&m, c.rights.Load()); !blocked {
		t.Fatal("sent into a full window")
	}
	if _, err := c.win.Puback(pid); err != nil {
		t.Fatal(err)
	}
	if blocked, res := c.sendLocked(&m, c.rights.Load()); blocked || res != 0 || m.PacketID == qos.FirstLocalID {
		t.Errorf("%d, packet id %d", res, m.PacketID)
	}
}
