package manifest

import (
	"cmp"
	"context"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/acl"
)

// clusterState is what every export and plan reads first.
type clusterState struct {
	api    *client.Client // names no tenant
	caller view.Caller
	// scope is the only tenant to work on, or "" for the whole cluster. With a scope, settings is empty.
	scope    string
	tenants  map[string]view.Tenant
	settings map[string]view.Setting
}

func readCluster(ctx context.Context, api *client.Client, scope string) (c clusterState, err error) {
	c = clusterState{api: api.ForTenant(""), tenants: map[string]view.Tenant{}, settings: map[string]view.Setting{}}
	if c.caller, err = api.ForTenant(scope).WhoAmI(ctx); err != nil {
		return c, err
	}
	c.scope = cmp.Or(scope, c.caller.Tenant)
	tenants, err := api.ForTenant(scope).Tenants(ctx, client.ListOptions{})
	for _, t := range tenants.Items {
		c.tenants[t.Name] = t
	}
	if err != nil || c.scope != "" {
		return c, err
	}
	settings, err := c.api.Settings(ctx)
	for _, s := range settings {
		c.settings[s.Key] = s
	}
	return c, err
}

// reader reads the objects of one tenant. It keeps the first error, and returns nothing from then on.
type reader struct {
	api    *client.Client
	absent bool // the tenant does not exist yet
	err    error
}

func readList[T any](ctx context.Context, r *reader, what string, list func(context.Context, client.ListOptions) (view.List[T], error)) []T {
	if r.absent || r.err != nil {
		return nil
	}
	all, err := list(ctx, client.ListOptions{})
	if err != nil {
		r.err = fmt.Errorf("read the %s: %w", what, err)
	}
	return all.Items
}

func (r *reader) users(ctx context.Context) map[string]*user {
	users := map[string]*user{}
	for _, u := range readList(ctx, r, "users", r.api.Users) {
		users[u.Name] = &user{
			name: u.Name, groups: u.Groups, disabled: u.State == view.UserDisabled, removing: u.State == view.UserRemoving,
		}
	}
	return users
}

func (r *reader) addSecrets(ctx context.Context, users map[string]*user) {
	for _, c := range readList(ctx, r, "password hashes and keys", r.api.UserCredentials) {
		if u := users[c.Name]; u != nil {
			u.hash, u.psk = c.Hash, c.PSK
		}
	}
}

func (r *reader) acl(ctx context.Context) *ruleList {
	l := &ruleList{RuleOptions: view.RuleOptions{Default: "deny", Filters: "covered"}}
	if r.absent || r.err != nil {
		return l
	}
	list, err := r.api.Rules(ctx)
	if err == nil {
		l, err = listFromView(list)
	}
	if err != nil {
		r.err = fmt.Errorf("read the ACL: %w", err)
	}
	return l
}

func listFromView(list view.RuleList) (l *ruleList, err error) {
	l = &ruleList{RuleOptions: list.RuleOptions, rules: make([]command.Rule, len(list.Rules)), revision: list.Revision}
	for i := 0; i < len(list.Rules) && err == nil; i++ {
		l.rules[i], err = acl.FromView(&list.Rules[i])
	}
	return l, err
}

func (r *reader) streams(ctx context.Context) map[string]*stream {
	streams := map[string]*stream{}
	for _, s := range readList(ctx, r, "streams", r.api.Streams) {
		streams[s.Name] = &stream{NewStream: view.NewStream{
			Name: s.Name, Filter: s.Filter, Partitions: s.Partitions, MaxAgeS: s.MaxAgeS, MaxBytes: s.MaxBytes, DedupWindowS: s.DedupWindowS,
		}}
	}
	return streams
}

// shares returns the shared subscriptions by queue.id, including those that are not declared.
func (r *reader) shares(ctx context.Context) map[string]*queue {
	list := func(ctx context.Context, o client.ListOptions) (view.List[view.Share], error) {
		return r.api.Shares(ctx, "", "", o)
	}
	queues := map[string]*queue{}
	for _, s := range readList(ctx, r, "queues", list) {
		q := &queue{share: s, NewQueue: view.NewQueue{Name: s.Name, Filter: s.Filter, Partitions: max(1, s.Partitions), Strategy: s.Strategy}}
		if s.Declared != nil {
			q.SetOptions(s.Declared.QueueOptions)
		}
		if s.Group != nil {
			q.Stream = s.Group.Stream
		}
		queues[q.id()] = q
	}
	return queues
}

// sessionOwners returns the names of the users that have sessions.
func (r *reader) sessionOwners(ctx context.Context) map[string]bool {
	owners := map[string]bool{}
	for _, s := range readList(ctx, r, "sessions", r.api.Sessions) {
		owners[s.Username] = true
	}
	return owners
}
