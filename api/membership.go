package api

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

// accepted is the answer to what goes on after it.
type accepted struct {
	Location string `header:"Location"`
	Body     view.Operation
}

type nodeChange struct {
	ID     string `path:"id" doc:"Node ID."`
	DryRun bool   `query:"dry_run" doc:"Validate the request without changing anything."`
}

type nodeDrain struct {
	ID     string `path:"id" doc:"Node ID."`
	Rate   int    `query:"rate" minimum:"1" maximum:"1000000" doc:"Clients to disconnect per second. Defaults to the node's drain.rate."`
	DryRun bool   `query:"dry_run" doc:"Validate the request without changing anything."`
}

type nodeReplace struct {
	ID     string `path:"id" doc:"ID of the node to remove."`
	With   string `path:"with" doc:"ID of the replacement node."`
	DryRun bool   `query:"dry_run" doc:"Validate the request without changing anything."`
}

type byID struct {
	ID string `path:"id"`
}

type groupTransfer struct {
	ID   uint32 `path:"id" maximum:"4294967295" doc:"Raft group ID."`
	Body struct {
		To string `json:"to" doc:"The new leader. If empty, the most up-to-date replica."`
	}
}

type plan struct {
	DryRun bool `query:"dry_run" doc:"Return the planned steps without running them."`
}

type tokenInput struct{ Body view.NewJoinToken }

func (s *Server) memberRoutes(a huma.API) {
	change(s, a, "drain-node", http.MethodPost, "/nodes/{id}/drain", "Move a node's clients and leaderships "+
		"to other nodes. The node remains a member",
		func(ctx context.Context, in *nodeDrain) (view.Operation, error) {
			return s.opt.Node.DrainNode(ctx, in.ID, in.Rate, in.DryRun)
		})
	change(s, a, "remove-node", http.MethodDelete, "/nodes/{id}", "Remove a running or failed node permanently",
		func(ctx context.Context, in *nodeChange) (view.Operation, error) {
			return s.opt.Node.RemoveNode(ctx, in.ID, "", in.DryRun)
		})
	change(s, a, "replace-node", http.MethodPost, "/nodes/{id}/replace/{with}", "Remove a node and move its "+
		"replicas to another node",
		func(ctx context.Context, in *nodeReplace) (view.Operation, error) {
			return s.opt.Node.RemoveNode(ctx, in.ID, in.With, in.DryRun)
		})
	change(s, a, "rebalance", http.MethodPost, "/rebalance", "Rebalance replicas. The cluster also does this "+
		"automatically",
		func(ctx context.Context, in *plan) (view.Operation, error) {
			return s.opt.Node.Rebalance(ctx, in.DryRun)
		})

	s.splitRoutes(a)
	s.finalizeRoute(a)
	s.maintenanceRoutes(a)

	verb := func(id, method, path, summary string, errs ...int) huma.Operation {
		op := operation(id, path, summary, append(errs, 404, 409)...)
		op.Method = method
		return op
	}
	answer(s, a, verb("undrain-node", http.MethodPost, "/nodes/{id}/undrain", "Return a drained node to service"),
		func(ctx context.Context, in *byID) (Done, error) {
			return Done{}, s.opt.Node.UndrainNode(ctx, in.ID)
		})
	answer(s, a, operation("safe-to-stop", "/nodes/{id}/safe-to-stop", "Check whether a node is safe to stop", 404),
		func(ctx context.Context, in *byID) (view.SafeToStop, error) {
			return s.opt.Node.SafeToStop(ctx, in.ID)
		})
	answer(s, a, verb("transfer-group", http.MethodPost, "/groups/{id}/transfer", "Transfer the leadership "+
		"of a Raft group"),
		func(ctx context.Context, in *groupTransfer) (Done, error) {
			aboutBody(ctx, "", in.Body)
			return Done{}, s.opt.Node.TransferLeader(ctx, in.ID, in.Body.To)
		})
	answer(s, a, operation("list-operations", "/operations", "List long-running operations, newest first"),
		func(ctx context.Context, in *ListParams) (view.List[view.Operation], error) {
			if err := s.synced(ctx, in.Consistency); err != nil {
				return view.List[view.Operation]{}, err
			}
			return slicePage("operations", filled(s.opt.Node.OperationList(ctx)), &in.PageParams)
		})
	answer(s, a, operation("get-operation", "/operations/{id}", "Get a long-running operation", 404), s.operation)
	answer(s, a, verb("cancel-operation", http.MethodDelete, "/operations/{id}", "Cancel an operation, if "+
		"that is still possible"),
		func(ctx context.Context, in *byID) (view.Operation, error) {
			return s.opt.Node.CancelOperation(ctx, in.ID)
		})
	answer(s, a, operation("list-join-tokens", "/join-tokens", "List join tokens, without their secrets"),
		func(ctx context.Context, in *ListParams) (view.List[view.JoinToken], error) {
			if err := s.synced(ctx, in.Consistency); err != nil {
				return view.List[view.JoinToken]{}, err
			}
			return slicePage("join-tokens", filled(s.opt.Node.Tokens()), &in.PageParams)
		})
	answer(s, a, verb("create-join-token", http.MethodPost, "/join-tokens", "Create a join token. The secret "+
		"is shown only once", 422),
		s.createToken)
	answer(s, a, verb("revoke-join-token", http.MethodDelete, "/join-tokens/{id}", "Revoke a join token"),
		func(ctx context.Context, in *byID) (Done, error) {
			return Done{}, s.opt.Node.RevokeToken(ctx, in.ID)
		})
}

// change registers what is answered with 202 and goes on.
func change[I any](s *Server, a huma.API, id, method, path, summary string, fn func(context.Context, *I) (view.Operation, error)) {
	op := operation(id, path, summary, 404, 409, 422)
	op.Method, op.DefaultStatus = method, http.StatusAccepted
	huma.Register(a, op, func(ctx context.Context, in *I) (*accepted, error) {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		out, err := fn(ctx, in)
		if err != nil {
			return nil, s.problemFor(id, err)
		}
		res := &accepted{Body: out}
		if out.ID != "" {
			res.Location = client.One(client.PathOperations, out.ID)
		}
		return res, nil
	})
}

func (s *Server) operation(ctx context.Context, in *oneInput) (view.Operation, error) {
	if err := s.synced(ctx, in.Consistency); err != nil {
		return view.Operation{}, err
	}
	for _, o := range s.opt.Node.OperationList(ctx) {
		if o.ID == in.ID {
			return o, nil
		}
	}
	return view.Operation{}, fmt.Errorf("operation %s: %w", in.ID, view.ErrNotFound)
}

func (s *Server) createToken(ctx context.Context, in *tokenInput) (view.JoinToken, error) {
	aboutBody(ctx, "", in.Body)
	ttl := time.Duration(in.Body.TTLSeconds) * time.Second
	switch {
	case (in.Body.Pool == "") == (in.Body.Uses == 0):
		return view.JoinToken{}, view.Refuse(view.CodeInvalid, "set either uses or pool")
	case in.Body.Pool == "":
		return s.opt.Node.CreateToken(ctx, in.Body.Uses, ttl)
	}
	return s.opt.Node.CreatePoolToken(ctx, in.Body.Pool, ttl)
}
