package api

import (
	"context"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/timerange"
)

// RangeParams select a page of a time range. It is exported only because embedded parameters must be.
type RangeParams struct {
	Since  string `query:"since" maxLength:"64" doc:"Start of the time range: an RFC 3339 time, or a duration before now such as 15m. The default is one day before until."`
	Until  string `query:"until" maxLength:"64" doc:"End of the time range, exclusive, in the same forms. The default is now."`
	Order  string `query:"order" enum:"oldest,newest" doc:"Which item comes first. The default is newest for events, and otherwise oldest."`
	Limit  int    `query:"limit" minimum:"1" maximum:"1000" default:"100" doc:"Maximum number of items to return."`
	Cursor string `query:"cursor" maxLength:"2048" doc:"The next_cursor of the previous page. It keeps the time range of the first page."`
}

func (p *RangeParams) filter() (view.HistoryFilter, error) {
	since, until, err := timerange.Parse(p.Since, p.Until, time.Now())
	if err != nil {
		return view.HistoryFilter{}, view.Refuse(view.CodeInvalid, "%v", err)
	}
	return view.HistoryFilter{Since: since, Until: until, Order: p.Order, Limit: p.Limit, Cursor: p.Cursor}, nil
}

type clientHistoryInput struct {
	Client   string `query:"client" required:"true" maxLength:"65535" doc:"Client ID."`
	Messages bool   `query:"messages" default:"true" doc:"Include the messages that the client published and received."`
	RangeParams
}

type messageHistoryInput struct {
	Client string `query:"client" maxLength:"65535" doc:"Client ID of the publisher. Specify client, topic or both."`
	Topic  string `query:"topic" maxLength:"65535" doc:"Topic name or topic filter."`
	RangeParams
}

type recentInput struct {
	Type   []string `query:"type" doc:"Comma-separated event names or categories."`
	Client string   `query:"client" maxLength:"65535" doc:"Return only events for this client ID."`
	Node   string   `query:"node" maxLength:"255" doc:"Return only events that happened on this node or concern it."`
	RangeParams
}

// Resolve implements huma.Resolver.
func (in *recentInput) Resolve(ctx huma.Context) []error {
	in.Type = eventTypes(ctx)
	return nil
}

const pagingHelp = "One request searches for a few seconds at most, so a short or empty page may still have a " +
	"next_cursor. Check missing_nodes and gaps before you conclude that something did not happen."

func (s *Server) timelineRoutes(a huma.API) {
	op := operation("get-client-history", "/history/client", "Get the timeline of a client ID from the "+
		"journals of all nodes")
	op.Description = pagingHelp
	answer(s, a, op, s.clientHistory)
	op = operation("list-message-history", "/history/messages", "List past publishes, and what became of each")
	op.Description = "A page has at most 200 messages. " + pagingHelp
	answer(s, a, op, s.messageHistory)
	s.dropsRoute(a)
	op = operation("list-recent-events", "/events/recent", "List past events")
	op.Description = "Without since, until, order and cursor, the response has the newest events and no " +
		"next_cursor. With any of them, it is a page of the events in the nodes' journals. " + pagingHelp
	answer(s, a, op, s.pastEvents)
}

func (s *Server) clientHistory(ctx context.Context, in *clientHistoryInput) (view.ClientHistory, error) {
	f, err := in.filter()
	if err != nil {
		return view.ClientHistory{}, err
	}
	f.Client, f.NoMessages = in.Client, !in.Messages
	return s.opt.Node.ClientHistory(ctx, f)
}

func (s *Server) messageHistory(ctx context.Context, in *messageHistoryInput) (view.MessageHistory, error) {
	f, err := in.filter()
	if err != nil {
		return view.MessageHistory{}, err
	}
	f.Client, f.Topic = in.Client, in.Topic
	return s.opt.Node.MessageHistory(ctx, f)
}

func (s *Server) pastEvents(ctx context.Context, in *recentInput) (view.RecentEvents, error) {
	f, err := in.filter()
	if err != nil {
		return view.RecentEvents{}, err
	}
	f.Types, f.Client, f.Node = in.Type, in.Client, in.Node
	return s.opt.Node.PastEvents(ctx, f)
}

func timelineExamples() []any {
	at := exampleTime()
	covered := view.Coverage{
		Since: at.Add(-time.Hour), Until: at.Add(time.Hour), Gaps: []view.HistoryGap{},
		Missing: []view.MissingNode{{Node: "n3", Reason: "the node is down"}},
	}
	return []any{
		dropsExample(),
		view.ClientHistory{Client: exampleClient, Coverage: covered, Records: []view.HistoryRecord{{
			At: at, Node: "n1", Kind: "subscribed", Client: exampleClient, Topic: exampleFilter, QoS: pointer(1),
			Text: "Subscribed to " + exampleFilter + " with QoS 1.",
		}}},
		view.MessageHistory{Coverage: covered, Messages: []view.MessageFate{{
			Publish: view.HistoryRecord{
				At: at, Node: "n1", Kind: "published", Client: exampleClient, Topic: exampleTopic, QoS: pointer(1),
				Size: 4, Text: "Published to " + exampleTopic + " (QoS 1, 4 bytes).",
			},
			Outcome: view.OutcomeNoSubscriber, Cause: "No subscription matched the topic.", Problem: true,
			Records: []view.HistoryRecord{},
		}}},
	}
}
