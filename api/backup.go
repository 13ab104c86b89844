package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

// restoreInput gives the handler the body as it comes: it may be larger than the memory.
type restoreInput struct {
	body io.Reader
	size int64
}

// Resolve implements huma.Resolver.
func (in *restoreInput) Resolve(hc huma.Context) []error {
	in.body, in.size = hc.BodyReader(), -1
	if n, err := strconv.ParseInt(hc.Header("Content-Length"), 10, 64); err == nil {
		in.size = n
	}
	return nil
}

func (s *Server) backupRoutes(a huma.API) {
	op := operation("get-backup", "/backup", "Download a backup of the cluster", 409)
	op.Description = "The response is a stream of type " + client.BackupType + ". An error during the " +
		"download truncates the file, so verify it with flotilla cluster backup --check FILE."
	op.Responses = map[string]*huma.Response{"200": {
		Description: "The backup.", Content: map[string]*huma.MediaType{client.BackupType: {Schema: &huma.Schema{Type: "string", Format: "binary"}}},
	}}
	huma.Register(a, op, func(context.Context, *struct{}) (*huma.StreamResponse, error) {
		return &huma.StreamResponse{Body: s.sendBackup}, nil
	})

	check := changing(http.MethodPost, "check-restore", "/restore/check", "Check whether the cluster would accept a backup", 507)
	check.Description = "The request changes nothing. It makes those checks of a restore that need only the header of the backup."
	answer(s, a, check, func(ctx context.Context, in *bodyInput[view.RestoreCheck]) (Done, error) {
		return Done{}, s.opt.Node.CheckRestore(ctx, bytes.NewReader(in.Body.Header), in.Body.Size)
	})

	op = operation("restore", "/restore", "Restore a backup into an empty cluster", 409, 422, 507)
	op.Method, op.DefaultStatus, op.MaxBodyBytes, op.BodyReadTimeout = http.MethodPost, http.StatusAccepted, -1, -1
	op.Description = "The request body is a backup. A damaged or incompatible backup is rejected before " +
		"anything changes. After the response, no node serves clients until the operation is done."
	op.RequestBody = &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{client.BackupType: {Schema: &huma.Schema{Type: "string", Format: "binary"}}}}
	huma.Register(a, op, func(ctx context.Context, in *restoreInput) (*accepted, error) {
		out, err := s.opt.Node.Restore(ctx, in.body, in.size)
		if err != nil {
			return nil, s.problemFor("restore", err)
		}
		return &accepted{Location: client.One(client.PathOperations, out.ID), Body: out}, nil
	})
}

// sendBackup answers with a backup, or with a problem as long as nothing was sent. After that a failure can
// only break the connection: the file has no trailer.
func (s *Server) sendBackup(hc huma.Context) {
	begun := false
	err := s.opt.Node.Backup(hc.Context(), hc.BodyWriter(), func(info view.BackupInfo) error {
		begun = true
		name := fmt.Sprintf("flotilla-%s.backup", info.CreatedAt.UTC().Format("20060102T150405Z"))
		hc.SetHeader("Content-Type", client.BackupType)
		hc.SetHeader("Content-Disposition", `attachment; filename="`+name+`"`)
		hc.SetHeader("Cache-Control", "no-store")
		hc.SetStatus(http.StatusOK)
		return nil
	})
	if err == nil {
		return
	}
	if begun {
		if !errors.Is(err, context.Canceled) {
			s.lg.Error("backup failed while streaming", eventField("backup.failed"), errField(err))
		}
		panic(http.ErrAbortHandler)
	}
	p := s.problemFor("get-backup", err)
	var known *problem
	if !errors.As(p, &known) {
		known = newProblem(500, view.CodeInternal, "internal error: see the node's log for details")
	}
	r, w := humago.Unwrap(hc)
	s.writeProblem(w, r, known)
}
