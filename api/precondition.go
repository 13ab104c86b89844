package api

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

const (
	headerETag      = "ETag"
	headerIfMatch   = "If-Match"
	headerNoneMatch = "If-None-Match"
	headerGroup     = "Flotilla-Group"
	headerIndex     = "Flotilla-Index"
	headerStaleness = "Flotilla-Staleness-Ms"
)

// etagOf names the state of an object. What changes all the time without anybody
// changing the object (counters, contact times) is left out.
func etagOf(v any) string {
	switch o := v.(type) {
	case view.Node:
		// What the control group knows of it. The rest is what the node says of itself, if it answers in
		// time.
		v = view.Node{
			ID: o.ID, State: o.State, Roles: o.Roles, Zone: o.Zone, ClusterAddr: o.ClusterAddr, MQTTAddr: o.MQTTAddr, AdminAddr: o.AdminAddr,
			Version: o.Version, Incarnation: o.Incarnation,
		}
	case view.Group:
		o.AppliedIndex, o.CommitIndex, o.Digest, o.DigestIndex, o.LogBytes, o.Snapshot = 0, 0, "", 0, 0, 0
		o.Sessions, o.BusyRatio = nil, nil
		v = o
	case view.Session:
		o.InboxDepth, o.InboxBytes, o.Inflight, o.AwaitingPubrel, o.OldestMessageAt, o.Dropped = 0, 0, 0, nil, nil, nil
		o.Slow, o.OldestUnackedS = false, 0
		v = o
	case view.ClientInfo:
		v = o.Connection()
	case view.Operation:
		o.Progress, o.Done, o.UpdatedAt = "", 0, time.Time{}
		v = o
	case view.Tenant:
		o.Usage = nil
		v = o
	case view.APIKey:
		o.LastUsedAt = nil
		v = o
	case view.Stream:
		o.Messages, o.Bytes, o.Duplicates, o.LastAt, o.PartitionList = 0, 0, 0, nil, nil
		o.Readers, o.ReaderCount, o.ReadersUnknown = nil, 0, nil
		v = o
	case view.Backfill:
		v = view.Backfill{ID: o.ID, State: o.State}
	case view.Share:
		o.Queue, o.QueueBytes, o.Assigned, o.Queues = 0, 0, 0, nil
		if o.Declared != nil {
			o.Declared = &view.DeclaredQueue{QueueOptions: o.Declared.QueueOptions}
		}
		if o.Group != nil {
			o.Group = &view.ConsumerGroup{Stream: o.Group.Stream}
		}
		o.Members = slices.Clone(o.Members)
		for i := range o.Members {
			o.Members[i].Assigned = 0
		}
		v = o
	}
	raw, err := json.Marshal(v)
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(raw)
	return `"` + hex.EncodeToString(sum[:12]) + `"`
}

// precondition checks If-Match of a change against the object at its path: a
// DELETE of the object, or a POST of a verb below it. It is looked at just
// before the change and not in one step with it.
func (s *Server) precondition(r *http.Request) *problem {
	want := strings.Join(r.Header.Values(headerIfMatch), ",")
	if want == "" || strings.HasPrefix(r.URL.Path, base+pathRules) {
		return nil
	}
	object := *r.URL
	if r.Method == http.MethodPost {
		raw := object.EscapedPath()
		object.RawPath = raw[:strings.LastIndexByte(raw, '/')]
		if path, err := url.PathUnescape(object.RawPath); err == nil {
			object.Path = path
		}
	}
	object.RawQuery = ""
	if strings.HasPrefix(object.Path, base+"/shares/") { // the filter is part of a share's identity
		object.RawQuery = url.Values{"filter": r.URL.Query()["filter"]}.Encode()
	}
	get := r.Clone(r.Context())
	get.Method, get.URL, get.Body, get.ContentLength = http.MethodGet, &object, http.NoBody, 0
	if _, pattern := s.mux.Handler(get); !strings.HasSuffix(pattern, "}") || s.rows[pattern].flags&publishing != 0 {
		p := newProblem(422, view.CodeInvalid, "If-Match applies only to single objects that can be edited or deleted, and this path has none")
		p.Errors = []view.ProblemDetail{{Location: "header.If-Match", Message: "remove this header"}}
		return p
	}
	probe := &statusProbe{header: http.Header{}}
	s.mux.ServeHTTP(probe, get)
	switch probe.status {
	case http.StatusOK, 0:
	case http.StatusNotFound:
		return nil // the change itself says so
	default:
		p := newProblem(503, view.CodeNotCaughtUp, "the object cannot be read now, so If-Match cannot be checked")
		p.RetryAfterMS = retryAfter.Milliseconds()
		return p
	}
	have := probe.header.Get(headerETag)
	if names(want, have) {
		return nil
	}
	p := newProblem(412, view.CodeVersionMismatch, "the object has changed since you read it: its ETag is now "+have)
	p.Hints = []string{"read the object again before you retry"}
	return p
}

// names tells whether a list of ETags has this one, or any. Proxies mark those that they have compressed as
// weak.
func names(list, tag string) bool {
	for one := range strings.SplitSeq(list, ",") {
		if one = strings.TrimPrefix(strings.TrimSpace(one), "W/"); one == "*" || one == tag {
			return true
		}
	}
	return false
}

// unchanged answers 304 in place of an object that the caller has already.
type unchanged struct {
	http.ResponseWriter
	has     string // the caller's If-None-Match
	decided bool
	left    bool // the body is left out
}

// ifChanged returns the writer for a request with If-None-Match, w itself for others.
func ifChanged(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
	has := strings.Join(r.Header.Values(headerNoneMatch), ",")
	if has == "" || r.Method != http.MethodGet && r.Method != http.MethodHead {
		return w
	}
	return &unchanged{ResponseWriter: w, has: has}
}

// WriteHeader implements http.ResponseWriter.
func (u *unchanged) WriteHeader(status int) {
	if tag := u.Header().Get(headerETag); !u.decided && status == http.StatusOK && tag != "" && names(u.has, tag) {
		u.left, status = true, http.StatusNotModified
		u.Header().Del("Content-Type")
		u.Header().Del("Content-Length")
	}
	u.decided = u.decided || status >= 200
	u.ResponseWriter.WriteHeader(status)
}

func (u *unchanged) Write(b []byte) (int, error) {
	if !u.decided {
		u.WriteHeader(http.StatusOK)
	}
	if u.left {
		return len(b), nil
	}
	return u.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController flush.
func (u *unchanged) Unwrap() http.ResponseWriter { return u.ResponseWriter }
