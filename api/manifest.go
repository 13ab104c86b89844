package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/manifest"
)

const (
	opExport, opApply = "export-manifest", "apply-manifest"
	// maxManifestBody is small, because parsed YAML can take a hundred times the memory of its text.
	maxManifestBody = 1 << 20
	// applyPatience is how long a step waits for nodes that lag.
	applyPatience = time.Minute
)

type exportInput struct {
	Secrets bool `query:"secrets" doc:"Include password hashes and pre-shared keys. This has the requirements of GET /credentials."`
}

func (s *Server) manifestRoutes(a huma.API) {
	export := operation(opExport, "/export", "Export settings, tenants, users, ACLs, streams and queues as a manifest")
	export.Description = "Without a tenant in the key or the request, the manifest covers the whole cluster."
	answer(s, a, export, s.exportManifest)
	apply := changing(http.MethodPost, opApply, "/apply", "Change the cluster to match manifests")
	apply.Description = "Each change is authorized and audited as a request to its own route. If the run needs confirmation " +
		"or stops at a change, the problem has the report in errors[0].value."
	apply.MaxBodyBytes = maxManifestBody
	answer(s, a, apply, s.applyManifest)
	credentials := operation("export-credentials", "/credentials", "Export the password hashes and pre-shared keys of all users")
	credentials.Description = "Each request is written to the audit log."
	answer(s, a, credentials, s.exportCredentials)
}

func (s *Server) exportCredentials(ctx context.Context, in *ListParams) (view.List[view.UserCredentials], error) {
	exchangeOf(ctx).header.Set("Cache-Control", "no-store")
	page, err := list(ctx, "credentials", in, s.opt.Users.ExportCredentials, nil)
	about(ctx, fmt.Sprintf("%d users", len(page.Items)))
	return page, err
}

func (s *Server) exportManifest(ctx context.Context, in *exportInput) (view.ManifestFile, error) {
	exchangeOf(ctx).header.Set("Cache-Control", "no-store")
	file := view.ManifestFile{Name: "export.yaml"}
	err := s.asCaller(ctx, func(ctx context.Context, api *client.Client, tenant string) (err error) {
		file.Content, err = manifest.Export(ctx, api, tenant, in.Secrets)
		return err
	})
	return file, err
}

func (s *Server) applyManifest(ctx context.Context, in *bodyInput[view.ApplyRequest]) (report view.ApplyReport, err error) {
	req := &in.Body
	err = s.asCaller(ctx, func(ctx context.Context, api *client.Client, tenant string) error {
		m, err := manifest.Parse(ctx, req.Files, secretsOf(req))
		if err != nil {
			return err
		}
		shrinkReservation(ctx, yamlCopies/jsonCopies) // the run can take minutes
		plan, err := manifest.NewPlan(ctx, api, m, manifest.Options{Tenant: tenant, Prune: req.Prune, DryRun: req.DryRun})
		if err != nil {
			return err
		}
		if !req.DryRun {
			err = plan.Run(ctx, req.Yes, applyPatience)
		}
		report = plan.Report()
		return err
	})
	states := map[string]int{}
	for i := range report.Changes {
		states[report.Changes[i].State]++
	}
	progress := fmt.Sprintf("%d of %d changes done", states[view.ChangeDone], len(report.Changes))
	about(ctx, fmt.Sprintf("%s dry_run=%v prune=%v yes=%v", progress, req.DryRun, req.Prune, req.Yes))
	if invalid, ok := errors.AsType[*manifest.InvalidError](err); ok {
		p := newProblem(http.StatusUnprocessableEntity, view.CodeInvalid, "nothing was changed, because the manifest is invalid")
		p.Errors = invalid.Problems
		return report, p
	}
	if err == nil || len(report.Changes) == 0 {
		return report, err
	}
	if note := auditNoteOf(ctx); states[view.ChangeDone]+states[view.ChangeUnknown] > 0 {
		note.class, note.result = view.AuditChange, auditFailed
	}
	cause, _ := toProblem(err)
	p := newProblem(cause.Status, cause.Code, err.Error())
	if errors.Is(err, manifest.ErrUnconfirmed) {
		p = newProblem(http.StatusConflict, view.CodeConflict, err.Error()+`: confirm them with "yes": true`)
	}
	p.Errors = []view.ProblemDetail{{Location: view.ApplyReportLocation, Message: progress, Value: report}}
	return report, p
}

// secretsOf looks only in the request. The node's files and environment are not the caller's to read.
func secretsOf(req *view.ApplyRequest) manifest.SecretFn {
	total := 0 // many users can name one long secret
	return func(ref manifest.SecretRef) ([]byte, error) {
		value, ok := req.Secrets[ref.Name]
		if !ok {
			return nil, fmt.Errorf("the node reads no files or environment variables: send %q in the field secrets", ref.Name)
		}
		if total = min(total+len(value), maxBody); total == maxBody {
			return nil, errors.New("the secrets of all users together are too large")
		}
		return []byte(value), nil
	}
}

func manifestExamples() []any {
	file := view.ManifestFile{Name: "plant.yaml", Content: "users:\n  - name: meter-8\n    groups: [meters]\n"}
	return []any{
		file, view.ApplyRequest{Files: []view.ManifestFile{file}, DryRun: true},
		view.ApplyReport{Changes: []view.AppliedChange{{
			Action: "create", Kind: "user", Tenant: "default", Name: "meter-8", Details: []string{"groups: [meters]"}, State: view.ChangePlanned,
		}}},
		view.UserCredentials{Name: "meter-9", PSK: "000102030405060708090a0b0c0d0e0f"},
	}
}
