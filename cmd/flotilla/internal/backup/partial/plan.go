package partial

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Part selects what to restore. With none of Stream, Queue and Retained, it is the whole tenant.
type Part struct {
	Tenant string
	// Queue is a name, which selects all of its filters, or NAME/FILTER. Retained is a topic filter.
	Stream, Queue, Retained string
	// As is another name for the tenant, stream or queue, or the levels to put before the retained topics.
	As string
	// Label makes sessions and retained messages count as new, although an earlier run has handled them.
	Label string
}

// Whole reports whether the part is a whole tenant.
func (p *Part) Whole() bool { return p.Stream == "" && p.Queue == "" && p.Retained == "" }

// Target returns the name of the tenant in the cluster.
func (p *Part) Target() string {
	if p.Whole() {
		return cmp.Or(p.As, p.Tenant)
	}
	return p.Tenant
}

// Options connect a pass to its surroundings. All are required.
type Options struct {
	API *client.Client
	// Send is API.ImportData for the given client, with retries.
	Send func(context.Context, *client.Client, view.Import) (view.Imported, error)
	Now  func() time.Time
	// Progress is told how many items have an outcome.
	Progress func(done int)
	// Note names something that is not restored.
	Note func(o Outcome, text string)
}

// Plan is a part of an Archive.
type Plan struct {
	Part
	// FeatureLevel is that of the cluster. The caller sets it before the first pass.
	FeatureLevel int

	archive *Archive
	tenant  *command.Tenant
	// streams has all streams of the tenant by name, and queues all shared subscriptions by their whole filter.
	streams map[string]*savedStream
	queues  map[string]*savedQueue
	// members has the persistent sessions of a whole tenant by the shared subscriptions that they have joined.
	members map[string][]member
}

// member names a session in the backup.
type member struct {
	shard, number      uint32
	clientID, username string
}

// savedStream has the partitions of a stream by their index. The backup may have caught it without some, while it was being
// created or deleted.
type savedStream struct {
	parts [router.MaxPartitions]*savedPartition
}

type savedPartition struct {
	state.StreamView
	forks state.StreamForks
	// tooLarge has the ascending offsets of the messages that no request can carry. Plan.Check sets it.
	tooLarge []uint64
}

// savedQueue is the same for a shared subscription.
type savedQueue struct {
	name, filter string
	parts        [router.MaxPartitions]*state.ShareView
}

// Select finds a part. It loads all shards, and so verifies that their records fit together.
func (a *Archive) Select(ctx context.Context, part Part) (*Plan, error) {
	p := &Plan{Part: part, archive: a, streams: map[string]*savedStream{}, queues: map[string]*savedQueue{}, members: map[string][]member{}}
	var names []string
	for _, t := range a.roster.Tenants() {
		if names = append(names, command.TenantName(t.ID)); command.TenantName(t.ID) == part.Tenant {
			p.tenant = t
		}
	}
	if p.tenant == nil {
		return nil, fmt.Errorf("the backup has no tenant %q, only %.500s; %w", part.Tenant, strings.Join(names, ", "), ErrNotFound)
	}
	if err := a.eachShard(ctx, p.survey); err != nil {
		return nil, err
	}
	found := part.Queue == ""
	for _, q := range p.queues {
		found = found || p.selectsQueue(q)
	}
	switch {
	case !found:
		return nil, fmt.Errorf("the backup has no queue %q in tenant %s; %w", part.Queue, part.Tenant, ErrNotFound)
	case part.Stream != "" && p.streams[part.Stream] == nil:
		return nil, fmt.Errorf("the backup has no stream %q in tenant %s; %w", part.Stream, part.Tenant, ErrNotFound)
	}
	return p, nil
}

func (p *Plan) survey(s *shard) error {
	for _, v := range p.streamsIn(s) {
		if v.Name == router.DelayedStream {
			continue
		}
		p.streams[v.Name] = cmp.Or(p.streams[v.Name], new(savedStream))
		p.streams[v.Name].parts[v.Partition.Index] = &savedPartition{StreamView: v, forks: s.SavedForks(v.StreamRef)}
	}
	for _, v := range p.queuesIn(s) {
		whole, _ := router.CutPartition(v.Filter)
		name, filter, _, _ := router.SplitShare(whole)
		p.queues[whole] = cmp.Or(p.queues[whole], &savedQueue{name: name, filter: filter})
		v.Members = nil
		p.queues[whole].parts[v.Partition.Index] = &v
	}
	return p.eachSession(s, func(number uint32, info *state.SessionInfo) error {
		if u := p.archive.roster.User(p.tenant.ID, info.Username); u != nil && u.Removing {
			return nil
		}
		subs, _ := s.Subscriptions(info.Key)
		for _, u := range subs {
			if _, _, shared, _ := router.SplitShare(u.Filter); shared && persistent(info) {
				p.members[u.Filter] = append(p.members[u.Filter], member{s.ID(), number, info.Key.ClientID, info.Username})
			}
		}
		return nil
	})
}

func (p *Plan) streamsIn(s *shard) (list []state.StreamView) {
	for _, v := range s.Streams(state.StreamRef{Tenant: p.tenant.ID}, math.MaxInt) {
		if v.Tenant == p.tenant.ID {
			list = append(list, v)
		}
	}
	return list
}

func (p *Plan) queuesIn(s *shard) (list []state.ShareView) {
	for _, v := range s.Shares(p.tenant.ID+"\x00", math.MaxInt) {
		if v.Tenant == p.tenant.ID {
			list = append(list, v)
		}
	}
	return list
}

// eachSession numbers the sessions of a whole tenant in the order of their client IDs. Other parts have none.
func (p *Plan) eachSession(s *shard, visit func(number uint32, info *state.SessionInfo) error) error {
	after, number := command.SessionKey{Tenant: p.tenant.ID}, uint32(0)
	for more := p.Whole(); more; {
		var page []state.SessionInfo
		page, more = s.Sessions(after, pageMessages)
		for i := range page {
			if after = page[i].Key; after.Tenant != p.tenant.ID {
				return nil
			}
			if err := visit(number, &page[i]); err != nil {
				return err
			}
			number++
		}
	}
	return nil
}

func (p *Plan) selectsStream(name string) bool { return p.Whole() || p.Stream == name }

func (p *Plan) selectsQueue(q *savedQueue) bool {
	return p.Whole() || p.Queue == q.name || p.Queue == q.name+"/"+q.filter
}

// renamed returns the name that a selected stream or queue gets.
func (p *Plan) renamed(name string) string {
	if p.Whole() {
		return name
	}
	return cmp.Or(p.As, name)
}

// source names some data of the backup for the cluster, which remembers what it has had of each source.
func (p *Plan) source(what ...any) string {
	return hashOf(fmt.Sprintf("%s %q %q", p.archive.ID, p.tenant.ID, fmt.Sprintln(what...)))
}

// part returns a partition if it belongs to the home, or nil.
func (s *savedStream) part(i int) *savedPartition {
	if home, part := s.parts[0], s.parts[i]; home != nil && part != nil && part.ID == home.ID {
		return part
	}
	return nil
}

// part returns a partition if it belongs to the home, or nil.
func (q *savedQueue) part(i int) *state.ShareView {
	if home, part := q.parts[0], q.parts[i]; home != nil && part != nil && part.Partition.Count == home.Partition.Count {
		return part
	}
	return nil
}

// offsetOf returns the offset that a position of any timeline has in the restored stream.
func (s *savedStream) offsetOf(i int, at state.StreamPosition) uint64 {
	part := s.part(min(i, router.MaxPartitions-1))
	if part == nil {
		return 1
	}
	offset := min(part.forks.Offset(at), part.End.Offset)
	leftOut, _ := slices.BinarySearch(part.tooLarge, offset)
	return offset - uint64(leftOut)
}

// timeline returns the latest timeline of a stream's partitions.
func (s *savedStream) timeline() (latest uint32) {
	for i := range s.parts {
		if part := s.part(i); part != nil {
			latest = max(latest, part.End.Timeline)
		}
	}
	return latest
}

// ends returns view.ImportPartition.Forks. The offsets change from the first message on that is left out, so a reader of
// the original repeats the later ones. A timeline after the backup may come from the restore of an older backup, and have
// other messages at any offset, so its readers start again.
func (v *savedPartition) ends() (list []view.ImportPosition) {
	last := v.End
	if len(v.tooLarge) > 0 {
		last.Offset = v.tooLarge[0]
	}
	for _, end := range v.forks {
		list = append(list, view.ImportPosition(end))
	}
	return append(list, view.ImportPosition(last), view.ImportPosition{Timeline: last.Timeline + 1})
}
