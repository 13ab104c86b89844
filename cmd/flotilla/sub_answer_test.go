package main

import (
	"bytes"
	"net"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// fakeQueue sends its messages after the SUBACK, and records what the worker does.
type fakeQueue struct {
	version  mqtt.Version
	messages []*mqtt.Publish
	code     mqtt.ReasonCode // of the PUBACK for an answer
	hangUp   bool            // close the connection instead of that PUBACK
}

func (q fakeQueue) serve(l net.Listener) (seen []string) {
	conn, err := l.Accept()
	if err != nil {
		return nil
	}
	defer conn.Close()
	r := mqtt.NewReader(conn, mqtt.Limits{})
	say := func(p mqtt.Packet) {
		b, _ := mqtt.Append(nil, q.version, p)
		_, _ = conn.Write(b)
	}
	for {
		p, err := r.Next()
		if err != nil {
			return seen
		}
		switch p := p.(type) {
		case *mqtt.Connect:
			r.SetVersion(q.version)
			say(&mqtt.Connack{})
		case *mqtt.Subscribe:
			say(&mqtt.Suback{PacketID: p.PacketID, Codes: []mqtt.ReasonCode{1}})
			for _, m := range q.messages {
				say(m)
			}
		case *mqtt.Unsubscribe:
			seen = append(seen, "unsubscribe")
			say(&mqtt.Unsuback{PacketID: p.PacketID, Codes: []mqtt.ReasonCode{0}})
		case *mqtt.Publish:
			seen = append(seen, string(p.Topic)+" "+string(p.Payload))
			if q.hangUp {
				return seen
			}
			say(&mqtt.Puback{PacketID: p.PacketID, Code: q.code})
		case *mqtt.Pingreq:
			say(&mqtt.Pingresp{})
		case *mqtt.Disconnect:
			return seen
		}
	}
}

func TestSubAnswers(t *testing.T) {
	const first, second = "$queue/answer/a-1", "$queue/answer/a-2"
	message := func(id uint16, payload, answer string) *mqtt.Publish {
		p := &mqtt.Publish{Topic: []byte("jobs"), Payload: []byte(payload), QoS: byte(min(id, 1)), PacketID: id}
		if answer != "" {
			p.Props = terms.WithAnswer(nil, answer)
		}
		return p
	}
	v5 := func(messages ...*mqtt.Publish) fakeQueue { return fakeQueue{version: mqtt.V5, messages: messages} }
	v3 := func(messages ...*mqtt.Publish) fakeQueue { return fakeQueue{version: mqtt.V311, messages: messages} }
	job := []*mqtt.Publish{message(1, "x", first)}
	answered := []string{"unsubscribe", first + " done"}
	for name, tc := range map[string]struct {
		queue       fakeQueue
		out, errOut string
		seen        []string
		fails       bool
	}{
		"MQTT 5":         {queue: v5(job...), out: "x\n", seen: answered},
		"MQTT 3":         {queue: v3(message(1, first+"\nx\ny", "")), out: "x\ny\n", seen: answered},
		"MQTT 3, no job": {queue: v3(message(1, "x\ny", "")), out: "x\ny\n"},
		"QoS 0":          {queue: v5(message(0, "x", first)), out: "x\n"},
		"another topic":  {queue: v5(message(1, "x", "door/open")), out: "x\n"},
		"beyond the count": {
			queue: v5(job[0], message(2, "y", second)), out: "x\n", seen: []string{"unsubscribe", first + " done", second + " release"},
		},
		"late": {
			queue: fakeQueue{version: mqtt.V5, messages: job, code: mqtt.NoMatchingSubscribers},
			out:   "x\n", errOut: "too late", seen: answered,
		},
		"refused": {
			queue: fakeQueue{version: mqtt.V5, messages: job, code: mqtt.NotAuthorized},
			out:   "x\n", errOut: "refused the answer", seen: answered, fails: true,
		},
		"no PUBACK": {
			queue: fakeQueue{version: mqtt.V5, messages: job, hangUp: true},
			out:   "x\n", errOut: "can run again", seen: answered, fails: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			seen := make(chan []string, 1)
			go func() { seen <- tc.queue.serve(l) }()
			args := strings.Fields("flotilla sub -q 1 -t $share/work/jobs -C 1 -W 30s --answer done -b mqtt://" + l.Addr().String())
			if tc.queue.version != mqtt.V5 {
				args = append(args, "--mqtt-version", "3.1.1")
			}
			var out, errOut bytes.Buffer
			code := run(t.Context(), args, strings.NewReader(""), &out, &errOut)
			_ = l.Close()
			if (code != exitOK) != tc.fails || out.String() != tc.out || !strings.Contains(errOut.String(), tc.errOut) {
				t.Errorf("exit code %d, %q, %q; want failure %t, %q, %q", code, &out, &errOut, tc.fails, tc.out, tc.errOut)
			}
			if diff := cmp.Diff(tc.seen, <-seen); diff != "" {
				t.Errorf("the broker saw (-want +got):\n%s", diff)
			}
		})
	}
}

func TestSubRefusesUnusableAnswer(t *testing.T) {
	for args, want := range map[string]string{
		"-q 1 --answer finished":                      `answer with "done"`,
		"-q 0 --answer done":                          "-q 1",
		"-q 1 --answer done -b mqtt-sn://127.0.0.1:1": "MQTT-SN",
	} {
		var out, errOut bytes.Buffer
		code := run(t.Context(), strings.Fields("flotilla sub -t $share/work/jobs "+args), strings.NewReader(""), &out, &errOut)
		if code != exitUsage || !strings.Contains(errOut.String(), want) {
			t.Errorf("%s: exit code %d, %q; want %d, %q", args, code, &errOut, exitUsage, want)
		}
	}
}
