package mosquittodb

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// A request has at most requestBytes, unless it has only one message. Each entry, message and subscription counts
// itemBytes more than its size, which bounds their number.
const (
	requestBytes = 2000 * itemBytes
	itemBytes    = 1 << 10
	// maxMessageBytes is what fits into a request in base64.
	maxMessageBytes = 17 << 20
)

// Options describe one pass over a file. All functions are required.
type Options struct {
	// Label makes the file count as another source.
	Label string
	// SkipPrefixes select the client IDs whose sessions are not imported.
	SkipPrefixes    []string
	DryRun, AnyUser bool

	Now  func() time.Time
	Send func(context.Context, view.Import) (view.Imported, error)
	// Progress is told how many of the file's entries are done.
	Progress func(done int)
	// Note names something that is not imported.
	Note func(kind NoteKind, text string)
}

// NoteKind is the reason why something is not imported, or will not reach its client.
type NoteKind string

// The kinds of notes.
const (
	Refused     NoteKind = "cannot be imported"
	Denied      NoteKind = "denied by the ACL"
	Skipped     NoteKind = "skipped"
	KeptSession NoteKind = "session kept"
	KeptMessage NoteKind = "retained message kept"
)

// Import sends the sessions, and then the retained messages. After an error, the summary covers a part of the file.
func (f *File) Import(ctx context.Context, opt Options) (Summary, error) {
	p := &pass{File: f, opt: opt, sum: Summary{DryRun: opt.DryRun, Unreferenced: f.Unreferenced, Shortened: map[string]int{}}}
	for i, s := range f.sessions {
		if err := p.addSession(ctx, uint32(i), s); err != nil {
			return p.sum, err
		}
	}
	for i, id := range f.retained {
		if err := p.addRetained(ctx, uint32(len(f.sessions)+i), id); err != nil {
			return p.sum, err
		}
	}
	err := p.flush(ctx)
	return p.sum, err
}

// pass is an import in progress.
type pass struct {
	*File
	opt Options
	sum Summary
	// entries is the next request, and bytes its size.
	entries []view.ImportEntry
	bytes   uint64
	// outcome is that of the last part of a session that was sent.
	outcome string
}

func (p *pass) fits(bytes uint64) bool { return len(p.entries) == 0 || p.bytes+bytes <= requestBytes }

// reserve sends the request if it has no space for more bytes.
func (p *pass) reserve(ctx context.Context, bytes uint64) error {
	if p.fits(bytes) {
		return nil
	}
	return p.flush(ctx)
}

func (p *pass) flush(ctx context.Context) error {
	out, err := p.opt.Send(ctx, view.Import{Source: p.Hash + p.opt.Label, DryRun: p.opt.DryRun, Entries: p.entries})
	if err != nil {
		return err
	}
	if len(out.Results) != len(p.entries) {
		return fmt.Errorf("the response has %d results for %d entries", len(out.Results), len(p.entries))
	}
	for i := range p.entries {
		p.count(&p.entries[i], &out.Results[i])
	}
	if p.sum.addQuotas(out.Quotas); len(p.entries) > 0 {
		p.opt.Progress(int(p.entries[len(p.entries)-1].Number) + 1)
	}
	p.entries, p.bytes = nil, 0
	return nil
}

// remaining returns the seconds until a time, or 0 if it has passed.
func (p *pass) remaining(at int64) uint32 {
	return uint32(min(max(at-p.opt.Now().Unix(), 0), math.MaxUint32))
}

// load reads a message. If it cannot be imported, load counts it and returns nil. One that is in flight never expires.
func (p *pass) load(id uint64, state, owner string, counts *Counts) (*view.ImportMessage, error) {
	loc, ok := p.messages[id]
	if !ok {
		counts.Refused++
		p.opt.Note(Refused, owner+": the file lacks the message")
		return nil, nil
	}
	m, err := p.read(loc)
	if err != nil {
		return nil, err
	}
	if m.State = state; state == view.ImportReceived {
		m.Payload, m.Properties = nil, nil
	}
	if m.expiresAt != 0 {
		m.ExpiryS = new(p.remaining(m.expiresAt))
	}
	switch {
	case m.isSystem():
		counts.Skipped++
	case m.ExpiryS != nil && *m.ExpiryS == 0 && state == "":
		counts.Expired++
	case sizeOf(&m.ImportMessage) > maxMessageBytes:
		counts.Refused++
		p.opt.Note(Refused, fmt.Sprintf("%s: the message to %.200q is larger than %d MiB", owner, m.Topic, maxMessageBytes>>20))
	default:
		return &m.ImportMessage, nil
	}
	return nil, nil
}

func sizeOf(m *view.ImportMessage) uint64 {
	return uint64(itemBytes + len(m.Topic) + len(m.Publisher) + len(m.Payload) + len(m.Properties))
}

func (p *pass) addRetained(ctx context.Context, number uint32, id uint64) error {
	m, err := p.load(id, "", "a retained topic", &p.sum.Retained)
	if m == nil {
		return err
	}
	if err := p.reserve(ctx, sizeOf(m)); err != nil {
		return err
	}
	p.entries, p.bytes = append(p.entries, view.ImportEntry{Number: number, Retained: m}), p.bytes+sizeOf(m)
	return nil
}

// skips counts a session that is not to be imported.
func (p *pass) skips(s *session, remaining uint32) bool {
	var why string
	switch {
	case slices.ContainsFunc(p.opt.SkipPrefixes, func(prefix string) bool { return prefix != "" && strings.HasPrefix(s.clientID, prefix) }):
		why = "--skip-prefix selects it, by default as one of Mosquitto's own bridges"
	case s.expiryS == 0:
		why = "it ends with its connection, or belongs to one of Mosquitto's own bridges"
	case s.expiresAt != 0 && remaining == 0:
		p.sum.Sessions.Expired++
		p.sum.Subscriptions.Expired += len(s.subs)
		p.sum.Queued.Expired += len(s.queue)
		return true
	default:
		return false
	}
	p.sum.Sessions.Skipped++
	p.sum.Subscriptions.Skipped += len(s.subs)
	p.sum.Queued.Skipped += len(s.queue)
	p.opt.Note(Skipped, fmt.Sprintf("session %.200q with %d queued messages: %s", s.clientID, len(s.queue), why))
	return true
}

// addSession divides a session among requests only if it does not fit into one.
func (p *pass) addSession(ctx context.Context, number uint32, s *session) error {
	head := view.ImportSession{
		ClientID: s.clientID, ExpiryS: s.expiryS, RemainingS: p.remaining(s.expiresAt), TotalMessages: uint64(len(s.queue)), TotalBytes: s.bytes,
	}
	if p.skips(s, head.RemainingS) {
		return nil
	}
	if !p.opt.AnyUser {
		head.Username = s.username
	}
	part, bytes := new(head), uint64(itemBytes+len(s.clientID)+len(s.username))
	part.Subscriptions = s.subs
	for i := range s.subs {
		bytes += uint64(itemBytes + len(s.subs[i].Filter))
	}
	if err := p.reserve(ctx, bytes+s.bytes+head.TotalMessages*itemBytes); err != nil {
		return err
	}
	p.entries, p.bytes = append(p.entries, view.ImportEntry{Number: number, Session: part}), p.bytes+bytes
	head.Continues = true
	owner := fmt.Sprintf("session %.200q", s.clientID)
	for i, q := range s.queue {
		m, err := p.load(q.message, q.importState(), owner, &p.sum.Queued)
		if err != nil {
			return err
		} else if m == nil {
			continue
		}
		if m.Number, m.QoS, m.Retain, m.SubscriptionID = uint32(i+1), q.qos, q.retain, q.subscriptionID; m.State != "" {
			m.PacketID = q.packetID
		}
		if !p.fits(sizeOf(m)) {
			part.More = true
			if err := p.flush(ctx); err != nil {
				return err
			}
			if p.outcome == view.ImportRefused || p.outcome == view.ImportKept {
				*p.sum.Queued.of(p.outcome) += len(s.queue) - i
				return nil
			}
			part = new(head)
			p.entries = append(p.entries, view.ImportEntry{Number: number, Session: part})
		}
		part.Messages, p.bytes = append(part.Messages, *m), p.bytes+sizeOf(m)
	}
	return nil
}

func (q *queued) importState() string {
	switch {
	case q.inbound:
		return view.ImportInbound
	case q.qos == 0 || q.state == stateQueued:
		return ""
	case q.state == stateResendPubrel || q.state == stateAwaitPubcomp:
		return view.ImportReceived
	}
	return view.ImportSent
}
