package partial

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Check counts what Run would do, and changes nothing. It must come first.
func (p *Plan) Check(ctx context.Context, opt Options) (Report, error) { return p.pass(ctx, opt, true) }

// Run restores the part. After an error, the report covers what is known to be done, and it is safe to run again.
func (p *Plan) Run(ctx context.Context, opt Options) (Report, error) { return p.pass(ctx, opt, false) }

// run is one pass over a part.
type run struct {
	*Plan
	Report
	opt Options
	// api is bound to the target, unless a dry run has yet to create that.
	api     *client.Client
	missing bool
	// hasUser has the users of a tenant that the restore does not create.
	hasUser map[string]bool
	// liveStreams and liveQueues have the keys of Plan.streams and Plan.queues.
	liveStreams map[string]liveStream
	liveQueues  map[string]Outcome
	// joined has the shared subscriptions that await members, and is true once a restored session has joined.
	joined map[string]bool
	done   int
}

func (p *Plan) pass(ctx context.Context, opt Options, dryRun bool) (Report, error) {
	r := &run{
		Plan: p, opt: opt, Report: Report{DryRun: dryRun, Tenant: p.Target(), Counts: map[Kind]map[Outcome]int{}},
		liveStreams: map[string]liveStream{}, liveQueues: map[string]Outcome{}, joined: map[string]bool{},
	}
	inShards := func(visit func(context.Context, *shard) error) func(context.Context) error {
		return func(ctx context.Context) error {
			return p.archive.eachShard(ctx, func(s *shard) error { return visit(ctx, s) })
		}
	}
	// DESIGN.md explains the order.
	for _, step := range []func(context.Context) error{
		r.openTenant, r.checkCopy, r.createStreams, r.createQueues, inShards(r.fillQueues), inShards(r.restoreShard), r.checkMembers,
		r.finishStreams, r.restoreAccess, inShards(r.restoreDelayed), r.finishTenant,
	} {
		if err := step(ctx); err != nil {
			return r.Report, err
		}
	}
	return r.Report, nil
}

func (r *run) restoreShard(ctx context.Context, s *shard) error {
	for _, step := range []func(context.Context, *shard) error{r.fillStreams, r.restoreRetained, r.restoreSessions} {
		if err := step(ctx, s); err != nil {
			return err
		}
	}
	for _, o := range s.Origins(0, math.MaxInt) {
		if r.Whole() && o.Tenant == r.tenant.ID && o.Command == nil {
			r.leave(InFlight, Skipped, 1, "the message to %.200q had not reached all of its subscribers", o.Message.Topic)
		} else if r.Whole() && o.Tenant == r.tenant.ID && movesDeadLetter(&o) {
			r.leave(InFlight, Skipped, 1, "a dead letter was on its way to %.200q", o.TargetKey)
		}
	}
	return nil
}

// movesDeadLetter reports whether a cross-shard command may hold the only copy of a message.
func movesDeadLetter(o *state.Originated) bool {
	if o.Command == nil {
		return false
	}
	var c command.Command
	var d command.ShareDeliver
	it := command.Commands(o.Command(nil, command.OriginKey{}))
	ok, _ := it.Next(&c)
	return ok && c.Kind == command.KindShareDeliver && d.Decode(c.Payload) == nil && d.Dead.Reason != 0
}

// count gives n items an outcome.
func (r *run) count(kind Kind, o Outcome, n int) {
	r.add(kind, o, n)
	r.done += n
	r.opt.Progress(r.done)
}

// leave counts and names items that are not restored.
func (r *run) leave(kind Kind, o Outcome, n int, format string, args ...any) {
	if n > 0 {
		r.opt.Note(o, fmt.Sprintf(format, args...))
		r.count(kind, o, n)
	}
}

// settle counts an item by the cluster's answer, and returns its outcome.
func (r *run) settle(kind Kind, res *view.ImportResult, format string, args ...any) Outcome {
	o := outcomeOf(res)
	r.count(kind, o, 1)
	if o == Kept {
		r.opt.Note(Kept, fmt.Sprintf(format, args...)+" exists in the cluster")
	}
	r.noteProblems(res, format, args...)
	return o
}

func (r *run) noteProblems(res *view.ImportResult, format string, args ...any) {
	if len(res.Problems) > 0 {
		r.opt.Note(Refused, fmt.Sprintf(format, args...)+": "+strings.Join(res.Problems, "; "))
	}
	if res.ShortenedBy != "" {
		r.warn("the setting " + res.ShortenedBy + " makes some items expire earlier than in the backup")
	}
}

// ask sends entries without counting them toward the quotas.
func (r *run) ask(ctx context.Context, source string, dryRun bool, entries ...view.ImportEntry) (view.Imported, error) {
	out, err := r.opt.Send(ctx, r.api, view.Import{Source: source, DryRun: dryRun, NewTenant: r.missing, FromBackup: true, Entries: entries})
	if err == nil && len(out.Results) != len(entries) {
		err = fmt.Errorf("the response has %d results for %d entries", len(out.Results), len(entries))
	}
	return out, err
}

// send imports entries, or checks them in a dry run.
func (r *run) send(ctx context.Context, source string, entries ...view.ImportEntry) ([]view.ImportResult, error) {
	out, err := r.ask(ctx, source, r.DryRun, entries...)
	if r.DryRun {
		r.addQuotas(out.Quotas)
	}
	return out.Results, err
}

// batch gathers retained messages or sessions for one request.
type batch struct {
	*run
	from    string
	entries []view.ImportEntry
	settles []func(*view.ImportResult)
	bytes   int
}

// add sends the request first if the entry does not fit. settle gets the result of the entry.
func (b *batch) add(ctx context.Context, e view.ImportEntry, bytes int, settle func(*view.ImportResult)) error {
	if b.bytes+bytes > requestBytes || len(b.entries) == requestEntries {
		if err := b.flush(ctx); err != nil {
			return err
		}
	}
	b.entries, b.settles, b.bytes = append(b.entries, e), append(b.settles, settle), b.bytes+bytes
	return nil
}

func (b *batch) flush(ctx context.Context) error {
	if len(b.entries) == 0 {
		return nil
	}
	results, err := b.send(ctx, b.from, b.entries...)
	if err != nil {
		return err
	}
	for i, settle := range b.settles {
		settle(&results[i])
	}
	b.entries, b.settles, b.bytes = nil, nil, 0
	return nil
}

func hashOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// Validate returns an error if a name or a filter is malformed.
func (p *Part) Validate() error {
	switch {
	case p.Retained != "" && p.As != "" && (p.As[0] == '$' || router.CheckTopic([]byte(p.As), 0, 0) != nil):
		return fmt.Errorf("%q cannot begin a topic", p.As)
	case p.Retained != "":
		return router.CheckFilter(p.Retained, 0, 0)
	case p.Stream != "" && p.As != "":
		return router.CheckStreamName(p.As)
	case p.Queue != "" && strings.ContainsAny(p.As, "/+#"):
		return errors.New("the name of a queue cannot contain /, + or #")
	}
	return nil
}
