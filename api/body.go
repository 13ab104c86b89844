package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
)

// bodyStall is how long a client may pause within a body, or while it reads a response that holds memory.
const bodyStall = 30 * time.Second

const jsonType = "application/json"

// bodyRule says which body a route takes.
type bodyRule struct {
	schema *huma.Schema // nil if the body is only hashed for an Idempotency-Key
	limit  int
	copies int // the memory of a request as a multiple of its body
	// pause is Options.MemoryWait if the route publishes. Its requests wait for memory before they are read, and not afterwards.
	pause func() func(context.Context) error
}

// takeOverBodies returns the rules of the routes that take JSON, by pattern. It turns off huma's own validation, which
// decodes a whole body before it checks anything, and repeats it in its errors.
func (s *Server) takeOverBodies(o *huma.OpenAPI) map[string]bodyRule {
	rules := map[string]bodyRule{}
	for path, item := range o.Paths {
		for _, op := range []*huma.Operation{item.Put, item.Post, item.Patch, item.Delete} {
			if op == nil || op.RequestBody == nil || op.RequestBody.Content[jsonType] == nil {
				continue
			}
			op.SkipValidateBody, op.BodyReadTimeout = true, 0
			rule := bodyRule{schema: op.RequestBody.Content[jsonType].Schema, limit: int(op.MaxBodyBytes), copies: jsonCopies}
			switch op.OperationID {
			case opApply:
				rule.copies = yamlCopies
			case opPublish, opSendCommand, opSendCommands:
				rule.pause = s.opt.MemoryWait
			}
			rules[op.Method+" "+path] = rule
		}
	}
	return rules
}

// withBody reads and checks the body of an authorized request, and calls next while its memory is reserved. It is the
// only reader of bodies, apart from a restore, which streams its upload to a file.
func (s *Server) withBody(w http.ResponseWriter, r *http.Request, row accessRow, next func(http.ResponseWriter, *http.Request, []byte)) {
	rule, known := s.bodies[row.pattern]
	if !known && idempotencyKeyOf(r) == "" {
		next(w, r, nil)
		return
	}
	if !known {
		rule = bodyRule{limit: maxBody, copies: jsonCopies}
	}
	held := s.newReservation(r.Context())
	defer held.release()
	from := &bodyReader{body: r.Body, conn: http.NewResponseController(w)}
	body, p := readBody(r, from, rule, held)
	if p == nil {
		p = s.admitBody(r, rule, body, held)
	}
	if p != nil {
		held.release()
		s.writeProblem(w, r, p)
		from.discardRest()
		return
	}
	if held.bytes > 0 {
		w = &hurriedWriter{w, held.pool}
	}
	r = r.WithContext(held.attach(r.Context(), rule))
	r.Body = io.NopCloser(bytes.NewReader(body))
	next(w, r, body)
}

// readBody reads a small body at once. Of a large one it reads the beginning, so that a sender of headers holds nothing,
// and the rest once it has a reservation. Without a Content-Length, that is for the largest body of the route.
func readBody(r *http.Request, from *bodyReader, rule bodyRule, held *reservation) ([]byte, *problem) {
	tooLarge := func() *problem {
		return newProblem(413, view.CodeTooLarge, fmt.Sprintf("the request body must not exceed %d MiB", rule.limit>>20))
	}
	body, err := io.ReadAll(io.LimitReader(from, resource.SmallInput+1))
	if err != nil || len(body) <= resource.SmallInput {
		return body, readProblem(err)
	}
	size := int64(rule.limit)
	if r.ContentLength > size {
		return nil, tooLarge()
	} else if r.ContentLength > 0 {
		size = r.ContentLength
	}
	if p := held.acquire(r.Context(), rule, int(size)); p != nil {
		return nil, p
	}
	buffer := bytes.NewBuffer(body)
	if r.ContentLength > 0 {
		buffer.Grow(int(size) - len(body) + bytes.MinRead)
	}
	upload := held.pool.Upload(io.LimitReader(from, size-int64(len(body))+1), from.interrupt)
	_, err = buffer.ReadFrom(upload)
	if err = cmp.Or(upload.Stop(), err); err != nil {
		from.failed = true
		return nil, readProblem(err)
	}
	if buffer.Len() > rule.limit {
		return nil, tooLarge()
	}
	return buffer.Bytes(), nil
}

func readProblem(err error) *problem {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, resource.ErrSlowUpload):
		return newProblem(http.StatusRequestTimeout, view.CodeLimitExceeded, err.Error()+": send it again, or in smaller parts")
	case errors.Is(err, os.ErrDeadlineExceeded):
		return newProblem(http.StatusRequestTimeout, view.CodeLimitExceeded, fmt.Sprint("the request body paused for more than ", bodyStall))
	}
	return newProblem(http.StatusBadRequest, view.CodeInvalid, "the request body is incomplete")
}

// admitBody checks a body, and fits the reservation to it.
func (s *Server) admitBody(r *http.Request, rule bodyRule, body []byte, held *reservation) *problem {
	if len(body) == 0 {
		return nil // huma knows whether the route needs one
	}
	decoded := 0
	if rule.schema != nil {
		var p *problem
		if decoded, p = s.validateBody(r, rule.schema, body); p != nil {
			return p
		}
	}
	if p := held.resize(r.Context(), rule.copies*len(body)+decoded); p != nil {
		return p
	}
	if c := callerOf(r.Context()); !s.gate.holds(&c) { // a body can take long enough for a key to be revoked
		return s.gate.unauthenticated()
	}
	return nil
}

func (s *Server) validateBody(r *http.Request, schema *huma.Schema, body []byte) (decoded int, _ *problem) {
	invalid := func(status int, details ...view.ProblemDetail) *problem {
		p := newProblem(status, codeOf(status), "validation failed")
		p.Errors = details
		hideSecrets(r.URL.Path, details)
		return p
	}
	if err := s.huma.Unmarshal(cmp.Or(r.Header.Get("Content-Type"), jsonType), []byte("null"), new(any)); err != nil {
		return 0, invalid(http.StatusUnsupportedMediaType, view.ProblemDetail{Location: "body", Message: err.Error()})
	}
	if !json.Valid(body) {
		err := json.Unmarshal(body, new(struct{})) // fails before it decodes anything
		return 0, invalid(http.StatusBadRequest, view.ProblemDetail{Location: "body", Message: err.Error()})
	}
	decoded, details := checkBody(s.huma.OpenAPI().Components.Schemas, schema, body)
	if len(details) > 0 {
		return 0, invalid(http.StatusUnprocessableEntity, details...)
	}
	if decoded > maxDecoded {
		return 0, newProblem(413, view.CodeTooLarge, fmt.Sprintf("the request body has so many values that they would take "+
			"more than %d MiB of memory: send it in parts", maxDecoded>>20))
	}
	return decoded, nil
}

// bodyReader reads a body whose sender may pause for bodyStall. Errors of deadlines are ignored, because a request
// within the process has none.
type bodyReader struct {
	body          io.Reader
	conn          *http.ResponseController
	ended, failed bool
}

func (b *bodyReader) Read(p []byte) (int, error) {
	_ = b.conn.SetReadDeadline(time.Now().Add(bodyStall))
	n, err := b.body.Read(p)
	if b.ended = errors.Is(err, io.EOF); b.ended {
		_ = b.conn.SetReadDeadline(time.Time{}) // net/http goes on reading, and would cancel the request
	} else if err != nil {
		b.failed = true
	}
	return n, err
}

func (b *bodyReader) interrupt() { _ = b.conn.SetReadDeadline(time.Now()) }

// discardRest lets a client that is still sending see its refusal, instead of a reset connection.
func (b *bodyReader) discardRest() {
	switch {
	case b.failed:
		b.interrupt() // net/http would wait for the rest
	case !b.ended:
		_ = b.conn.SetReadDeadline(time.Now().Add(refusedRest))
		_, _ = io.CopyN(io.Discard, b.body, maxRest) // the client may have gone
	}
}

// hurriedWriter limits the pauses within a response, and its whole time while others wait, so that a slow client cannot
// keep a reservation.
type hurriedWriter struct {
	http.ResponseWriter
	pool *resource.Pool
}

func (w *hurriedWriter) Write(b []byte) (written int, _ error) {
	for part := range slices.Chunk(b, 64<<10) {
		if written == 0 || !w.pool.Contended() {
			_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(bodyStall)) // some writers have none
		}
		n, err := w.ResponseWriter.Write(part)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

// Unwrap lets http.ResponseController flush.
func (w *hurriedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
