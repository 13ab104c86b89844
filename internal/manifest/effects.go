package manifest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/manifest/effect"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// question asks the cluster for the effects of a request, on behalf of a planned change.
type question struct {
	request view.Change
	change  *view.AppliedChange
}

// add adds a step, and notes the request whose effects it has. The request may be nil.
func (p *planner) add(c view.AppliedChange, request *view.Change, send sendFn) {
	s := newStep(c, send)
	if c.Action == remove {
		s.changes[0].Destructive = true // even an object that is empty now can get messages before its step runs
		p.removals = append(p.removals, s)
	} else {
		p.steps = append(p.steps, s)
	}
	if request != nil {
		p.questions = append(p.questions, question{*request, &s.changes[0]})
	}
}

func newRequest(method, path string, q url.Values, body any) *view.Change {
	c := &view.Change{Method: method, Path: path}
	if len(q) > 0 {
		c.Path += "?" + q.Encode()
	}
	if body != nil {
		c.Body, _ = json.Marshal(body) // the types of package view always encode
	}
	return c
}

// request returns a request within the tenant. It is nil for a tenant that the run creates, which has nothing to lose.
func (t *tenantPlanner) request(method, path string, q url.Values, body any) *view.Change {
	if t.read.absent {
		return nil
	}
	own := url.Values{"tenant": {t.name}}
	maps.Copy(own, q)
	return newRequest(method, path, own, body)
}

// askEffects completes the changes with their effects. One request has them all, because they count together.
func askEffects(ctx context.Context, api *client.Client, questions []question) error {
	if len(questions) == 0 {
		return nil
	}
	requests := make([]view.Change, len(questions))
	for i := range questions {
		requests[i] = questions[i].request
	}
	answers, err := effect.Ask(ctx, api, requests...)
	if err != nil {
		return fmt.Errorf("predict the effects: %w", err)
	}
	for i, q := range questions {
		for _, e := range answers[i].Effects {
			q.change.Effects, q.change.Destructive = append(q.change.Effects, e.Text), q.change.Destructive || e.Destructive
		}
	}
	return nil
}

// PreviewACL describes the replacement of a tenant's ACL, and changes nothing. edit gets the current list.
func PreviewACL(ctx context.Context, api *client.Client, tenant string, edit func(*view.RuleList)) (c view.AppliedChange, _ error) {
	api = api.ForTenant(tenant)
	caller, err := api.WhoAmI(ctx)
	if err != nil {
		return c, err
	}
	list, err := api.Rules(ctx)
	if err != nil {
		return c, err
	}
	old, oldErr := listFromView(list)
	edit(&list)
	next, err := listFromView(list)
	name := cmp.Or(tenant, caller.Tenant, command.DefaultTenant)
	if err := cmp.Or(oldErr, err, next.checkOptions(), next.checkSize(name)); err != nil {
		return c, err
	}
	c = newChange(update, "acl", "", old.differences(next.inTenant(name)))
	if c.Tenant = name; len(c.Details) > 0 {
		err = askEffects(ctx, api, []question{{*newRequest(http.MethodPut, client.PathRules, url.Values{"tenant": {name}}, list), &c}})
	}
	return c, err
}
