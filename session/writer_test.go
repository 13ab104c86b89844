package session

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// release lets the writer take the outbox.
func (p *parts) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.life.advanceLocked(connackQueued)
	p.writer.flushLocked()
}

func TestWriterSendsHeldPacketsInOneWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParts(t, mqtt.V311, 1)
		p.writer.appendLocked(&mqtt.Connack{})
		p.writer.appendAckLocked(mqtt.TypePuback, 7, mqtt.NoMatchingSubscribers, "")
		if p.writer.flushLocked(); p.writer.writing {
			t.Fatal("the writer runs while the CONNACK is held")
		}
		p.release()
		got := make([]byte, 64)
		n, _ := p.client.Read(got)
		p.life.join()
		if want := []byte{0x20, 2, 0, 0, 0x40, 2, 0, 7}; !bytes.Equal(got[:n], want) || p.writes != 1 || p.life.connack != connackSent {
			t.Errorf("% x in %d writes, CONNACK state %d", got[:n], p.writes, p.life.connack)
		}
	})
}

func TestWriterTimesOutOnlyWithoutProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParts(t, mqtt.V311, 1)
		p.writer.out.Add(make([]byte, 100))
		p.release()
		for range 10 {
			if time.Sleep(p.deps.cfg.WriteTimeout - time.Second); p.life.isClosing() {
				t.Fatal("a client that reads slowly was disconnected")
			}
			_, _ = p.client.Read(make([]byte, 1))
		}
		if p.life.join(); p.life.closeCause().kind != closeSlow {
			t.Errorf("the cause is %v", p.life.closeCause().kind)
		}
	})
}

func TestWriterLeavesTheInputToTheReaderAfterAnError(t *testing.T) {
	p := newParts(t, mqtt.V311, 1)
	_ = p.client.Close()
	p.writer.appendLocked(&mqtt.Connack{})
	p.release()
	if p.life.join(); p.life.isClosing() || p.life.lost.Load() == 0 || p.writer.out.Len() != 0 {
		t.Errorf("closing %v, lost at %d, %d bytes left", p.life.isClosing(), p.life.lost.Load(), p.writer.out.Len())
	}
}

func TestWriterDiscardsWaitingPacketsAtATakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParts(t, mqtt.V311, 1)
		p.life.connack = connackSent
		p.writer.appendLocked(&mqtt.Pingresp{})
		p.life.close(cause{kind: closeTakeover})
		if p.life.join(); p.writes != 0 {
			t.Errorf("%d writes after the takeover", p.writes)
		}
	})
}
