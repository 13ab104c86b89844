package api

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

type topicIDInput struct {
	ID int `path:"id" minimum:"1" maximum:"65534" doc:"Predefined topic ID."`
}

func (s *Server) deviceRoutes(a huma.API) {
	devices := s.opt.Node
	export := operation("export-psks", "/psks", "Export the pre-shared keys of the enabled users")
	export.Description = "The keys are in plain text. Each request is written to the audit log. A page can be " +
		"empty although another one follows."
	answer(s, a, export, func(ctx context.Context, in *ListParams) (view.List[view.UserPSK], error) {
		exchangeOf(ctx).header.Set("Cache-Control", "no-store")
		page, err := list(ctx, "psks", in, devices.ExportPSKs, nil)
		about(ctx, fmt.Sprintf("%d keys", len(page.Items)))
		return page, err
	})
	answer(s, a, changing(http.MethodPost, "import-psks", "/psks/import", "Import pre-shared keys, and create "+
		"the users that do not exist"),
		func(ctx context.Context, in *bodyInput[view.PSKImport]) (view.ImportedUsers, error) {
			about(ctx, fmt.Sprintf("%d keys replace=%v dry_run=%v", len(in.Body.Keys), in.Body.Replace, in.Body.DryRun))
			out, err := devices.ImportPSKs(ctx, in.Body)
			return out, s.withImportProgress(ctx, err)
		})
	answer(s, a, operation("list-predefined-topics", "/sn/topics", "List the predefined MQTT-SN topics"),
		func(ctx context.Context, in *ListParams) (view.List[view.PredefinedTopic], error) {
			topics, err := devices.PredefinedTopics(ctx, in.Consistency == "stale")
			if err != nil {
				return view.List[view.PredefinedTopic]{}, err
			}
			return slicePage("sn/topics", topics, &in.PageParams)
		})
	answer(s, a, changing(http.MethodPost, "set-predefined-topic", "/sn/topics", "Add a predefined MQTT-SN topic, "+
		"or replace the one with the same ID"),
		func(ctx context.Context, in *bodyInput[view.PredefinedTopic]) (view.ChangedTopic, error) {
			aboutBody(ctx, "", in.Body)
			return devices.SetPredefinedTopic(ctx, in.Body)
		})
	answer(s, a, deletion("delete-predefined-topic", "/sn/topics/{id}", "Remove a predefined MQTT-SN topic", 404, 409),
		func(ctx context.Context, in *topicIDInput) (view.ChangedTopic, error) {
			return devices.RemovePredefinedTopic(ctx, in.ID)
		})
}

// takesSecrets reports whether the body of a request to a path can contain a password or a pre-shared key. A
// validation error must not repeat it, because callers log errors.
func takesSecrets(path string) bool {
	return strings.HasPrefix(path, client.PathUsers) || strings.HasPrefix(path, client.PathPSKs) || path == client.PathApply ||
		path == client.PathEffects
}

func deviceExamples() []any {
	key := view.UserPSK{Name: "meter-9", PSK: "000102030405060708090a0b0c0d0e0f"}
	topic := view.PredefinedTopic{ID: 1, Topic: "plant/${clientid}/temperature"}
	return []any{
		key, view.PSKImport{Keys: []view.UserPSK{key}},
		topic, view.ChangedTopic{Topic: topic, Rollout: view.Rollout{Revision: 7, Pending: []string{}}},
	}
}
