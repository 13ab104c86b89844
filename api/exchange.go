package api

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
)

// exchange is what a handler behind huma cannot see of its request and answer.
type exchange struct {
	header http.Header // of the answer
	stale  bool        // asked for with consistency=stale
	fields []string    // asked for with fields=

	request *http.Request
	memory  *resource.Response // nil without a request

	listed   bool   // the response is a page of a list
	turnDone func() // set while the request has a turn; see ListAdmitter
}

type exchangeKey struct{}

// exchanging gives a handler its exchange.
func exchanging(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, memory := resource.WithResponse(r.Context())
		defer memory.Release()
		ex := &exchange{header: w.Header(), request: r, memory: memory}
		if r.URL.RawQuery != "" {
			q := r.URL.Query()
			ex.stale = q.Get("consistency") == "stale"
			if f := q.Get("fields"); f != "" {
				ex.fields = strings.Split(f, ",")
			}
		}
		r = r.WithContext(context.WithValue(ctx, exchangeKey{}, ex))
		dropTenantParam(r)
		begun := &begunBody{ReadCloser: r.Body}
		r.Body = begun
		defer ex.endTurn()
		h.ServeHTTP(ifChanged(turnWriter{w, ex}, r), r)
		begun.finish(w)
	})
}

// begunBody is the body of a request. A restore that refuses its upload stops reading; the connection would be reset
// then, and a client that is still sending would hear of that instead of the answer. So the rest is read,
// within bounds.
type begunBody struct {
	io.ReadCloser
	begun, ended bool
}

// maxRest is how much of a body is read for nothing.
const maxRest = 64 << 20

func (b *begunBody) Read(p []byte) (int, error) {
	b.begun = true
	n, err := b.ReadCloser.Read(p)
	b.ended = b.ended || err != nil
	return n, err
}

// Close leaves the body open for finish; the server closes it in the end.
func (b *begunBody) Close() error { return nil }

func (b *begunBody) finish(w http.ResponseWriter) {
	if b.begun && !b.ended {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(refusedBody)) // some writers have none
		_, _ = io.CopyN(io.Discard, b, maxRest)                                        // the client may have gone
	}
}

// exchangeOf never returns nil.
func exchangeOf(ctx context.Context) *exchange {
	if ex, ok := ctx.Value(exchangeKey{}).(*exchange); ok {
		return ex
	}
	return &exchange{header: http.Header{}}
}

// synced makes sure that what this node knows is as new as was asked for.
func (s *Server) synced(ctx context.Context, consistency string) error {
	if consistency == "stale" {
		return nil
	}
	return s.opt.Node.Synced(ctx)
}

// describe puts the headers of a GET's answer: how old it may be, and for one
// object which state of it this is.
func (s *Server) describe(ex *exchange, single bool, before map[uint32]uint64, out any) {
	if ex.stale {
		if age := s.opt.Node.Staleness(); age >= 0 {
			ex.header.Set(headerStaleness, strconv.FormatInt(age.Milliseconds(), 10))
		}
	}
	if !single {
		return
	}
	ex.header.Set(headerETag, etagOf(out))
	group, known := groupOf(out)
	if !known {
		return
	}
	ex.header.Set(headerGroup, strconv.FormatUint(uint64(group), 10))
	if index, here := before[group]; here {
		ex.header.Set(headerIndex, strconv.FormatUint(index, 10))
	}
}

// groupOf is the group that an object lives in.
func groupOf(v any) (uint32, bool) {
	switch o := v.(type) {
	case view.Session:
		return o.Shard, true
	case view.Share:
		return o.Shard, true
	case view.Group:
		return o.ID, true
	case view.Node, view.Operation, view.Backfill, view.APIKey, view.User:
		return 0, true
	}
	return 0, false
}

// checkFields refuses names that the items of an answer do not have.
func checkFields[T any](fields []string) error {
	if len(fields) == 0 {
		return nil
	}
	t := reflect.TypeFor[T]()
	if items, ok := t.FieldByName("Items"); ok && items.Type.Kind() == reflect.Slice {
		t = items.Type.Elem()
	}
	known := map[string]bool{}
	var names []string
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name != "" && name != "-" && !known[name] {
			known[name] = true
			names = append(names, name)
		}
	}
	for _, f := range fields {
		if !known[f] {
			p := newProblem(422, view.CodeInvalid, "unknown field "+strconv.Quote(f))
			p.Errors = []view.ProblemDetail{{Location: "query.fields", Message: "valid fields are " + strings.Join(names, ","), Value: f}}
			return p
		}
	}
	return nil
}

// selectFields keeps some members of an object, or of the items of a list.
func selectFields(body any, fields []string) (any, error) {
	raw, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	var object map[string]json.RawMessage
	if err := json.Unmarshal(raw, &object); err != nil {
		return nil, err
	}
	var items []json.RawMessage
	if json.Unmarshal(object["items"], &items) != nil {
		return json.RawMessage(some(object, fields)), nil
	}
	for i := range items {
		var item map[string]json.RawMessage
		if err := json.Unmarshal(items[i], &item); err != nil {
			return nil, err
		}
		items[i] = some(item, fields)
	}
	return struct {
		Items   []json.RawMessage `json:"items"`
		Meta    json.RawMessage   `json:"meta"`
		Missing json.RawMessage   `json:"missing,omitempty"`
		Expired json.RawMessage   `json:"expired,omitempty"`
	}{items, object["meta"], object["missing"], object["expired"]}, nil
}

// some writes the members in the order in which they were asked for. A member
// that is left out where it is empty is left out here, too.
func some(object map[string]json.RawMessage, fields []string) []byte {
	var b bytes.Buffer
	b.WriteByte('{')
	seen := map[string]bool{}
	for _, f := range fields {
		value, ok := object[f]
		if !ok || seen[f] {
			continue
		}
		seen[f] = true
		if b.Len() > 1 {
			b.WriteByte(',')
		}
		b.WriteString(strconv.Quote(f))
		b.WriteByte(':')
		b.Write(value)
	}
	b.WriteByte('}')
	return b.Bytes()
}
