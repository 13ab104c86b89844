package api

import (
	"context"
	"fmt"
	"net/http"
	"sort"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

type explainTopicInput struct {
	Topic  string `path:"topic" maxLength:"65535" doc:"Topic name."`
	User   string `query:"user" maxLength:"1024" doc:"Also evaluate the ACL for this user."`
	Client string `query:"client" maxLength:"65535" doc:"Client ID for the ACL evaluation."`
}

type explainClientInput struct {
	ID    string `path:"id" maxLength:"65535" doc:"Client ID."`
	Topic string `query:"topic" maxLength:"65535" doc:"Also evaluate the ACL for this topic."`
}

type settingsInput struct {
	DryRun bool `query:"dry_run" doc:"Validate the request without changing anything."`
	Body   map[string]any
}

type loggersInput struct {
	PageParams
	Node string `query:"node" doc:"Return only the items of this node."`
}

type loggerInput struct {
	Name string `path:"name" maxLength:"255" doc:"Logger name. Use root for all loggers that have no level of their own."`
	Node string `query:"node" doc:"Apply the change only on this node."`
	Body view.LoggerLevel
}

type listenerInput struct {
	Node string `path:"node" maxLength:"255" doc:"Node ID."`
	Name string `path:"name" maxLength:"255" doc:"Listener name: mqtt, mqtts, or a name from the configuration."`
}

type kickManyInput struct {
	DryRun bool `query:"dry_run" doc:"Count the matching clients without disconnecting them."`
	Body   view.KickClients
}

func (s *Server) observeRoutes(a huma.API) {
	n := s.opt.Node
	s.eventRoute(a)
	answer(s, a, operation("explain-topic", "/explain/topic/{topic}", "Explain how a publish to a topic is "+
		"routed, and whether it would be refused"),
		s.explainTopic)
	answer(s, a, operation("explain-client", "/explain/client/{id}", "Explain where a client's session is "+
		"stored, and why the client is or is not connected"),
		s.explainClient)
	answer(s, a, operation("list-settings", "/settings", "List cluster settings"),
		func(_ context.Context, in *PageParams) (view.List[view.Setting], error) {
			return slicePage("settings", n.ClusterSettings(), in)
		})
	set := operation("change-settings", "/settings", "Change cluster settings. The body is an object of keys "+
		"and values", 409)
	set.Method = http.MethodPatch
	answer(s, a, set, s.changeSettings)
	answer(s, a, operation("list-loggers", "/loggers", "List the log levels of each node", 404),
		func(ctx context.Context, in *loggersInput) (view.List[view.Logger], error) {
			all, err := n.LoggerList(ctx, in.Node)
			if err != nil {
				return view.List[view.Logger]{}, err
			}
			return slicePage("loggers", all, &in.PageParams)
		})
	level := operation("set-logger", "/loggers/{name}", "Change a log level until the node restarts", 404)
	level.Method = http.MethodPut
	answer(s, a, level, func(ctx context.Context, in *loggerInput) (view.List[view.Logger], error) {
		name := in.Name
		if name == rootLogger {
			name = ""
		}
		aboutBody(ctx, "", in.Body)
		all, err := n.SetLogger(ctx, in.Node, name, in.Body.Level)
		return view.List[view.Logger]{Items: filled(all), Meta: view.Meta{Limit: len(all)}}, err
	})
	answer(s, a, operation("list-listeners", "/listeners", "List the MQTT listeners of all nodes"),
		func(ctx context.Context, in *PageParams) (view.List[view.Listener], error) {
			all, err := n.ListenerList(ctx)
			if err != nil {
				return view.List[view.Listener]{}, err
			}
			return slicePage("listeners", all, in)
		})
	pause := operation("pause-listener", "/listeners/{node}/{name}/pause", "Pause a listener: it refuses new "+
		"connections and keeps existing ones until it is resumed or the node restarts", 404)
	pause.Method = http.MethodPost
	answer(s, a, pause, func(ctx context.Context, in *listenerInput) (view.Listener, error) {
		return n.PauseListener(ctx, in.Node, in.Name, true)
	})
	resume := operation("resume-listener", "/listeners/{node}/{name}/resume", "Resume a paused listener", 404)
	resume.Method = http.MethodPost
	answer(s, a, resume, func(ctx context.Context, in *listenerInput) (view.Listener, error) {
		return n.PauseListener(ctx, in.Node, in.Name, false)
	})
	change(s, a, "kick-clients", http.MethodPost, "/clients/kick", "Disconnect all matching clients at a limited rate",
		func(ctx context.Context, in *kickManyInput) (view.Operation, error) {
			if c := in.Body.ReasonCode; c != 0 && c < 128 {
				return view.Operation{}, fmt.Errorf("reason_code %d is not a DISCONNECT reason code: use 128 "+
					"to 162: %w", c, view.ErrInvalid)
			}
			aboutBody(ctx, "", in.Body)
			return n.KickClients(ctx, in.Body, in.DryRun)
		})
}

// rootLogger is the name in a path of the loggers without a level of their own.
const rootLogger = "root"

func (s *Server) changeSettings(ctx context.Context, in *settingsInput) (view.ChangedSettings, error) {
	values := make(map[string]string, len(in.Body))
	keys := make([]string, 0, len(in.Body))
	for k := range in.Body {
		keys = append(keys, k)
	}
	sort.Strings(keys)
	for _, k := range keys {
		switch v := in.Body[k].(type) {
		case string:
			values[k] = v
		case bool:
			values[k] = fmt.Sprint(v)
		case float64:
			values[k] = strconv.FormatFloat(v, 'f', -1, 64) // not rounded: 0.4 is refused, and 0 may be no limit
		default:
			return view.ChangedSettings{}, fmt.Errorf("%s: the value must be a string, a number, true or false: %w", k, view.ErrInvalid)
		}
	}
	if len(values) == 0 {
		return view.ChangedSettings{}, fmt.Errorf("the request body contains no settings: %w", view.ErrInvalid)
	}
	changes := make([]string, 0, len(keys))
	for _, k := range keys {
		changes = append(changes, k+"="+values[k])
	}
	about(ctx, strings.Join(changes, " "))
	items, err := s.opt.Node.ChangeSettings(ctx, values, in.DryRun)
	return view.ChangedSettings{DryRun: in.DryRun, Items: filled(items)}, err
}
