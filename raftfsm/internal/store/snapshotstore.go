package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

const (
	MarkerFile    = "snapshot"
	markerTmp     = "snapshot.tmp"
	IncomingFile  = "incoming"
	markerMagic   = "FLSN"
	markerVersion = 1
	// MaxMarkerBytes bounds a marker file: a membership of some hundred nodes.
	MaxMarkerBytes = 1 << 20
)

// Marker says that the flushed state contains all entries up to index.
type Marker struct {
	Index, Term uint64
	ConfIndex   uint64
	Conf        raft.Configuration
}

func (m *Marker) id() string { return fmt.Sprintf("m-%d-%d", m.Term, m.Index) }

func (m *Marker) meta() *raft.SnapshotMeta {
	return &raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: m.id(), Index: m.Index, Term: m.Term,
		Configuration: m.Conf.Clone(), ConfigurationIndex: m.ConfIndex,
	}
}

func (m *Marker) encode(group uint32) []byte {
	b := append([]byte(markerMagic), markerVersion)
	b = binary.BigEndian.AppendUint32(b, group)
	for _, v := range []uint64{m.Index, m.Term, m.ConfIndex, uint64(len(m.Conf.Servers))} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	for _, s := range m.Conf.Servers {
		b = append(b, byte(s.Suffrage))
		b = append(binary.AppendUvarint(b, uint64(len(s.ID))), s.ID...)
		b = append(binary.AppendUvarint(b, uint64(len(s.Address))), s.Address...)
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, Castagnoli))
}

// DecodeMarker reads the marker file of a group.
func DecodeMarker(group uint32, b []byte) (*Marker, error) {
	const fixed = 4 + 1 + 4 + 4*8
	corrupt := fmt.Errorf("%w: snapshot marker of group %d", ErrCorrupt, group)
	n := len(b) - 4
	if n < fixed || string(b[:4]) != markerMagic || binary.LittleEndian.Uint32(b[n:]) != crc32.Checksum(b[:n], Castagnoli) {
		return nil, corrupt
	}
	if b[4] != markerVersion {
		return nil, fmt.Errorf("%w: snapshot marker of group %d has format %d", ErrIdentity, group, b[4])
	}
	if g := binary.BigEndian.Uint32(b[5:]); g != group {
		return nil, fmt.Errorf("%w: snapshot marker of group %d in group %d", ErrIdentity, g, group)
	}
	m := &Marker{
		Index: binary.BigEndian.Uint64(b[9:]), Term: binary.BigEndian.Uint64(b[17:]),
		ConfIndex: binary.BigEndian.Uint64(b[25:]),
	}
	servers := binary.BigEndian.Uint64(b[33:])
	for b = b[fixed:n]; len(b) > 0; {
		s := raft.Server{Suffrage: raft.ServerSuffrage(b[0])}
		id, rest, ok := cutField(b[1:])
		addr, rest2, ok2 := cutField(rest)
		if !ok || !ok2 {
			return nil, corrupt
		}
		s.ID, s.Address, b = raft.ServerID(id), raft.ServerAddress(addr), rest2
		m.Conf.Servers = append(m.Conf.Servers, s)
	}
	if servers != uint64(len(m.Conf.Servers)) {
		return nil, corrupt
	}
	return m, nil
}

// Snapshots is a raft.SnapshotStore that keeps no copies: taking a snapshot flushes the state
// database and writes a marker, and opening one streams the group's keys as they are then.
type Snapshots struct {
	Group uint32
	Dir   string
	FS    vfs.FS
	State *StateDB
	Log   *Log
	Stop  *FailStop
	Dead  func() bool
	// Generation is the state's current generation.
	Generation func() uint32

	// committing is held while a marker is written: one taken here and one that a leader sent come
	// from two goroutines of raft.
	committing sync.Mutex

	mu      sync.Mutex
	Marker  *Marker
	pending *Marker // received, not restored yet
	size    int64   // of the last stream sent or received
}

var _ raft.SnapshotStore = (*Snapshots)(nil)

// Load reads the marker and removes what a crash left behind. A stream that was received but not
// restored counts for nothing: the leader was not told.
func (s *Snapshots) Load() error {
	for _, name := range []string{markerTmp, IncomingFile} {
		if err := s.FS.Remove(s.path(name)); err != nil && !oserror.IsNotExist(err) {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	b, err := ReadFile(s.FS, s.path(MarkerFile), MaxMarkerBytes)
	if oserror.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read snapshot marker of group %d: %w", s.Group, err)
	}
	s.Marker, err = DecodeMarker(s.Group, b)
	return err
}

func (s *Snapshots) path(name string) string { return s.FS.PathJoin(s.Dir, name) }

// Current returns the index and term of the last snapshot, or zeros.
func (s *Snapshots) Current() (index, term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Marker == nil {
		return 0, 0
	}
	return s.Marker.Index, s.Marker.Term
}

// StreamBytes is the size of the last stream.
func (s *Snapshots) StreamBytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.size
}

// Create implements raft.SnapshotStore, for a snapshot taken here as for one that a leader sends.
func (s *Snapshots) Create(_ raft.SnapshotVersion, index, term uint64, conf raft.Configuration,
	confIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &Sink{s: s, Marker: &Marker{Index: index, Term: term, Conf: conf.Clone(), ConfIndex: confIndex}}, nil
}

// List implements raft.SnapshotStore.
func (s *Snapshots) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Marker == nil {
		return nil, nil
	}
	return []*raft.SnapshotMeta{s.Marker.meta()}, nil
}

// Open implements raft.SnapshotStore: it streams the state, or the received file that is being
// restored.
func (s *Snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	marker, pending := s.Marker, s.pending
	s.mu.Unlock()
	if pending != nil && id == incomingID(pending) {
		f, err := s.FS.Open(s.path(IncomingFile))
		if err != nil {
			return nil, nil, fmt.Errorf("open received snapshot: %w", err)
		}
		meta := pending.meta()
		meta.ID, meta.Size = id, s.StreamBytes()
		return meta, f, nil
	}
	if marker == nil || id != marker.id() {
		return nil, nil, fmt.Errorf("snapshot %q no longer exists", id)
	}
	r, size, err := s.State.NewStreamReader(StreamHead{Group: s.Group, Index: marker.Index}, s.Generation())
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshot of group %d: %w", s.Group, err)
	}
	s.mu.Lock()
	s.size = size
	s.mu.Unlock()
	meta := marker.meta()
	meta.Size = size
	return meta, r, nil
}

func incomingID(m *Marker) string { return fmt.Sprintf("in-%d-%d", m.Term, m.Index) }

// Commit makes m the snapshot: the state that it stands for is flushed. A snapshot that was begun
// here before a newer one was installed is refused with errSuperseded: the log may begin behind the
// newer one, and a marker before it would keep this replica from ever starting again.
func (s *Snapshots) Commit(m *Marker) error {
	s.committing.Lock()
	defer s.committing.Unlock()
	if s.Dead() {
		return ErrClosed
	}
	if at, _ := s.Current(); m.Index < at {
		return fmt.Errorf("%w: received %d, have %d", errSuperseded, m.Index, at)
	}
	if err := WriteFile(s.FS, s.Dir, markerTmp, MarkerFile, m.encode(s.Group)); err != nil {
		err = fmt.Errorf("write snapshot marker of group %d: %w", s.Group, err)
		s.Stop.Fail(err)
		return err
	}
	if s.Dead() { // then it only seems to be written
		return s.Stop.refusal()
	}
	s.mu.Lock()
	s.Marker = m
	s.mu.Unlock()
	return nil
}

// Taken returns the received snapshot that is to be restored.
func (s *Snapshots) Taken() *Marker {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pending
}

// Finish forgets the received snapshot.
func (s *Snapshots) Finish() error {
	s.mu.Lock()
	s.pending = nil
	s.mu.Unlock()
	return s.FS.Remove(s.path(IncomingFile))
}

// Sink is a marker to be (a snapshot taken here) or a stream to be kept until Restore.
type Sink struct {
	s      *Snapshots
	Marker *Marker
	Local  bool
	f      vfs.File
	size   int64
	err    error
	done   bool
}

var _ raft.SnapshotSink = (*Sink)(nil)

// ID implements raft.SnapshotSink.
func (k *Sink) ID() string {
	if k.Local {
		return k.Marker.id()
	}
	return incomingID(k.Marker)
}

// Write implements raft.SnapshotSink: it keeps a stream from a leader.
func (k *Sink) Write(p []byte) (int, error) {
	if k.err != nil {
		return 0, k.err
	}
	if k.f == nil {
		if k.f, k.err = k.s.FS.Create(k.s.path(IncomingFile), vfs.WriteCategoryUnspecified); k.err != nil {
			return 0, k.err
		}
	}
	var n int
	// A vfs.File may change what it is given; raft's copy buffer does not mind.
	n, k.err = k.f.Write(p)
	k.size += int64(n)
	return n, k.err
}

// Close implements raft.SnapshotSink. A received stream is verified to its last byte before anything
// is restored from it.
func (k *Sink) Close() error {
	if k.done {
		return nil
	}
	k.done = true
	if k.Local {
		return k.s.Commit(k.Marker)
	}
	err := k.err
	if k.f != nil {
		if err == nil {
			err = k.f.Sync()
		}
		err = errors.Join(err, k.f.Close())
	}
	if err == nil {
		err = k.s.verify(k.Marker)
	}
	if err == nil && k.s.Dead() { // then it only seems to be here
		err = k.s.Stop.refusal()
	}
	if err != nil {
		_ = k.s.FS.Remove(k.s.path(IncomingFile))
		return fmt.Errorf("receive snapshot %d of group %d: %w", k.Marker.Index, k.s.Group, err)
	}
	k.s.mu.Lock()
	k.s.pending, k.s.size = k.Marker, k.size
	k.s.mu.Unlock()
	return nil
}

// Cancel implements raft.SnapshotSink.
func (k *Sink) Cancel() error {
	if k.done {
		return nil
	}
	k.done = true
	if k.f == nil {
		return nil
	}
	return errors.Join(k.f.Close(), k.s.FS.Remove(k.s.path(IncomingFile)))
}

func (s *Snapshots) verify(m *Marker) error {
	f, err := s.FS.Open(s.path(IncomingFile))
	if err != nil {
		return err
	}
	if newest := max(s.Log.Fence().Applied, s.Log.Fence().Snapshot); m.Index < newest {
		err = fmt.Errorf("snapshot %d is older than the applied entry %d", m.Index, newest)
		return errors.Join(err, f.Close())
	}
	head, err := ReadStream(f, nil)
	if err == nil && (head.Group != s.Group || head.Index != m.Index) {
		err = fmt.Errorf("%w: stream is snapshot %d of group %d", ErrCorrupt, head.Index, head.Group)
	}
	return errors.Join(err, f.Close())
}

// Diverges says that the log conflicts with a snapshot at m, or reaches beyond it without the entry
// that m ends with. raft keeps its view of such a log in memory and would reject the leader's entries
// for ever (guard G2). A membership after m counts too: raft replaces it with that of the snapshot, and reads
// it again only at startup.
func (s *Snapshots) Diverges(m *Marker) bool {
	last, err := s.Log.LastIndex()
	if err != nil || last < m.Index {
		return false
	}
	var e raft.Log
	if err := s.Log.GetLog(m.Index, &e); err != nil {
		return true
	}
	if e.Term != m.Term {
		return true
	}
	for index := m.Index + 1; index <= last; index++ {
		if err := s.Log.GetLog(index, &e); err != nil || e.Type == raft.LogConfiguration {
			return true
		}
	}
	return false
}

// ReadFile reads a small file.
func ReadFile(fs vfs.FS, path string, maxBytes int64) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(io.LimitReader(f, maxBytes))
	return b, errors.Join(err, f.Close())
}

// WriteFile replaces dir/name durably.
func WriteFile(fs vfs.FS, dir, tmp, name string, b []byte) error {
	f, err := fs.Create(fs.PathJoin(dir, tmp), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := fs.Rename(fs.PathJoin(dir, tmp), fs.PathJoin(dir, name)); err != nil {
		return err
	}
	return SyncDir(fs, dir)
}

// SyncDir makes the names in a directory durable.
func SyncDir(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
