package web

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// Probe sends OPTIONS, which changes nothing, with the constant parts of a request. Many servers have no route
// for that method, and pass it to a login page or a default backend, so only a proxy's 407 is a failure.
func (h *Hook) Probe(ctx context.Context) error {
	r, query := &request{header: constants(h.hook.Headers)}, url.Values{}
	for name, text := range constants(h.hook.Query) {
		query.Set(name, text)
	}
	r.path, _ = h.hook.Path.Constant()
	r.query = query.Encode()
	res, answer, err := h.exchange(ctx, http.MethodOptions, h.address(r), r.header, nil)
	if err != nil {
		return err
	}
	code := res.StatusCode
	switch err := h.judge(res, answer); {
	case err == nil:
	case code == http.StatusProxyAuthRequired:
		return err
	case slices.Contains([]int{502, 503, 504}, code) || !h.varies && (code == 401 || code/100 == 3):
		sink.Advise(ctx, "a %s may fail as OPTIONS did: %v", h.hook.Method, err)
	}
	sink.Unverified(ctx, "the path, the credentials and the body, which only a %s can test (OPTIONS got %d)",
		h.hook.Method, code)
	return nil
}

func constants(values config.Values) map[string]string {
	all := map[string]string{}
	for name, v := range values {
		if text, constant := v.Constant(); constant {
			all[name] = text
		}
	}
	return all
}

// missingOrg finds the complaint of version 2 about a write without an organization.
var missingOrg = regexp.MustCompile(`(?i): 400 .*\borg(id|anization)?\b`)

// Probe writes no lines, which needs the database and the permission, and compares the types of the fields.
func (x *Influx) Probe(ctx context.Context) error {
	switch err := x.post(ctx, nil); {
	case err == nil:
	case !sink.IsRejection(err):
		return err
	case missingOrg.MatchString(err.Error()):
		return sink.Refuse(err)
	default:
		sink.Unverified(ctx, "the bucket and the permission, because the server rejects a write without points")
	}
	if v, known := x.point.Time.Example(); known && x.point.Time != nil {
		if _, err := asTime(v); err != nil {
			return sink.Refuse(err)
		}
	}
	x.probeFields(ctx)
	return nil
}

// probeFields only warns, because a new shard accepts a new type, and messages may omit a field.
func (x *Influx) probeFields(ctx context.Context) {
	measurement, constant := x.point.Measurement.Constant()
	if !constant {
		sink.Unverified(ctx, "the types of existing fields, because the measurement is an expression")
		return
	}
	existing, ok := x.fieldTypes(ctx, measurement)
	if !ok {
		sink.Unverified(ctx, "the types of existing fields, which the server does not show to this user")
		return
	}
	for _, name := range slices.Sorted(maps.Keys(existing)) {
		written := x.typesOf(name)
		fits := func(kind string) bool { return slices.Contains(written, kind) }
		if written != nil && !slices.ContainsFunc(existing[name], fits) {
			sink.Advise(ctx,
				"the field %s of %s has the type %s, but the connector writes %s (see integers and floats)",
				name, measurement, existing[name][0], strings.Join(written, " or "))
		}
	}
	sink.Unverified(ctx, "the types of values that come from the message")
}

// typesOf returns the types that the connector can give to a field, or nil if its file does not name the field.
func (x *Influx) typesOf(field string) []string {
	switch {
	case slices.Contains(x.point.Integers, field):
		return []string{"integer"}
	case slices.Contains(x.point.Floats, field):
		return []string{"float"}
	case x.point.Fields[field] == nil:
		return nil
	}
	switch v, _ := x.point.Fields[field].Example(); v.(type) {
	case int, int64, float64:
		return []string{"float"}
	case string, time.Time:
		return []string{"string"}
	case bool:
		return []string{"boolean"}
	default:
		return []string{"float", "string", "boolean"}
	}
}

// fieldTypes uses the query API of version 1, which later versions also have. A field has one type per shard.
func (x *Influx) fieldTypes(ctx context.Context, measurement string) (types map[string][]string, ok bool) {
	to, query := x.point.Base.JoinPath("query"), x.point.Base.Query()
	from := `"` + stringEscapes.Replace(measurement) + `"`
	if policy := x.point.RetentionPolicy; policy != "" {
		from = `"` + stringEscapes.Replace(policy) + `".` + from
	}
	query.Set("db", cmp.Or(x.point.Database, x.point.Bucket))
	query.Set("q", "show field keys from "+from)
	to.RawQuery = query.Encode()
	var reply struct {
		Results []struct {
			Error  string
			Series [1]struct{ Values [][2]string }
		}
	}
	_, answer, err := x.exchange(ctx, http.MethodGet, to.String(), nil, nil)
	if err != nil || json.Unmarshal(answer, &reply) != nil || len(reply.Results) != 1 || reply.Results[0].Error != "" {
		return nil, false
	}
	types = map[string][]string{}
	for _, field := range reply.Results[0].Series[0].Values {
		types[field[0]] = append(types[field[0]], field[1])
	}
	return types, true
}
