package api

import (
	"context"
	"net/http"
	"net/url"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/manifest/effect"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const opEffects = "predict-effects"

func (s *Server) effectsRoute(a huma.API) {
	op := changing(http.MethodPost, opEffects, "/effects", "Predict what changes would do to messages, subscriptions and access", 404, 502)
	op.Description = "The request changes nothing. The changes count together, and against the cluster as it is now. " +
		"It fails if the caller may not read what a prediction needs, or if a shard is unavailable."
	answer(s, a, op, s.predictEffects)
}

func (s *Server) predictEffects(ctx context.Context, in *bodyInput[view.EffectsRequest]) (report view.EffectsReport, err error) {
	for i := range in.Body.Changes {
		c := &in.Body.Changes[i]
		u, err := url.ParseRequestURI(c.Path)
		if err != nil {
			return report, view.Refuse(view.CodeInvalid, "changes[%d].path must begin with %s", i, base)
		}
		u = withQueryID(&http.Request{URL: u}).URL
		if q := u.Query(); view.NamesTenant(ctx) && !q.Has(paramTenant) {
			q.Set(paramTenant, command.TenantName(view.TenantOf(ctx)))
			u.RawQuery = q.Encode()
		}
		c.Path = u.RequestURI()
	}
	// A prediction waits for its turn, because parallel commands of a script would otherwise run without one.
	turns := s.predictions
	if callerOf(ctx).Tenant != "" {
		turns = s.tenantPredictions
	}
	select {
	case turns <- struct{}{}:
		defer func() { <-turns }()
	case <-ctx.Done():
		return report, context.Cause(ctx)
	}
	err = s.withSubrequests(ctx, func(ctx context.Context, api *client.Client) (err error) {
		report.Changes, err = effect.Predict(ctx, api, in.Body.Changes)
		return err
	})
	return report, err
}

func effectExamples() []any {
	return []any{
		view.EffectsRequest{Changes: []view.Change{{Method: http.MethodDelete, Path: client.PathDelayed + "/3-17"}}},
		view.EffectsReport{Changes: []view.ChangeEffects{{Effects: []view.Effect{{
			Kind: view.MessagesDeleted, Count: 1, Bound: view.BoundAtMost, Destructive: true, Text: "messages deleted: up to 1",
		}}}}},
	}
}
