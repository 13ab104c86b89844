package snclient

import (
	"net"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

// script plays the gateway, packet by packet, in simulated time.
type script struct {
	t    *testing.T
	c    *Client
	conn net.Conn
	sent chan mqttsn.Packet // what the client has sent

	mu  sync.Mutex
	got []Message
}

func play(t *testing.T, opt Options, fn func(s *script)) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{t: t, sent: make(chan mqttsn.Packet, 100)}
		opt.ClientID = "dev"
		opt.OnMessage = func(m Message) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.got = append(s.got, m)
		}
		s.c = New(s.dial(), opt)
		defer s.c.Close()
		fn(s)
		s.silent()
	})
}

// dial returns a new connection to the gateway. net.Pipe keeps the boundaries of writes that fit the buffer.
func (s *script) dial() net.Conn {
	ours, theirs := net.Pipe()
	s.conn = ours
	go func() {
		for {
			buf := make([]byte, 512)
			n, err := ours.Read(buf)
			if err != nil {
				return
			}
			p, err := mqttsn.Decode(buf[:n])
			if err != nil {
				s.t.Errorf("the client sent %x: %v", buf[:n], err)
			}
			s.sent <- p
		}
	}()
	return theirs
}

// call starts fn, and returns a function that waits for its result.
func call(fn func() error) func() error {
	done := make(chan error, 1)
	go func() { done <- fn() }()
	return func() error { return <-done }
}

func (s *script) send(packets ...mqttsn.Packet) {
	s.t.Helper()
	for _, p := range packets {
		b, err := mqttsn.Encode(p)
		s.must(err)
		_, err = s.conn.Write(b)
		s.must(err)
		synctest.Wait()
	}
}

func (s *script) expect(packets ...mqttsn.Packet) {
	s.t.Helper()
	for _, want := range packets {
		select {
		case got := <-s.sent:
			if !reflect.DeepEqual(got, want) {
				s.t.Fatalf("the client sent %v %+v, want %v %+v", got.Type(), got, want.Type(), want)
			}
		case <-time.After(time.Hour):
			s.t.Fatalf("the client did not send %v %+v", want.Type(), want)
		}
	}
}

func (s *script) silent() {
	s.t.Helper()
	synctest.Wait()
	if len(s.sent) > 0 {
		p := <-s.sent
		s.t.Fatalf("the client sent an unexpected %v %+v", p.Type(), p)
	}
}

func (s *script) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// answer runs fn, which must send request, and answers it.
func (s *script) answer(fn func() error, request, answer mqttsn.Packet) error {
	s.t.Helper()
	result := call(fn)
	s.expect(request)
	s.send(answer)
	return result()
}

func (s *script) connect() {
	s.t.Helper()
	s.must(s.answer(func() error { return s.c.Connect(s.t.Context()) }, &mqttsn.Connect{
		ProtocolID: 1, ClientID: "dev", CleanSession: s.c.opt.CleanSession, Duration: uint16(s.c.opt.KeepAlive / time.Second),
	}, &mqttsn.Connack{}))
}

func (s *script) publish(m Message) func() error {
	return call(func() error { return s.c.Publish(s.t.Context(), m) })
}

// received checks the messages since the last call, each given as "topic payload".
func (s *script) received(want ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	var got []string
	for _, m := range s.got {
		got = append(got, m.Topic+" "+string(m.Payload))
	}
	if s.got = nil; !reflect.DeepEqual(got, want) {
		s.t.Fatalf("the application got %q, want %q", got, want)
	}
}
