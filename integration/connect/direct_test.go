package connect

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/service"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// direct is a target that the test calls itself, without a cluster.
type direct struct {
	sink.Sink
	t *testing.T
}

func directTarget(t *testing.T, to string) direct {
	t.Helper()
	dir := t.TempDir()
	loader := config.Loader{
		Path:  write(t, dir+"/connect.yaml", ""),
		Files: []string{write(t, dir+"/c.yaml", "from: a/b\nto: "+to)},
	}
	all, err := loader.Load()
	must(t, err)
	target, err := service.NewSink(all.Connectors[0])
	must(t, err)
	t.Cleanup(target.Close)
	return direct{target, t}
}

// fixedMessage has an ID that depends only on the payload.
func fixedMessage(payload string) *message.Message {
	m := &message.Message{Topic: "a/b", Payload: []byte(payload)}
	m.SetID(message.FixedID(time.UnixMilli(1_700_000_000_123), payload, 0))
	return m
}

func (d direct) store(want string, payloads ...string) {
	d.t.Helper()
	var all []*message.Message
	for _, payload := range payloads {
		all = append(all, fixedMessage(payload))
	}
	d.storeMessages(want, all...)
}

// storeMessages stores one batch. want has one word for the outcome of each message.
func (d direct) storeMessages(want string, messages ...*message.Message) {
	d.t.Helper()
	var all, rendered []*sink.Record
	for i, m := range messages {
		data, err := d.Render(rule.NewInput(m, rule.FormatJSON))
		if all = append(all, &sink.Record{Data: data, Rejected: err}); err == nil {
			rendered = append(rendered, all[i])
		}
	}
	ctx, cancel := context.WithTimeout(d.t.Context(), harness.Patience)
	defer cancel()
	err := d.Store(ctx, rendered)
	var outcomes []string
	var reasons []error
	for _, r := range all {
		outcomes, reasons = append(outcomes, outcomeOf(r, err)), append(reasons, cmp.Or(r.Rejected, err))
	}
	if got := strings.Join(outcomes, " "); got != want {
		d.t.Errorf("got %s, want %s: %v", got, want, reasons)
	}
}

func outcomeOf(r *sink.Record, err error) string {
	switch {
	case r.Repeated:
		return "repeated"
	case r.Stored, err == nil && r.Rejected == nil:
		return "stored"
	case sink.IsCollision(r.Rejected):
		return "collision"
	case r.Rejected != nil, sink.IsRejection(err):
		return "dead"
	case sink.IsRefusal(err):
		return "refused"
	case sink.IsOutage(err):
		return "outage"
	default:
		return "retry"
	}
}

// check expects the result of check --online, and parts of what it reports.
func (d direct) check(ok bool, parts ...string) direct {
	d.t.Helper()
	var notes []string
	note := func(text string) { notes = append(notes, text) }
	if warner, is := d.Sink.(sink.Warner); is {
		warner.OnWarning(note)
	}
	ctx, cancel := context.WithTimeout(d.t.Context(), harness.Patience)
	defer cancel()
	err := d.Probe(sink.OnUnverified(sink.OnAdvice(ctx, note), note))
	if (err == nil) != ok {
		d.t.Errorf("the check returned %v", err)
	}
	contains(d.t, fmt.Sprint(err, notes), parts...)
	return d
}

// counted is a message with a publisher's own ID, so its time is the second of its arrival.
func counted(payload string, arrived int64) *message.Message {
	return &message.Message{Topic: "a/b", ID: "7", Payload: []byte(payload), Time: time.Unix(arrived, 0).UTC()}
}

// checkOnlyEqualRowsRepeat takes column types, each with a value and a different one.
func checkOnlyEqualRowsRepeat(t *testing.T, sql func(string) []string, open func(keys string) sink.Sink, cases [][3]string) {
	for n, c := range cases {
		t.Run(c[0], func(t *testing.T) {
			table := fmt.Sprint("equal", n)
			sql("create table " + table + " (id varchar(9) primary key, at timestamp(3) null, v " + c[0] + ")")
			d := direct{open("table: " + table + ", row: {id: =id, at: =time, v: '=payload[0]'}"), t}
			d.storeMessages("stored", counted("["+c[1]+"]", 1))
			d.storeMessages("repeated collision", counted("["+c[1]+"]", 2), counted("["+c[2]+"]", 1))
		})
	}
}
