package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// SelectParams sort and filter a list. It is exported only because embedded parameters must be.
type SelectParams struct {
	ListParams
	Sort   string   `query:"sort" maxLength:"64" doc:"Field to sort by, or -FIELD for descending order. Ties are sorted by client ID."`
	Filter []string `query:"filter,explode" maxItems:"16" doc:"Condition such as node=n2, with one of the operators = != < <= > >= and ~ (contains). If it is repeated, all conditions must hold."`
	Text   string   `query:"text" maxLength:"65535" doc:"Case-insensitive text to find in the client ID, or in the user or address of a client."`
}

// Resolve implements huma.Resolver. huma discards all values of a parameter if the first is empty, which would
// return the unfiltered list instead of an error.
func (in *SelectParams) Resolve(ctx huma.Context) []error {
	u := ctx.URL()
	in.Filter = u.Query()["filter"]
	return nil
}

type topInput struct {
	Limit int    `query:"limit" minimum:"1" maximum:"100" default:"10" doc:"Maximum number of items in each list."`
	By    string `query:"by" enum:"messages,bytes" default:"messages" doc:"The rate by which clients and topics are ranked."`
}

// selects reports whether the request sorts or filters its list.
func (in *SelectParams) selects() bool { return in.Sort != "" || len(in.Filter) > 0 || in.Text != "" }

// listSelected is list for a request that sorts or filters.
func listSelected[T any](ctx context.Context, name string, in *SelectParams,
	fn func(context.Context, view.Query, view.Selection) (view.Page[T], error),
) (view.List[T], error) {
	sel := view.Selection{Sort: in.Sort, Filters: in.Filter, Text: in.Text}
	// A position has a meaning only in its order, so the cursor names the order.
	return list(ctx, name+" by "+in.Sort, &in.ListParams, func(ctx context.Context, q view.Query) (view.Page[T], error) {
		return fn(ctx, q, sel)
	}, nil)
}

func (s *Server) topRoute(a huma.API) {
	op := operation("get-top", "/top", "Get the noisy clients, busy topics and slow consumers")
	op.Description = "Rates are averages over the last 5 to 10 s. Those of topics are estimates from a sample. " +
		"The request needs no quorum."
	answer(s, a, op, func(ctx context.Context, in *topInput) (view.Top, error) {
		return s.opt.Node.Top(ctx, in.Limit, in.By)
	})
}

func topExample() view.Top {
	return view.Top{
		NoisyClients: []view.ClientInfo{{
			ClientID: exampleClient, Node: "n1", Username: "meters", Peer: "192.0.2.7:51324", Transport: "tls",
			MQTTVersion: "5", KeepaliveS: 60, ConnectedAt: exampleTime(), State: view.ClientOK,
			MessagesIn: 7200, BytesIn: 208_800, MessagesInRate: 12, BytesInRate: 348,
		}},
		BusyTopics:    []view.BusyTopic{{Topic: exampleTopic, MessagesRate: 12, BytesRate: 348}},
		SlowConsumers: []view.ClientInfo{}, SlowAfterS: 30, Missing: []view.Unanswered{},
	}
}
