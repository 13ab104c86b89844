package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/lib/bytesize"
)

// errEnoughPackets ends a trace that has printed --count packets.
var errEnoughPackets = errors.New("enough packets")

func (a *app) traceCommand() *cli.Command {
	return &cli.Command{
		Name: "trace", Usage: "stream the MQTT packets of a client, a topic or an address", Category: categoryLook,
		Flags: append(commonFlags(),
			&cli.StringFlag{Name: "client", Usage: "`ID`: trace the connections with this client ID"},
			&cli.StringFlag{Name: "topic", Aliases: []string{"t"}, Usage: "`FILTER`: trace the matching messages and " +
				"subscriptions, with their acknowledgements"},
			&cli.StringFlag{Name: "address", Usage: "`IP|CIDR`: trace the connections from this address or network"},
			&cli.BoolFlag{Name: "payloads", Usage: "show the beginning of each payload"},
			&cli.StringFlag{Name: "payload-bytes", Value: "256", Usage: "`SIZE`: how much of each payload to show, " +
				"at most 16KiB; implies --payloads"},
			&cli.StringFlag{Name: "duration", Value: "5m", Usage: "`TIME`: end the trace after this time, at most 1h"},
			&cli.StringFlag{Name: "max-bytes", Value: "16MiB", Usage: "`SIZE`: end the trace when its JSON records " +
				"reach this size, at most 256MiB"},
			&cli.IntFlag{Name: "count", Aliases: []string{"n"}, Usage: "`N`: exit after this many packets; 0 means no limit"}),
		Description: "The trace runs on all nodes, so it follows a client that reconnects elsewhere. It includes\n" +
			"open connections and refused CONNECTs. A packet must match all of --client, --topic and\n" +
			"--address that are given. Passwords and authentication data are never shown.\n" +
			"If you read too slowly, records are dropped and counted; clients do not wait.\n" +
			"Tracing needs the role operator, and is written to the audit log.\n\n" +
			"  flotilla trace --client dev-7\n" +
			"  flotilla trace --topic 'plant/+/alarm' --payloads --duration 30m\n" +
			"  flotilla trace --address 10.0.7.0/24 -o json > trace.jsonl",
		Action: a.call(0, 0, a.trace),
	}
}

func traceQuery(c *cli.Context) (q view.TraceQuery, err error) {
	for _, name := range []string{"client", "topic", "address"} {
		if c.IsSet(name) && c.String(name) == "" { // an unset shell variable must not widen the trace
			return q, usagef("--%s is empty", name)
		}
	}
	q = view.TraceQuery{Client: c.String("client"), Topic: c.String("topic"), Address: c.String("address")}
	if q == (view.TraceQuery{}) {
		return q, usagef("flotilla trace needs --client, --topic or --address")
	}
	if q.Duration, err = config.ParseDuration(c.String("duration")); err != nil || q.Duration < time.Second || q.Duration > view.TraceMaxDuration {
		return q, usagef("--duration %s: expected a duration from 1s to 1h", c.String("duration"))
	}
	if q.MaxBytes, err = bytesize.Parse(c.String("max-bytes")); err != nil || q.MaxBytes < view.TraceMinBytes || q.MaxBytes > view.TraceMaxBytes {
		return q, usagef("--max-bytes %s: expected a size from 1KiB to 256MiB", c.String("max-bytes"))
	}
	if c.Bool("payloads") || c.IsSet("payload-bytes") && !c.IsSet("payloads") {
		n, err := bytesize.Parse(c.String("payload-bytes"))
		if err != nil || n < 1 || n > view.TraceMaxPayloadBytes {
			return q, usagef("--payload-bytes %s: expected a size from 1 to 16KiB", c.String("payload-bytes"))
		}
		q.PayloadBytes = int(n)
	}
	return q, nil
}

func (a *app) trace(ctx context.Context, ad *admin) error {
	q, err := traceQuery(ad.c)
	if err != nil {
		return err
	}
	count, packets := ad.c.Int("count"), 0
	if count < 0 {
		return usagef("--count %d must not be negative", count)
	}
	err = ad.api.Trace(ctx, q, func(r view.TraceRecord) error {
		if err := ad.printTraceRecord(&r); err != nil {
			return err
		}
		switch {
		case r.Type == view.TracePacketSeen:
			if packets++; packets == count {
				return errEnoughPackets
			}
		case r.Type != view.TraceEnded:
		case r.Reason == view.TraceEndRevoked:
			return failf(exitAuth, "the trace ended early: %s", r.Message)
		case r.Reason == view.TraceEndShutdown:
			return traceLost(fmt.Errorf("the trace ended early: %s", r.Message))
		case count > 0:
			return failf(exitTimeout, "the trace ended after %d of %d packets", packets, count)
		}
		return nil
	})
	switch {
	case errors.Is(err, errEnoughPackets):
		return nil
	case errors.Is(err, client.ErrTraceBroken):
		return traceLost(err)
	}
	return err
}

func traceLost(err error) error {
	return &codedError{code: exitUnreachable, err: err, hint: "start a new trace on another node with --endpoint"}
}

func (ad *admin) printTraceRecord(r *view.TraceRecord) error {
	var line string
	switch {
	case ad.structured():
		raw, err := json.Marshal(r)
		if err != nil {
			return fmt.Errorf("encode the record: %w", err)
		}
		if ad.format == "yaml" {
			_, _ = fmt.Fprintln(ad.app.out, "---") // printRaw reports a broken output
			return ad.printRaw(raw)
		}
		line = printableJSON(raw)
	case ad.format == "name" && r.Packet != nil:
		line = printable(r.Packet.Type)
	case ad.format == "name":
		line = printable(r.Type)
	default:
		line = traceLine(r, ad.format == "wide")
	}
	_, err := fmt.Fprintln(ad.app.out, line)
	return err
}

// traceWords builds a line of key=value words.
type traceWords struct{ strings.Builder }

func (w *traceWords) put(key string, value any, present bool) {
	if !present {
		return
	}
	text := fmt.Sprint(value)
	switch v := value.(type) {
	case string:
		text = traceWord(v)
	case float64: // a number of Fields
		text = strconv.FormatFloat(v, 'f', -1, 64)
	case []any:
		for _, item := range v {
			w.put(key, item, true)
		}
		return
	}
	w.WriteString(" " + key + "=" + text)
}

// traceWord quotes a text that a client has chosen, unless it is plainly one word.
func traceWord(s string) string {
	if q := strconv.Quote(s); s == "" || q[1:len(q)-1] != s || strings.Contains(s, " ") {
		return q
	}
	return s
}

// traceLine is a record for people. wide adds the address, the connection and the size to every packet.
func traceLine(r *view.TraceRecord, wide bool) string {
	var w traceWords
	w.WriteString(r.At.Local().Format("15:04:05.000") + " " + dash(r.Node))
	if r.Connection == 0 {
		w.WriteString(" # " + r.Type)
		w.put("nodes", strings.Join(r.Nodes, ","), len(r.Nodes) > 0)
		w.put("dropped", r.Dropped, r.Dropped > 0)
		return printable(w.String() + ": " + r.Message)
	}
	p := r.Packet
	if w.WriteString(" " + traceWord(r.Client)); p == nil {
		w.WriteString(" --  closed")
		w.put("reason", r.Reason, true)
		w.put("msg", r.Message, r.Message != "")
	} else {
		_, _ = fmt.Fprintf(&w, " %-3s %s", r.Direction, p.Type)
		w.packet(p)
		w.put("bytes", p.Bytes, wide)
	}
	w.put("tenant", r.Tenant, r.Tenant != "")
	w.put("peer", r.Peer, wide || p == nil || p.Type == "CONNECT")
	w.put("connection", r.Connection, wide)
	return printable(w.String())
}

func (w *traceWords) packet(p *view.TracePacket) {
	w.put("id", p.PacketID, p.PacketID != 0)
	w.put("dup", true, p.Dup)
	if code := p.ReasonCode; code != nil && (*code != 0 || p.Type == "CONNACK") {
		w.put("code", fmt.Sprintf("0x%02X", *code), true)
		w.put("reason", p.Reason, true)
	}
	for _, f := range p.Filters {
		w.put("filter", f.Filter, true)
		if f.QoS != nil {
			w.put("qos", *f.QoS, true)
		}
		w.put("no_local", true, f.NoLocal)
		w.put("retain_as_published", true, f.RetainAsPublished)
		w.put("retain_handling", f.RetainHandling, f.RetainHandling != 0)
	}
	for _, result := range p.Results {
		w.put("result", result, true)
	}
	if p.Type == "PUBLISH" {
		w.message("", p.Message)
	}
	for _, name := range slices.Sorted(maps.Keys(p.Fields)) {
		w.put(name, p.Fields[name], true)
	}
	if p.Type == "CONNECT" {
		w.message("will_", p.Message)
	}
}

func (w *traceWords) message(prefix string, m *view.TraceMessage) {
	if m == nil {
		return
	}
	w.put(prefix+"topic", m.Topic, true)
	w.put(prefix+"qos", m.QoS, true)
	w.put(prefix+"retain", true, m.Retain)
	w.put(prefix+"payload_bytes", m.PayloadBytes, true)
	w.put(prefix+"payload", m.Payload, m.Payload != "")
	if raw, err := base64.StdEncoding.DecodeString(m.PayloadBase64); err == nil {
		w.put(prefix+"payload_hex", fmt.Sprintf("%x", raw), len(raw) > 0)
	}
	w.put(prefix+"truncated", true, m.Truncated)
}
