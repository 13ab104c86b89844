package dead

import (
	"errors"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func newBox(t *testing.T, script connecttest.Script) (*Box, *connecttest.Broker) {
	cluster := connecttest.StartBroker(t, script)
	box := NewBox(connecttest.Load(t, cluster.URL, "{from: a, to: none}"))
	t.Cleanup(box.Close)
	return box, cluster
}

func letters(payloads ...string) (all []flow.Letter) {
	for _, payload := range payloads {
		all = append(all, flow.Letter{Message: connecttest.Message(payload), Reason: "bad"})
	}
	return all
}

func TestLetterRestoresItsMessage(t *testing.T) {
	sent := letters("\xff")[0]
	sent.Client, sent.Retain, sent.Props.ContentType = "sensor", true, "x/y"
	sent.Username = "alice"
	sent.Add("unit", "C")
	sent.Add(propUsername, "own")
	p, err := encode("$dead/c/-", sent)
	if err != nil || p.Retain || p.HasExpiry {
		t.Fatalf("%+v: %v", p, err)
	}
	m := message.FromPublish(p, time.Now())
	m.Take(propKept)
	m.Receipt = nil
	if got := decode(m); !reflect.DeepEqual(got, sent) {
		t.Errorf("got %+v (%s), want %+v", got.Message, got.Reason, sent.Message)
	}
}

func TestKeepReturnsTheLettersThatAreNotDurable(t *testing.T) {
	for code, want := range map[mqtt.ReasonCode]string{
		mqtt.QuotaExceeded: "retry", mqtt.NoMatchingSubscribers: "retry", mqtt.NotAuthorized: "refused",
		mqtt.PayloadFormatInvalid: "dead",
	} {
		box, _ := newBox(t, connecttest.Pubacks(map[string]mqtt.ReasonCode{"2": code}))
		all := letters("1", "2", "3")
		rest, err := box.Keep(t.Context(), all)
		if got := connecttest.Class(err); got != want || !slices.Equal(rest, all[1:2]) {
			t.Errorf("%s: %s with %d letters left, want %s: %v", code, got, len(rest), want, err)
		}
		if box.exists == (code == mqtt.NoMatchingSubscribers) {
			t.Errorf("%s: the session counts as existing: %t", code, box.exists)
		}
	}
}

func TestKeepShortensARejectedTopic(t *testing.T) {
	box, cluster := newBox(t, connecttest.Script{Reply: func(p mqtt.Packet) []mqtt.Packet {
		if p, ok := p.(*mqtt.Publish); ok && strings.HasSuffix(string(p.Topic), "/a/b") {
			return []mqtt.Packet{&mqtt.Puback{PacketID: p.PacketID, Code: mqtt.TopicNameInvalid}}
		}
		return nil
	}})
	if rest, err := box.Keep(t.Context(), letters("1")); err != nil || len(rest) > 0 {
		t.Fatalf("%d letters left: %v", len(rest), err)
	}
	got := cluster.Published()
	if len(got) != 2 || got[0].Topic != "$dead/c/a/b" || got[1].Topic != "$dead/c/-" {
		t.Errorf("published %+v", got)
	}
	if first := cluster.ClientIDs()[0]; first != "connector-c.dead" {
		t.Errorf("%s connected before the session existed", first)
	}
}

// inbox is a cluster whose session has the letters 1 and 2, and one that is newer than any reader.
func inbox(t *testing.T) connecttest.Script {
	replies := []mqtt.Packet{&mqtt.Connack{}}
	for i, l := range letters("1", "2", "new") {
		kept := time.Now().Add(-time.Hour)
		if i == 2 {
			kept = time.Now().Add(clockSlack - time.Second)
		}
		l.Add(propKept, kept.Format(time.RFC3339Nano))
		props, err := l.Props.Append(nil)
		if err != nil {
			t.Fatal(err)
		}
		replies = append(replies, &mqtt.Publish{
			QoS: 1, PacketID: uint16(i + 1), Topic: []byte("$dead/c/a"), Payload: l.Payload, Props: props,
		})
	}
	return connecttest.Script{Reply: func(p mqtt.Packet) []mqtt.Packet {
		if p.Type() == mqtt.TypeConnect {
			return replies
		}
		return nil
	}}
}

func TestListRemovesNothing(t *testing.T) {
	box, cluster := newBox(t, inbox(t))
	var got string
	all, err := box.List(t.Context(), func(l flow.Letter) error {
		got += string(l.Payload)
		return nil
	})
	if err != nil || !all || got != "12" || len(cluster.Acked()) > 0 {
		t.Errorf("listed %q, all %t, acknowledged %v: %v", got, all, cluster.Acked(), err)
	}
}

func TestTakeRemovesOnlyWhatWasUsed(t *testing.T) {
	box, cluster := newBox(t, inbox(t))
	n, err := box.Take(t.Context(), func(*message.Message) error { return nil })
	if err != nil || n != 2 || !slices.Equal(cluster.Acked(), []uint16{1, 2}) {
		t.Errorf("took %d, acknowledged %v: %v", n, cluster.Acked(), err)
	}
	box, cluster = newBox(t, inbox(t))
	n, err = box.Take(t.Context(), func(*message.Message) error { return io.ErrClosedPipe })
	if !errors.Is(err, io.ErrClosedPipe) || n != 0 || len(cluster.Acked()) > 0 {
		t.Errorf("after a failure: took %d, acknowledged %v: %v", n, cluster.Acked(), err)
	}
}
