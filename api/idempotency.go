package api

import (
	"bytes"
	"compress/flate"
	"context"
	"crypto/sha256"
	"io"
	"maps"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

const (
	headerIdempotency = "Idempotency-Key"
	headerReplayed    = "Idempotency-Replayed"

	idempotencyTTL  = time.Hour
	idempotencyKey  = 255      // longest key
	idempotencyMost = 10_000   // answers that are kept; the oldest go first
	idempotencyKeep = 4 << 20  // longest answer that is kept; that of 1000 messages that all fail is shorter
	idempotencyPack = 1 << 10  // longer ones are compressed: lists of outcomes nearly vanish
	idempotencySum  = 32 << 20 // bytes of all answers that are kept; the oldest go first
)

// idempotencyKeyOf returns the key of a request, or "" if it has none or its method takes none.
func idempotencyKeyOf(r *http.Request) string {
	if r.Method != http.MethodPost {
		return ""
	}
	return r.Header.Get(headerIdempotency)
}

type publishKey struct{}

// withPublishKey passes an Idempotency-Key to the publish handler. The quotes keep caller, key and position apart.
func withPublishKey(r *http.Request, c *caller, key string) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), publishKey{}, strconv.Quote(c.Actor)+strconv.Quote(key)))
}

// setPublishKeys gives each message a key of its own, if the request has one. The shards store these keys.
func setPublishKeys(ctx context.Context, messages []view.Message) {
	if key, ok := ctx.Value(publishKey{}).(string); ok {
		for i := range messages {
			messages[i].IdempotencyKey = key + strconv.Itoa(i)
		}
	}
}

// once carries a request out once per Idempotency-Key: who sends it again within
// an hour gets the first answer. It is known on this node alone, and not after a
// restart: a client that goes to another node must know what it does. It is carried
// out to its end though the caller is gone, who then finds the answer when he comes
// back. Refusals are not kept: nothing was done, and what was full may have room the
// next time. Answers from 500 are not either, since nobody knows what was done.
func (s *Server) once(w http.ResponseWriter, r *http.Request, c *caller, key string, body []byte) {
	id := onceIDOf(c, key)
	content := sha256.Sum256(body)
	request := sha256.Sum256(append([]byte(r.Method+" "+r.URL.RequestURI()+"\n"), content[:]...))
	e, first := s.answers.begin(id, request)
	switch {
	case e.request != request:
		s.writeProblem(w, r, newProblem(422, view.CodeInvalid, "this Idempotency-Key was already used for a "+
			"different request: use a new key for each request"))
		return
	case !first && !e.done():
		p := newProblem(409, view.CodeConflict, "a request with this Idempotency-Key is still in progress")
		p.RetryAfterMS = time.Second.Milliseconds()
		s.writeProblem(w, r, p)
		return
	case !first:
		e.replay(w)
		return
	}
	rec := &copier{ResponseWriter: w}
	defer func() {
		if rec.status == 0 || rec.status >= 400 || rec.over {
			s.answers.drop(id, e)
			return
		}
		s.answers.end(e, rec)
	}()
	s.matched(rec, r.WithContext(context.WithoutCancel(r.Context()))) // handlers have their own time
}

// onceID is a key of one caller: another caller's is another one.
type onceID struct{ actor, key string }

func onceIDOf(c *caller, key string) onceID { return onceID{actor: c.Actor + c.Tenant, key: key} }

// onceAnswer is a request that is under way, or its answer.
type onceAnswer struct {
	id      onceID
	request [sha256.Size]byte
	at      time.Time

	ended  chan struct{} // closed when the rest is set
	status int
	header http.Header
	body   []byte
	packed bool // body is compressed
}

func (e *onceAnswer) done() bool {
	select {
	case <-e.ended:
		return true
	default:
		return false
	}
}

func (e *onceAnswer) replay(w http.ResponseWriter) {
	maps.Copy(w.Header(), e.header)
	w.Header().Set(headerReplayed, "true")
	w.WriteHeader(e.status)
	body := io.Reader(bytes.NewReader(e.body))
	if e.packed {
		body = flate.NewReader(body)
	}
	_, _ = io.Copy(w, body) // the caller asks again
}

// answers are those that are kept for Idempotency-Key.
type answers struct {
	now func() time.Time

	mu sync.Mutex
	// Below mu.
	byID  map[onceID]*onceAnswer
	queue []*onceAnswer // in the order of time; those that were dropped included
	bytes int           // of the bodies of the queue
}

func newAnswers(now func() time.Time) *answers {
	return &answers{now: now, byID: map[onceID]*onceAnswer{}}
}

// begin finds the request of an id, or begins it.
func (a *answers) begin(id onceID, request [sha256.Size]byte) (e *onceAnswer, first bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.now()
	for len(a.queue) > 0 && (len(a.queue) >= idempotencyMost || a.bytes > idempotencySum || now.Sub(a.queue[0].at) > idempotencyTTL) {
		old := a.queue[0]
		if a.byID[old.id] == old {
			delete(a.byID, old.id)
		}
		if old.done() {
			a.bytes -= len(old.body)
		}
		a.queue[0] = nil
		a.queue = a.queue[1:]
	}
	if e := a.byID[id]; e != nil {
		return e, false
	}
	e = &onceAnswer{id: id, request: request, at: now, ended: make(chan struct{})}
	a.byID[id] = e
	a.queue = append(a.queue, e)
	return e, true
}

// has reports whether a request with this key is in progress, or its response is kept.
func (a *answers) has(id onceID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	e := a.byID[id]
	return e != nil && a.now().Sub(e.at) <= idempotencyTTL
}

func (a *answers) end(e *onceAnswer, rec *copier) {
	e.status, e.header = rec.status, rec.Header().Clone()
	e.body, e.packed = pack(rec.body.Bytes())
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byID[e.id] == e { // else it has left the queue
		a.bytes += len(e.body)
	}
	close(e.ended)
}

// pack returns a copy that takes little memory.
func pack(body []byte) (kept []byte, packed bool) {
	if len(body) <= idempotencyPack {
		return bytes.Clone(body), false
	}
	var b bytes.Buffer
	w, err := flate.NewWriter(&b, flate.BestSpeed)
	if err == nil {
		_, err = w.Write(body)
	}
	if err != nil || w.Close() != nil {
		return bytes.Clone(body), false
	}
	return bytes.Clone(b.Bytes()), true
}

func (a *answers) drop(id onceID, e *onceAnswer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byID[id] == e {
		delete(a.byID, id)
	}
}

// copier keeps a copy of an answer that is not too long.
type copier struct {
	http.ResponseWriter
	status int
	body   bytes.Buffer
	over   bool
}

// WriteHeader notes the status.
func (c *copier) WriteHeader(status int) {
	if c.status == 0 {
		c.status = status
	}
	c.ResponseWriter.WriteHeader(status)
}

func (c *copier) Write(b []byte) (int, error) {
	if c.status == 0 {
		c.status = http.StatusOK
	}
	if c.over = c.over || c.body.Len()+len(b) > idempotencyKeep; !c.over {
		c.body.Write(b)
	}
	return c.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController flush.
func (c *copier) Unwrap() http.ResponseWriter { return c.ResponseWriter }
