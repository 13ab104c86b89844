package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

func (s *Server) importRoute(a huma.API) {
	op := changing(http.MethodPost, "import-sessions", "/sessions/import", "Import another broker's sessions and retained messages, or a part of a backup", 413, 507)
	op.Description = "The request replaces nothing and publishes nothing. If it fails, a part may be imported, and it is safe to repeat."
	answer(s, a, op, func(ctx context.Context, in *body[view.Import]) (view.Imported, error) {
		subject := fmt.Sprintf("%d entries of %q", len(in.Body.Entries), in.Body.Source)
		if in.Body.DryRun {
			subject += " (dry run)"
		}
		about(ctx, subject)
		return s.opt.Node.ImportData(ctx, in.Body)
	})
}

func importExamples() []any {
	message := view.ImportMessage{Topic: exampleTopic, Payload: []byte(exampleText), QoS: 1}
	return []any{
		view.Import{Source: "old-broker", Entries: []view.ImportEntry{{Number: 1, Retained: &message}}},
		view.RestoreCheck{Header: []byte("..."), Size: 1 << 20},
		view.Imported{Results: []view.ImportResult{{Outcome: view.ImportCreated, Messages: 1}}},
	}
}
