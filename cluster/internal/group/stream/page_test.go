package stream

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func FuzzPage(f *testing.F) {
	golden := appendPage(nil, &state.StreamPage{
		Next: state.StreamPosition{Timeline: 1, Offset: 8}, Gap: 3, Now: 4, More: true,
		Messages: []state.Delivery{{Seq: 7, QoS: 2, ExpiresAt: 9, Msg: command.Message{Topic: []byte("t")}}},
	})
	p, err := decodePage(golden)
	if got := hex.EncodeToString(appendPage(nil, &p)); err != nil || got != "010803040101070209030a0174" {
		f.Fatalf("got %s, %v", got, err)
	}
	for n := range golden {
		if _, err := decodePage(golden[:n]); err == nil {
			f.Errorf("the first %d bytes were accepted", n)
		}
	}
	f.Add(golden)
	p.Numbering = p.Numbering.Jump(7, 1<<50)
	numbered := appendPage(nil, &p)
	if got, err := decodePage(numbered); err != nil || got.Numbering != p.Numbering ||
		hex.EncodeToString(numbered[len(golden):]) != "1000000000000000070004000000000000" {
		f.Fatalf("%x became %+v, %v", numbered, got, err)
	}
	f.Add(numbered)
	f.Fuzz(func(t *testing.T, b []byte) {
		p, _ := decodePage(b)
		b = appendPage(nil, &p)
		if again, err := decodePage(b); err != nil || !bytes.Equal(appendPage(nil, &again), b) {
			t.Errorf("%+v became %+v, %v", p, again, err)
		}
	})
}
