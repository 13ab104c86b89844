package effect

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// maxNamed is how many clients or subscriptions an effect names.
const maxNamed = 10

// Ask returns the effects of each change as a node predicts them. If the node is too old for that, or the list too
// long for one request, Ask runs Predict itself.
func Ask(ctx context.Context, api *client.Client, changes ...view.Change) ([]view.ChangeEffects, error) {
	report, err := api.Effects(ctx, changes)
	if p, ok := errors.AsType[*view.Problem](err); ok && (p.Detail == "unknown path" || p.Code == view.CodeTooLarge) {
		return Predict(ctx, api.Reviewing(nil), changes)
	}
	if err == nil && len(report.Changes) != len(changes) {
		err = fmt.Errorf("the node has predicted %d of %d changes", len(report.Changes), len(changes))
	}
	return report.Changes, err
}

// Predict returns what each change would do now. Each names its tenant in its path.
func Predict(ctx context.Context, api *client.Client, changes []view.Change) ([]view.ChangeEffects, error) {
	p := &prediction{api: api.ForTenant(""), batch: len(changes) > 1, tenants: map[string]*tenant{}}
	table, all := routes(), make([]change, len(changes))
	for i := range all {
		c := &all[i]
		r, ok := c.parse(table, changes[i])
		if !ok {
			return nil, invalid("%s %.200q is not a route that changes something", changes[i].Method, changes[i].Path)
		}
		if c.number, c.tenant = i, p.tenant(c.query.Get("tenant")); r.predict != nil {
			r.predict(ctx, c)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.tenants)) {
		p.tenants[name].compareAccess(ctx)
		p.tenants[name].findExcludedMembers(ctx)
		p.tenants[name].findDesertedShares(ctx)
	}
	if err := cmp.Or(p.err, ctx.Err()); err != nil {
		return nil, err
	}
	out := make([]view.ChangeEffects, len(all))
	for i := range all {
		out[i].Effects = append([]view.Effect{}, all[i].effects...)
	}
	return out, nil
}

// prediction keeps the first error. Its reads return nothing from then on, and its result is discarded.
type prediction struct {
	api     *client.Client // names no tenant
	batch   bool           // one pass over a list costs less than a request for each change
	tenants map[string]*tenant
	err     error
}

func (p *prediction) tenant(name string) *tenant {
	if p.tenants[name] == nil {
		p.tenants[name] = &tenant{
			prediction: p, name: name, api: p.api.ForTenant(name), regrouped: map[string]regrouping{}, leaving: map[member]*change{},
			disabledUsers: map[string]bool{},
		}
	}
	return p.tenants[name]
}

func (p *prediction) fail(err error) { p.err = cmp.Or(p.err, err) }

// eachTenant visits the tenants that the caller may see.
func (p *prediction) eachTenant(ctx context.Context, visit func(*tenant)) {
	each(ctx, p.tenant(""), client.PathTenants, nil, func(t view.Tenant) { visit(p.tenant(t.Name)) })
}

// inDefaultTenant reports whether t is the default tenant. Without a name, t is the caller's.
func (t *tenant) inDefaultTenant(ctx context.Context) bool {
	name := t.name
	if name == "" {
		name = get[view.Caller](ctx, t, "/api/v1/whoami", nil).Tenant
	}
	return name == "" || name == command.DefaultTenant
}

func invalid(format string, args ...any) error {
	return &view.Problem{
		Type: view.ProblemType(view.CodeInvalid), Title: http.StatusText(http.StatusUnprocessableEntity),
		Status: http.StatusUnprocessableEntity, Code: view.CodeInvalid, Detail: fmt.Sprintf(format, args...),
	}
}

// change is one request with the effects that have been found so far.
type change struct {
	*tenant
	number  int
	id      string // the first variable of the path
	query   url.Values
	body    json.RawMessage
	effects []view.Effect
}

func (c *change) parse(table []route, in view.Change) (route, bool) {
	u, err := url.ParseRequestURI(in.Path)
	if err != nil {
		return route{}, false
	}
	c.query, c.body = u.Query(), in.Body
	segments := strings.Split(in.Method+" "+strings.TrimPrefix(u.EscapedPath(), base), "/")
	for _, r := range table {
		pattern := strings.Split(r.pattern, "/")
		if slices.EqualFunc(pattern, segments, func(p, s string) bool { return p == s || p[0] == '{' && s != "" }) {
			if i := slices.IndexFunc(pattern, func(p string) bool { return p[0] == '{' }); i >= 0 {
				c.id, err = url.PathUnescape(segments[i])
			}
			return r, err == nil
		}
	}
	return route{}, false
}

func bodyOf[T any](c *change) (body T) {
	d := json.NewDecoder(bytes.NewReader(c.body))
	d.UseNumber() // a setting keeps its digits
	if err := d.Decode(&body); err != nil {
		c.fail(invalid("the body of change %d is invalid: %v", c.number+1, err))
	}
	return body
}

// add reports an effect. The text gets the count in place of its first %s.
func (c *change) add(kind string, n amount, format string, args ...any) {
	keeps := slices.Contains([]string{view.AccessLost, view.AccessGained, view.DeliveryPaused, view.DeliveryResumed}, kind)
	c.effects = append(c.effects, view.Effect{
		Kind: kind, Count: n.count, Bound: n.bound, Destructive: !keeps,
		Text: fmt.Sprintf(format, append([]any{n.String()}, args...)...),
	})
}

// addAny is add for an effect that does not exist if it affects nothing.
func (c *change) addAny(kind string, n amount, format string, args ...any) {
	if n.count > 0 {
		c.add(kind, n, format, args...)
	}
}

// access reports a change of access that the request itself names.
func (c *change) access(kind, text string) {
	c.effects = append(c.effects, view.Effect{Kind: kind, Count: 1, Bound: view.BoundExact, Text: text})
}

// amount is a count with its precision, and possibly with the first names.
type amount struct {
	count uint64
	bound string
	names []string
}

func exactly(n uint64) amount { return amount{count: n, bound: view.BoundExact} }
func upTo(n uint64) amount    { return amount{count: n, bound: view.BoundAtMost} }

// include counts one more, and keeps the names that sort first.
func (a *amount) include(name string) {
	a.count, a.bound = a.count+1, cmp.Or(a.bound, view.BoundExact)
	if i, _ := slices.BinarySearch(a.names, name); i < maxNamed {
		a.names = slices.Insert(a.names[:min(len(a.names), maxNamed-1)], i, name)
	}
}

// String returns, for example, "up to 12" or "2 (ann, bob)".
func (a amount) String() string {
	text := fmt.Sprint(a.count)
	if a.bound != view.BoundExact {
		text = map[string]string{view.BoundAtLeast: "at least ", view.BoundAtMost: "up to ", view.BoundAbout: "about "}[a.bound] + text
	}
	names := strings.Join(a.names, ", ")
	if len(a.names) == 0 {
		return text
	} else if uint64(len(a.names)) < a.count {
		names += ", ..."
	}
	return fmt.Sprintf("%s (%.2000s)", text, names)
}
