package web

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// Influx is the target influx.
type Influx struct {
	server
	point        *config.Influx
	write        string // URL
	tags, fields []string
	// written says that the server has accepted a write, so that it knows the organization and the bucket.
	written bool
	// proven is the last status and text other than 204 that post has verified.
	proven string
	// partial is the URL for the partial writes of version 3. It is empty if the server is known to have none.
	partial string
}

var _ sink.Sink = (*Influx)(nil)

// NewInflux makes the sink for the version that the keys imply.
func NewInflux(keys *config.Influx) *Influx {
	to, query := keys.Base.JoinPath("write"), keys.Base.Query()
	if keys.Bucket != "" {
		to = keys.Base.JoinPath("api/v2/write")
		query.Set("precision", "ns")
	}
	for name, value := range map[string]string{
		"db": keys.Database, "rp": keys.RetentionPolicy, "org": keys.Org, "bucket": keys.Bucket,
	} {
		if value != "" {
			query.Set(name, value)
		}
	}
	to.RawQuery = query.Encode()
	x := &Influx{
		server: newServer(&keys.Web), point: keys, write: to.String(),
		tags: keys.Tags.Names(), fields: keys.Fields.Names(),
	}
	x.explains, x.partial = true, partialURL(keys)
	return x
}

// Render makes a line of the line protocol. Tags and fields that are nil are left out.
func (x *Influx) Render(in *rule.Input) (any, error) {
	var l line
	measurement, err := x.point.Measurement.Name(in, "")
	l.fail(err)
	l.measurement(measurement)
	for _, name := range x.tags {
		v, err := x.point.Tags[name].Eval(in)
		l.fail(err)
		if text, constant := x.point.Tags[name].Constant(); constant {
			v = text
		}
		l.tag(name, v)
	}
	fields, err := x.fieldsOf(in)
	l.fail(err)
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		v := fields[name]
		if slices.Contains(x.point.Floats, name) {
			v, err = asNumber(name, v)
			l.fail(err)
		}
		l.field(name, v, slices.Contains(x.point.Integers, name))
	}
	at, err := x.timeOf(in)
	l.fail(err)
	return l.end(at)
}

func (x *Influx) timeOf(in *rule.Input) (time.Time, error) {
	if x.point.Time == nil || x.point.Time.Expression() == "time" {
		// Two points of one series and time would become one.
		return in.Time.Add(in.Fraction()), nil
	}
	v, err := x.point.Time.Eval(in)
	if err != nil {
		return time.Time{}, err
	}
	return asTime(v)
}

func asTime(v any) (time.Time, error) {
	switch v := v.(type) {
	case time.Time:
		return v, nil
	case string:
		return parseTime(v)
	default:
		return time.Time{}, fmt.Errorf("time is %T: use a time, RFC 3339 or fromUnix(SECONDS)", v)
	}
}

// asNumber returns nil or a number, which may have come as text. Other text would make the field a string.
func asNumber(field string, v any) (any, error) {
	if v == nil {
		return nil, nil
	}
	text, err := rule.Text(v)
	if err != nil {
		return nil, err
	}
	switch n, err := rule.Raw(text).Decode(); n.(type) {
	case int, float64, json.Number:
		return n, nil
	case nil:
		if err == nil {
			return nil, nil
		}
	}
	return nil, fmt.Errorf("the field %s is not a number: %.40q", field, text)
}

// parseTime reads RFC 3339, also with a space for the T and with a zone that has no colon.
func parseTime(text string) (time.Time, error) {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07"} {
		if at, err := time.Parse(layout, strings.Replace(text, " ", "T", 1)); err == nil {
			return at, nil
		}
	}
	return time.Time{}, fmt.Errorf(`%.40q is no RFC 3339 time: use date(TEXT, LAYOUT, ZONE)`, text)
}

// Store writes all lines. After a partial write the good ones are written again, which changes nothing.
func (x *Influx) Store(ctx context.Context, batch []*sink.Record) error {
	err := x.post(ctx, lines(batch...))
	x.written = x.written || err == nil
	if sink.IsRejection(err) && !x.written {
		// If a write without points fails in the same way, no point is to blame.
		if empty := x.post(ctx, nil); empty != nil && empty.Error() == err.Error() {
			return sink.Refuse(err)
		}
	}
	if sink.IsRejection(err) && len(batch) > 1 && x.partial != "" {
		return x.storeGoodLines(ctx, batch, err)
	}
	return err
}

func lines(batch ...*sink.Record) (body []byte) {
	for _, r := range batch {
		body = append(append(body, r.Data.(string)...), '\n')
	}
	return body
}

func plainText() map[string]string { return map[string]string{"content-type": "text/plain"} }

var (
	// complaint finds the report of a partial write, after emptyMember has removed the likes of "failed": 0.
	complaint   = regexp.MustCompile(`(?i)partial|fail|error|invalid|reject|drop|unable`)
	emptyMember = regexp.MustCompile(`"\w+"\s*:\s*(0|null|false|""|\[\])`)
)

// post writes lines. InfluxDB confirms them with 204. Some compatible servers send 200, but so does a proxy that has no
// route, so any other success counts only if it reports no failure and the server rejects an invalid line.
func (x *Influx) post(ctx context.Context, body []byte) error {
	res, answer, err := x.exchange(ctx, http.MethodPost, x.write, plainText(), body)
	if err != nil {
		return err
	}
	if err := x.judge(res, answer); err != nil || res.StatusCode == http.StatusNoContent {
		return err
	}
	text := message.Line(string(answer))
	if complaint.Match(emptyMember.ReplaceAll(answer, nil)) {
		return fmt.Errorf("%s: %d instead of 204: %s", x.name, res.StatusCode, text)
	}
	if x.proven == res.Status+text {
		return nil
	}
	err = x.send(ctx, http.MethodPost, x.write, plainText(), []byte("flotilla-check\n"))
	if sink.IsRejection(err) {
		x.proven = res.Status + text
		return nil
	}
	return cmp.Or(err, sink.Refuse(fmt.Errorf("%s: %d even for an invalid line, so this is not InfluxDB", x.name, res.StatusCode)))
}
