package backupschedule

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/backup/backupstore"
)

const (
	// maxPoll is the longest time between two checks of whether a backup is due.
	maxPoll = 5 * time.Second
	// firstRetry and maxRetry bound the delay after a failure.
	firstRetry, maxRetry = time.Minute, time.Hour
	// listTimeout bounds a listing and a cleanup of the target.
	listTimeout = time.Minute
	// silentWait is how long to wait for a node that is up but does not report whether it is taking the backup.
	silentWait = time.Minute
)

// schedule is what the backup section of the configuration asks for.
type schedule struct {
	// Target names the store in logs and metrics. Nodes with the same Target share one schedule.
	Target                    string
	Interval, Offset, Timeout time.Duration
	// Keep is the number of backups that retention keeps, or 0 for all.
	Keep int
	// NameSuffix is appended to the name of each backup. It is "" or backupstore.EncryptedSuffix.
	NameSuffix string
	// Open returns the store, and a function that releases it. It is called for every attempt, so that new
	// credentials take effect without a restart.
	Open func() (backupstore.Store, func(), error)
}

func (c schedule) encrypts() bool { return c.NameSuffix == backupstore.EncryptedSuffix }

// source is what a scheduler needs from its node.
type source interface {
	// owner returns the zero value until the cluster is bootstrapped.
	owner() owner
	// available reports whether the node is in contact with a quorum, and no restore or split is in progress.
	available() bool
	// restoredAt returns when the last restore ended, or the zero time.
	restoredAt() time.Time
	// peers returns the reports of the other nodes, and whether every node that is up has answered.
	peers(ctx context.Context) (reports map[string]cluster.BackupReport, complete bool)
	// backup writes a verified backup to the writer that create returns, and returns its size.
	backup(ctx context.Context, create func(empty bool) (io.Writer, error)) (int64, error)
}

// scheduler is one node's part in the schedule.
type scheduler struct {
	cfg    schedule
	nodeID string
	src    source
	log    *zap.Logger

	// Only the goroutine of run uses these.
	listed      bool // the first listing of the target was attempted
	silentSince time.Time
	firstTaken  time.Time // when the first backup of this process began

	mu        sync.Mutex
	last      time.Time // when the newest known backup began
	lastBytes int64
	yields    bool      // another node encrypts its backups, and this one does not
	working   bool      // this node is using the target
	busyUntil time.Time // the other nodes wait for it until then
	failure   error     // of the last attempt
	failedAt  time.Time
	delay     time.Duration // from failedAt to the next attempt
	failures  uint64
}

func newScheduler(cfg schedule, nodeID string, src source, log *zap.Logger) *scheduler {
	// The node starts busy: its directory may contain the backup that the others think is missing.
	return &scheduler{
		cfg: cfg, nodeID: nodeID, src: src, log: log.With(zap.String("target", cfg.Target)),
		working: true, busyUntil: time.Now().Add(listTimeout),
	}
}

func (s *scheduler) run(ctx context.Context) {
	for {
		s.step(ctx)
		select {
		case <-time.After(min(s.cfg.Interval/8, maxPoll)):
		case <-ctx.Done():
			return
		}
	}
}

// step takes a backup if one is due and it is this node's turn.
func (s *scheduler) step(ctx context.Context) {
	if s.src.owner().cluster == "" {
		return
	}
	if !s.listed {
		s.listed = true
		s.withStore(ctx, s.refresh)
		s.setBusy(0)
	}
	if !s.due() || !s.myTurn(ctx) {
		return
	}
	// Announce the claim, then look again. Of two nodes that claim at once, at least one sees the other.
	s.setBusy(s.cfg.Timeout)
	defer s.setBusy(0)
	if s.myTurn(ctx) {
		s.withStore(ctx, s.attempt)
	}
}

func (s *scheduler) setBusy(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.working, s.busyUntil = d > 0, time.Now().Add(d)
}

// due reports whether the node knows of no backup from the current interval, or of none since a restore.
func (s *scheduler) due() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dueLocked(time.Now())
}

func (s *scheduler) dueLocked(now time.Time) bool {
	elapsed := (time.Duration(now.UnixNano()) - s.cfg.Offset) % s.cfg.Interval
	restored := s.src.restoredAt()
	return s.last.Before(now.Add(-elapsed)) || s.last.After(now.Add(maxSkew)) || s.last.Before(restored) && restored.Before(now)
}

// myTurn learns from the other nodes' reports, and decides whether this node takes the backup now.
func (s *scheduler) myTurn(ctx context.Context) bool {
	reports, complete := s.src.peers(ctx)
	mine, peerEncrypts := true, false
	for id, r := range reports {
		if r.Target == s.cfg.Target {
			s.learn(r.Last, r.LastBytes)
			mine = mine && !r.Busy && (!r.Candidate || s.nodeID < id)
			peerEncrypts = peerEncrypts || r.Encrypts
		}
	}
	s.mu.Lock()
	s.yields = peerEncrypts && !s.cfg.encrypts()
	s.mu.Unlock()
	switch {
	case complete || !s.due():
		s.silentSince = time.Time{}
	case s.silentSince.IsZero():
		s.silentSince = time.Now()
	}
	// In the end, a second backup is better than none.
	return mine && s.report().Candidate && (complete || time.Since(s.silentSince) >= silentWait)
}

// learn notes a backup, if it is the newest one.
func (s *scheduler) learn(began time.Time, size int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	limit := time.Now().Add(maxSkew)
	if began.IsZero() || began.After(limit) || !began.After(s.last) && !s.last.After(limit) {
		return
	}
	s.last, s.lastBytes = began, size
	// Backup times are whole seconds, and another node may take over within the second of the failure.
	if !began.Before(s.failedAt.Truncate(time.Second)) {
		s.failure, s.delay = nil, 0
	}
}

// withStore runs fn on the store, within the timeout, and records a failure.
func (s *scheduler) withStore(ctx context.Context, fn func(context.Context, backupstore.Store) error) {
	store, release, err := s.cfg.Open()
	if err == nil {
		defer release()
		limited, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
		defer cancel()
		if err = fn(limited, store); err != nil && limited.Err() != nil {
			err = fmt.Errorf("backup.timeout (%v) has expired: %w", s.cfg.Timeout, err)
		}
	}
	if err == nil || ctx.Err() != nil { // a node that stops has not failed
		return
	}
	s.mu.Lock()
	s.failure, s.failedAt = err, time.Now()
	s.delay = min(max(2*s.delay, firstRetry), maxRetry, s.cfg.Interval/2)
	s.failures++
	s.mu.Unlock()
	s.log.Error("scheduled backup failed", zap.String("event", "backup.failed"), zap.String("reason", err.Error()))
}

func (s *scheduler) list(ctx context.Context, store backupstore.Store, o owner) ([]backup, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	files, err := store.List(ctx)
	return ownBackups(files, o, time.Now()), err
}

// refresh learns the newest backup in the target.
func (s *scheduler) refresh(ctx context.Context, store backupstore.Store) error {
	own, err := s.list(ctx, store, s.src.owner())
	if len(own) > 0 {
		s.learn(own[0].began, own[0].Bytes)
	}
	return err
}

// attempt takes the backup that is due, and then applies retention.
func (s *scheduler) attempt(ctx context.Context, store backupstore.Store) error {
	// A node may have completed the backup and died before anybody heard of it.
	if err := s.refresh(ctx, store); err != nil || !s.due() {
		return err
	}
	cleanup, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	o := s.src.owner()
	if err := store.DeletePartial(cleanup, namePrefix(o.cluster), o.abandoned); err != nil {
		s.log.Warn("cannot remove the remains of interrupted backups", zap.Error(err))
	}
	start := time.Now()
	taken, err := s.take(ctx, store)
	if err != nil {
		return err
	}
	s.learn(taken.began, taken.Bytes)
	s.mu.Lock()
	s.failure, s.delay = nil, 0
	s.mu.Unlock()
	s.log.Info("scheduled backup completed", zap.String("event", "backup.completed"), zap.String("file", taken.Name),
		zap.Int64("bytes", taken.Bytes), zap.Duration("took", time.Since(start)))

	return s.deleteExpired(ctx, store, taken)
}

// deleteExpired applies retention after taken has succeeded.
func (s *scheduler) deleteExpired(ctx context.Context, store backupstore.Store, taken backup) error {
	if s.firstTaken.IsZero() {
		s.firstTaken = taken.began
	}
	o := s.src.owner()
	own, err := s.list(ctx, store, o)
	for _, b := range expired(own, taken, s.cfg.Keep) {
		if o.bootstrap == "" && b.began.Before(s.firstTaken) {
			break // it may be from an earlier bootstrap
		}
		if failed := store.Delete(ctx, b.Name); err == nil { // one locked file must not keep the others
			err = failed
		}
	}
	if err != nil {
		return fmt.Errorf("%s is complete, but old backups were not deleted: %w", taken.Name, err)
	}
	return nil
}

func (s *scheduler) take(ctx context.Context, store backupstore.Store) (b backup, err error) {
	b.began = time.Now().Truncate(time.Second)
	var upload backupstore.Upload
	b.Bytes, err = s.src.backup(ctx, func(empty bool) (_ io.Writer, err error) {
		b.Name, b.empty = fileName(s.src.owner(), b.began, empty)+s.cfg.NameSuffix, empty
		upload, err = store.Create(ctx, b.Name)
		return upload, err
	})
	if upload == nil {
		return b, err
	}
	defer upload.Abort()
	if err != nil {
		return b, err
	}
	err = upload.Commit()
	b.Bytes = backupstore.StoredBytes(upload, b.Bytes)
	return b, err
}
