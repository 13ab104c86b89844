package admin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// importPartBytes bounds the messages of one command, unless it has only one. It is below command.LargePayload.
const importPartBytes = 256 << 10

// importEntry is an entry of an import on its way to its shard.
type importEntry struct {
	cmd    command.Import
	msgs   []command.Message // the content of cmd.Messages
	result *view.ImportResult
	// pending means that the shard lacks the entry, or a part of it.
	pending bool
	// announced is the size of the messages that later requests will bring for a new stream or queue.
	announced uint64
	// shard and index locate the last command, or are 0.
	shard uint32
	index uint64
}

// ImportData implements api.Backuper. It first asks the shards what they lack, so that only that counts toward
// the limits, and a repeated request succeeds in a tenant that the first one has filled.
func (ad *Admin) ImportData(ctx context.Context, in view.Import) (view.Imported, error) {
	if len(ad.groups.Lanes()) == 0 {
		return view.Imported{}, local.ErrNoLeader
	}
	if err := ad.mayImport(&in); err != nil {
		return view.Imported{}, err
	}
	if in.Copy != nil {
		if err := ad.access.CheckCopy(ctx, *in.Copy); err != nil {
			return view.Imported{}, err
		}
	}
	if in.NewTenant {
		ctx = view.WithTenant(ctx, unusedTenant)
	}
	select {
	case ad.imports <- struct{}{}:
		defer func() { <-ad.imports }()
	case <-ctx.Done():
		return view.Imported{}, importError(context.Cause(ctx))
	}
	out := view.Imported{Results: make([]view.ImportResult, len(in.Entries))}
	entries, err := ad.importEntries(ctx, &in, out.Results)
	if err != nil {
		return out, err
	}
	if err := eachImport(entries, func(e *importEntry) error { return ad.checkImport(ctx, e, in.DryRun) }); err != nil {
		return out, err
	}
	pending := slices.DeleteFunc(slices.Clone(entries), func(e *importEntry) bool { return !e.pending })
	announced, err := ad.importContainers(ctx, &in, out.Results)
	if err != nil {
		return out, err
	}
	if announced > 0 && in.DryRun {
		pending = append(pending, &importEntry{announced: announced})
	}
	if out.Quotas, err = ad.admitImport(ctx, pending, in.DryRun); err != nil || in.DryRun {
		return out, err
	}
	if err := eachImport(pending, func(e *importEntry) error { return ad.storeImport(ctx, e) }); err != nil {
		return out, err
	}
	return out, ad.awaitImportedRoutes(ctx, entries)
}

// unusedTenant is the ID of no tenant, because a name cannot contain a dollar sign.
const unusedTenant = "$new"

// mayImport checks a request as a whole, before any entry takes effect.
func (ad *Admin) mayImport(in *view.Import) error {
	if in.NewTenant && !in.DryRun {
		return view.Refuse(view.CodeInvalid, "new_tenant needs dry_run")
	}
	numbers := map[uint32]bool{}
	for i, e := range in.Entries {
		members := []bool{e.Retained != nil, e.Session != nil, e.Stream != nil, e.Queue != nil, e.Partition != nil}
		first := slices.Index(members, true)
		switch {
		case first < 0 || slices.Contains(members[first+1:], true) || numbers[e.Number]:
			return view.Refuse(view.CodeInvalid, "entries[%d] needs a number of its own, and one of retained, session, stream, queue and partition", i)
		case !in.FromBackup && e.Retained == nil && (e.Session == nil || len(e.Session.Readers) > 0):
			return view.Refuse(view.CodeInvalid, "entries[%d] needs from_backup", i)
		}
		numbers[e.Number] = true
	}
	return nil
}

func sourceOf(in *view.Import) uint64 {
	sum := sha256.Sum256([]byte(in.Source))
	return max(1, binary.BigEndian.Uint64(sum[:]))
}

// importEntries converts the entries that a shard could have.
func (ad *Admin) importEntries(ctx context.Context, in *view.Import, results []view.ImportResult) (entries []*importEntry, _ error) {
	rules := importRules{ad: ad, limits: ad.tenantLimits(ctx), settings: setting.Current(ad.groups.View()), fromBackup: in.FromBackup}
	source := sourceOf(in)
	for i, item := range in.Entries {
		e := &importEntry{result: &results[i], cmd: command.Import{
			Key: command.SessionKey{Tenant: view.TenantOf(ctx)}, Source: source, Entry: item.Number,
			Mode: command.ImportStore, FromBackup: in.FromBackup,
		}}
		switch {
		case item.Stream != nil || item.Queue != nil: // see importContainers
		case item.Partition != nil:
			if err := ad.convertPartition(ctx, &rules, e, item.Partition, in.DryRun); err != nil {
				return nil, err
			}
		default:
			if err := rules.convert(e, item); err != nil {
				results[i] = view.ImportResult{Outcome: view.ImportRefused, Problems: []string{err.Error()}}
			}
		}
		if e.cmd.Key.ClientID != "" {
			entries = append(entries, e)
		}
	}
	return entries, nil
}

// eachImport handles all entries at the same time, so that their commands share log entries.
func eachImport(entries []*importEntry, do func(*importEntry) error) error {
	errs := make([]error, len(entries))
	var wg sync.WaitGroup
	for i, e := range entries {
		wg.Go(func() { errs[i] = do(e) })
	}
	wg.Wait()
	return importError(cmp.Or(errs...))
}

// importError gives an error its class in the API.
func importError(err error) error {
	if refused, ok := errors.AsType[*session.RefusedError](err); ok {
		return view.Refuse(view.CodeLimitExceeded, "%s", refused.Msg)
	}
	if _, refused := errors.AsType[*view.Refusal](err); refused || err == nil {
		return err
	}
	return fmt.Errorf("%w: it is safe to repeat the request: %w", local.ErrNoLeader, err)
}

// checkImport reduces an entry to what its shard lacks.
func (ad *Admin) checkImport(ctx context.Context, e *importEntry, dryRun bool) error {
	check := command.Import{Key: e.cmd.Key, Retained: e.cmd.Retained, Source: e.cmd.Source, Entry: e.cmd.Entry, Mode: command.ImportCheck}
	check.Into, check.Base = e.cmd.Into, e.cmd.Base
	if dryRun {
		check.Mode = command.ImportDryRun
	}
	res, err := ad.commitImport(ctx, e, &check, nil)
	if err != nil || res.Code != command.OK || e.result.Outcome == view.ImportRefused {
		return err
	}
	e.pending, e.result.Outcome = true, view.ImportCreated
	if res.Present {
		e.cmd.Continues, e.cmd.Subs = true, nil
		e.result.Outcome, e.result.ShortenedBy = view.ImportRepeated, ""
		e.result.LastNumber = uint32(min(res.Gate, math.MaxUint32))
		for len(e.msgs) > 0 && uint64(e.cmd.Messages[0].Number) <= res.Gate {
			e.msgs, e.cmd.Messages = e.msgs[1:], e.cmd.Messages[1:]
		}
	}
	e.result.Subscriptions, e.result.Messages = len(e.cmd.Subs), len(e.msgs)
	ad.countDenied(e)
	return nil
}

// countDenied notes what the ACL will take from a session. That is unknown for a session without a user, which belongs
// to the first client that resumes it.
func (ad *Admin) countDenied(e *importEntry) {
	id := &session.Identity{Principal: session.Principal{Tenant: e.cmd.Key.Tenant, Username: e.cmd.Username}, ClientID: e.cmd.Key.ClientID}
	if id.Username == "" || ad.mayBringPermissions(id) {
		return
	}
	var queued []*command.Message
	for i := range e.msgs {
		if e.cmd.Messages[i].State <= command.ImportedSent { // the others are not delivered
			queued = append(queued, &e.msgs[i])
		}
	}
	d := ad.server.DeniedOnResume(id, e.cmd.Subs, queued)
	e.result.DeniedSubscriptions, e.result.DeniedMessages, e.result.FirstDenied = d.Subscriptions, d.Messages, d.First
}

// commitImport commits a command, and replaces the entry's result if the shard does not need the entry.
func (ad *Admin) commitImport(ctx context.Context, e *importEntry, cmd *command.Import, msgs []command.Message) (command.Result, error) {
	res, shard, err := ad.gateway.CommitImport(ctx, cmd, msgs)
	if err != nil {
		return res, err
	}
	name, _ := router.CutPartition(cmd.Key.ClientID)
	switch e.shard, e.index = shard, res.Index; res.Code {
	case command.OK:
	case command.Occupied:
		*e.result = view.ImportResult{Outcome: view.ImportKept}
	case command.Duplicate:
		*e.result = view.ImportResult{Outcome: view.ImportRepeated}
	case command.NoMatch:
		if *e.result = (view.ImportResult{Outcome: view.ImportCreated}); cmd.Mode != command.ImportDryRun {
			err = view.Refuse(view.CodeConflict, "%.200q does not exist, or has another number of partitions", name)
		}
	case command.Full:
		err = view.Refuse(view.CodeLimitExceeded, "%.200q does not fit: its queue or its shard is full, or a restore is in progress", name)
	case command.Invalid:
		err = view.Refuse(view.CodeInvalid, "%.200q is invalid, or continues what no request has begun", name)
	default:
		err = fmt.Errorf("shard %d answers %v", shard, res.Code)
	}
	return res, err
}

// admitImport checks the limits that the entries share. A dry run leaves the quotas to its caller, who knows the
// sum of all requests.
func (ad *Admin) admitImport(ctx context.Context, entries []*importEntry, dryRun bool) ([]view.ImportQuota, error) {
	if len(entries) == 0 {
		return nil, nil
	}
	tenant := view.TenantOf(ctx)
	ad.limits.Judge(ctx, tenant, &command.Message{}) // waits while memory is short, at most until ctx ends
	if ad.limits.DiskLow() || ad.limits.DiskShort() {
		return nil, fmt.Errorf("a node is short of disk space: %w", view.ErrStorageFull)
	}
	var subs []command.Subscription
	var need state.Usage
	for _, e := range entries {
		subs = append(subs, e.cmd.Subs...)
		need.Add(e.usage())
	}
	if need.Sessions+need.Retained > 0 && ad.limits.RefusesNewState() {
		return nil, view.Refuse(view.CodeLimitExceeded, "the cluster has no memory for new sessions and retained topics: see the alarm state_full")
	}
	if err := cmp.Or(ctx.Err(), ad.gateway.AdmitFilters(ctx, tenant, subs)); err != nil {
		return nil, importError(err)
	}
	var quotas []view.ImportQuota
	add := func(name string, limit, used, needed uint64) {
		if limit != 0 && needed != 0 {
			quotas = append(quotas, view.ImportQuota{Name: name, Needed: needed, Free: limit - min(limit, used)})
		}
	}
	used, limits := ad.limits.Quotas.Usage(ctx, tenant), ad.limits.Quotas.TenantLimits(tenant)
	add("retained.max_messages", setting.Current(ad.groups.View()).RetainedMaxMessages, used.Retained, need.Retained)
	add("quota.retained_bytes", limits[command.QuotaRetainedBytes], used.RetainedBytes, need.RetainedBytes)
	add("quota.sessions", limits[command.QuotaSessions], used.Sessions, need.Sessions)
	add("quota.subscriptions", limits[command.QuotaSubscriptions], used.Subscriptions+used.Shares, need.Subscriptions)
	add("quota.inbox_bytes", limits[command.QuotaInboxBytes], used.InboxBytes, need.InboxBytes)
	for _, q := range quotas {
		if q.Needed > q.Free && !dryRun {
			return nil, view.Refuse(view.CodeLimitExceeded, "%s leaves %d, and the request needs %d", q.Name, q.Free, q.Needed)
		}
	}
	return quotas, nil
}

func (e *importEntry) usage() state.Usage {
	var bytes uint64
	for i := range e.msgs {
		bytes += uint64(e.msgs[i].Size())
	}
	switch {
	case e.announced != 0:
		return state.Usage{InboxBytes: e.announced}
	case e.cmd.Retained:
		return state.Usage{Retained: 1, RetainedBytes: bytes}
	case e.cmd.Continues:
		return state.Usage{InboxBytes: bytes}
	}
	return state.Usage{Sessions: 1, Subscriptions: uint64(len(e.cmd.Subs)), InboxBytes: bytes}
}

// storeImport commits an entry in parts, one after the other.
func (ad *Admin) storeImport(ctx context.Context, e *importEntry) error {
	for cmd, from := e.cmd, 0; ; cmd.Continues, cmd.Subs = true, nil {
		to := from
		for bytes := 0; to < len(e.msgs); to++ {
			if bytes += e.msgs[to].Size(); bytes > importPartBytes && to > from {
				break
			}
		}
		cmd.Messages, cmd.More = e.cmd.Messages[from:to], e.cmd.More || to < len(e.msgs)
		if res, err := ad.commitImport(ctx, e, &cmd, e.msgs[from:to]); err != nil || res.Code != command.OK || to == len(e.msgs) {
			return err
		}
		from = to
	}
}

// awaitImportedRoutes waits until every node routes to the sessions, including those of an earlier attempt.
func (ad *Admin) awaitImportedRoutes(ctx context.Context, entries []*importEntry) error {
	last := map[uint32]uint64{}
	for _, e := range entries {
		if !e.cmd.Retained && e.cmd.Into == 0 {
			last[e.shard] = max(last[e.shard], e.index)
		}
	}
	for shard, index := range last {
		if err := ad.gateway.Effective(ctx, shard, index, 0); err != nil {
			return importError(err)
		}
	}
	return nil
}
