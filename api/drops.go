package api

import (
	"context"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

type dropsInput struct {
	Client string `query:"client" maxLength:"65535" doc:"Count only the messages that this client lost, and its publishes that were dropped before routing."`
	Share  string `query:"share" maxLength:"65535" pattern:"^\\$share/" doc:"Count only the messages of this shared subscription, as $share/name/filter."`
	Reason string `query:"reason" maxLength:"64" doc:"Count only this reason, such as inbox_full."`
	Node   string `query:"node" maxLength:"255" doc:"Count only the drops that this node recorded."`
	Since  string `query:"since" maxLength:"64" doc:"Start of the time range: an RFC 3339 time, or a duration before now such as 15m. The default is one day before until."`
	Until  string `query:"until" maxLength:"64" doc:"End of the time range, exclusive, in the same forms. The default is now."`
	Limit  int    `query:"limit" minimum:"1" maximum:"1000" default:"100" doc:"Maximum number of items to return."`
}

func (s *Server) dropsRoute(a huma.API) {
	op := operation("list-drops", "/history/drops", "List the clients and queues that lost messages")
	op.Description = "Without tenant, client and share, a cluster-wide key gets the drops of all tenants. " +
		"Check unlisted, missing_nodes and gaps before you conclude that a client lost nothing."
	answer(s, a, op, func(ctx context.Context, in *dropsInput) (view.DropHistory, error) {
		f, err := (&RangeParams{Since: in.Since, Until: in.Until}).filter()
		if err != nil {
			return view.DropHistory{}, err
		}
		return s.opt.Node.DropHistory(ctx, view.DropFilter{
			Client: in.Client, Share: in.Share, Reason: in.Reason, Node: in.Node, Since: f.Since, Until: f.Until, Limit: in.Limit,
		})
	})
}

func dropsExample() view.DropHistory {
	at := exampleTime()
	return view.DropHistory{
		Drops: []view.Drop{{
			Tenant: "default", LostBy: view.LostByClient, Client: exampleClient, Reason: "inbox_full",
			Text: "The subscriber's queue was full.", Count: 7, First: at, Last: at,
		}},
		Recorded: map[string]uint64{"inbox_full": 7}, Since: at.Add(-time.Hour), Until: at.Add(time.Hour),
		Missing: []view.MissingNode{}, Gaps: []view.HistoryGap{},
	}
}
