package effect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

// pageSize is the largest page of the API.
const pageSize = 1000

// tenant has what a prediction has read of a tenant, and the changes that count together in it.
type tenant struct {
	*prediction
	name string // "" is the caller's tenant
	api  *client.Client

	// These are nil until they are needed.
	sessions map[string][]sessionInfo // by user name
	users    map[string]view.User
	shares   []view.Share
	assigned map[string]uint64 // messages of shared subscriptions, by client ID

	oldRules, newRules *view.RuleList
	rulesChange        *change
	regrouped          map[string]regrouping // by user name
	deletedUsers       []*change
	disabledUsers      map[string]bool
	leaving            map[member]*change
	reserving          []reservation
}

// sessionInfo is the part of a view.Session that a prediction keeps in memory.
type sessionInfo struct {
	ClientID      string `json:"client_id"`
	Username      string `json:"username"`
	Connected     bool   `json:"connected"`
	KafkaGroup    string `json:"kafka_group"`
	Durable       bool   `json:"durable"`
	ExpiryS       uint32 `json:"expiry_s"`
	Subscriptions uint64 `json:"subscriptions"`
	InboxDepth    uint64 `json:"inbox_depth"`
	InboxBytes    uint64 `json:"inbox_bytes"`
}

func send[T any](ctx context.Context, t *tenant, method, path string, q url.Values, in any) (out T, _ error) {
	if t.err != nil {
		return out, t.err
	}
	raw, err := t.api.Raw(ctx, method, path, q, in)
	if err == nil {
		err = json.Unmarshal(raw, &out)
	}
	return out, err
}

func get[T any](ctx context.Context, t *tenant, path string, q url.Values) T {
	out, err := send[T](ctx, t, http.MethodGet, path, q, nil)
	t.fail(err)
	return out
}

// each visits the items of a list, and holds only one page of them.
func each[T any](ctx context.Context, t *tenant, path string, filters url.Values, visit func(T)) {
	q := url.Values{"limit": {fmt.Sprint(pageSize)}}
	for maps.Copy(q, filters); ; {
		page := get[view.List[T]](ctx, t, path, q)
		if len(page.Missing) > 0 {
			t.fail(unanswered(page.Missing[0].Node))
		}
		for _, item := range page.Items {
			visit(item)
		}
		if page.Meta.NextCursor == "" {
			return
		}
		q.Set("cursor", page.Meta.NextCursor)
	}
}

func unanswered(node string) error {
	return &view.Problem{
		Type: view.ProblemType(view.CodeNodeUnreachable), Title: http.StatusText(http.StatusBadGateway),
		Status: http.StatusBadGateway, Code: view.CodeNodeUnreachable, Detail: "node " + node + " does not respond",
	}
}

func (t *tenant) session(ctx context.Context, id string) sessionInfo {
	return get[sessionInfo](ctx, t, client.One(client.PathSessions, id), nil)
}

// selectSessions returns the sessions that meet a condition, such as connected=true.
func (t *tenant) selectSessions(ctx context.Context, condition string) (found []sessionInfo) {
	each(ctx, t, client.PathSessions, url.Values{"filter": {condition}}, func(s sessionInfo) { found = append(found, s) })
	return found
}

func (t *tenant) allSessions(ctx context.Context) map[string][]sessionInfo {
	if t.sessions == nil {
		t.sessions = map[string][]sessionInfo{}
		each(ctx, t, client.PathSessions, nil, func(s sessionInfo) { t.sessions[s.Username] = append(t.sessions[s.Username], s) })
	}
	return t.sessions
}

func (t *tenant) sessionsOf(ctx context.Context, user string) []sessionInfo {
	if t.batch || t.sessions != nil {
		return t.allSessions(ctx)[user]
	}
	return t.selectSessions(ctx, "username="+user)
}

func (t *tenant) allUsers(ctx context.Context) map[string]view.User {
	if t.users == nil {
		t.users = map[string]view.User{}
		each(ctx, t, client.PathUsers, nil, func(u view.User) { t.users[u.Name] = u })
	}
	return t.users
}

// user returns a user without a name if the cluster does not store it.
func (t *tenant) user(ctx context.Context, name string) view.User {
	if t.batch || t.users != nil {
		return t.allUsers(ctx)[name]
	}
	u, err := send[view.User](ctx, t, http.MethodGet, client.One(client.PathUsers, name), nil, nil)
	if !hasCode(err, view.CodeNotFound) {
		t.fail(err)
	}
	return u
}

func (t *tenant) allShares(ctx context.Context) []view.Share {
	if t.shares == nil {
		t.shares = []view.Share{}
		each(ctx, t, client.PathShares, nil, func(s view.Share) { t.shares = append(t.shares, s) })
	}
	return t.shares
}

func hasCode(err error, code string) bool {
	p, ok := errors.AsType[*view.Problem](err)
	return ok && p.Code == code
}
