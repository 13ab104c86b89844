package raftfsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/flotilla-mqtt/flotilla/raftfsm/internal/store"
)

// droppedDir holds, for each group that was dropped here, the term that its replica had seen.
const droppedDir = "dropped"

// goingSuffix ends the name of an empty file in droppedDir that stands for a drop which has begun.
const goingSuffix = ".going"

// DropGroup deletes everything that the closed group id has on this node. What stays is the term that the
// replica had seen: if this node becomes a member of the group again, it begins there and gives no vote in
// it, so that the same identity never votes twice in a term. The drop is written down before anything is
// deleted: half of a replica is refused, and its node with it, so after a crash the next OpenHost ends what
// was begun.
func (h *Host) DropGroup(id uint32) error {
	if _, open := h.Group(id); open {
		return fmt.Errorf("group %d is open", id)
	}
	if err := h.rememberTerm(id); err != nil {
		return fmt.Errorf("drop group %d: %w", id, err)
	}
	if err := h.beginDrop(id); err != nil {
		return fmt.Errorf("drop group %d: %w", id, err)
	}
	return h.endDrop(id)
}

func (h *Host) beginDrop(id uint32) error {
	parent, path, err := h.makeDropped(id)
	if err != nil {
		return err
	}
	f, err := h.fs.Create(path+goingSuffix, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	return store.SyncDir(h.fs, parent)
}

// endDrop deletes what is there. It may have been begun before.
func (h *Host) endDrop(id uint32) error {
	if err := h.sharedLog(id).DeleteAll(); err != nil {
		return fmt.Errorf("drop log of group %d: %w", id, err)
	}
	if err := h.state.Drop(id); err != nil {
		return err
	}
	if err := h.state.Flush(); err != nil {
		return err
	}
	parent := h.fs.PathJoin(h.cfg.Dir, groupsDir)
	if err := h.fs.RemoveAll(h.fs.PathJoin(parent, strconv.FormatUint(uint64(id), 10))); err != nil {
		return fmt.Errorf("drop group %d: %w", id, err)
	}
	if err := store.SyncDir(h.fs, parent); err != nil {
		return err
	}
	dropped, path := h.droppedPath(id)
	if err := h.fs.Remove(path + goingSuffix); err != nil {
		return fmt.Errorf("drop group %d: %w", id, err)
	}
	return store.SyncDir(h.fs, dropped) // a mark that came back would take the next replica with it
}

// endDrops ends what a crash has cut short.
func (h *Host) endDrops() error {
	ids, err := goingGroups(h.fs, h.cfg.Dir)
	for _, id := range ids {
		h.lg.Info("resuming the deletion of a replica", event("storage.recovered"), groupField(id))
		err = errors.Join(err, h.endDrop(id))
	}
	return err
}

// goingGroups are the groups of which a data directory may hold a part that is to be deleted.
func goingGroups(fs vfs.FS, dir string) (ids []uint32, err error) {
	names, err := fs.List(fs.PathJoin(dir, droppedDir))
	if oserror.IsNotExist(err) {
		return nil, nil // nothing was ever dropped
	}
	for _, name := range names {
		if num, ok := strings.CutSuffix(name, goingSuffix); ok {
			if id, err := strconv.ParseUint(num, 10, 32); err == nil {
				ids = append(ids, uint32(id))
			}
		}
	}
	return ids, err
}

// rememberTerm records the term and the end of the log of a group that is about to be dropped.
func (h *Host) rememberTerm(id uint32) error {
	dir, err := h.groupDir(id)
	if err != nil {
		return err
	}
	votes, err := h.cfg.Stable(dir, id)
	if err != nil {
		return err
	}
	s := &store.Votes{Group: id, Inner: votes, Stop: h.fst, Watch: h.wd, Dead: func() bool { return false }, Observe: func(time.Duration) {}}
	term, err := s.LoadUint(store.KeyTerm)
	if store.IsNotFound(err) {
		err = nil // it never took part
	}
	if err = errors.Join(err, h.rememberLogEnd(id, dir, votes), votes.Close()); err != nil {
		return err
	}
	known, err := h.droppedTerm(id)
	if err != nil || term <= known {
		return err
	}
	return h.writeDropped(id, "", term)
}

func (h *Host) droppedPath(id uint32) (parent, path string) {
	parent = h.fs.PathJoin(h.cfg.Dir, droppedDir)
	return parent, h.fs.PathJoin(parent, strconv.FormatUint(uint64(id), 10))
}

// makeDropped is droppedPath, and makes the directory.
func (h *Host) makeDropped(id uint32) (parent, path string, err error) {
	parent, path = h.droppedPath(id)
	if err := h.fs.MkdirAll(parent, 0o700); err != nil {
		return "", "", err
	}
	return parent, path, store.SyncDir(h.fs, h.cfg.Dir)
}

// writeDropped replaces a record of a dropped group: its ID, the values and a CRC.
func (h *Host) writeDropped(id uint32, suffix string, values ...uint64) error {
	parent, path, err := h.makeDropped(id)
	if err != nil {
		return err
	}
	path += suffix
	b := binary.BigEndian.AppendUint32(nil, id)
	for _, v := range values {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, store.Castagnoli))
	f, err := h.fs.Create(path+".new", vfs.WriteCategoryUnspecified)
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
	if err := h.fs.Rename(path+".new", path); err != nil {
		return err
	}
	return store.SyncDir(h.fs, parent)
}

// droppedTerm is the term that a dropped replica of the group had seen, 0 if there was none.
func (h *Host) droppedTerm(id uint32) (term uint64, err error) {
	err = h.readDropped(id, "", &term)
	return term, err
}

// readDropped reads a record of writeDropped. If there is none, the values stay unchanged.
func (h *Host) readDropped(id uint32, suffix string, values ...*uint64) error {
	_, path := h.droppedPath(id)
	b, err := store.ReadFile(h.fs, path+suffix, 64)
	if oserror.IsNotExist(err) {
		return nil
	} else if err != nil {
		return err
	}
	n := 4 + 8*len(values)
	if len(b) != n+4 || binary.BigEndian.Uint32(b[n:]) != crc32.Checksum(b[:n], store.Castagnoli) || binary.BigEndian.Uint32(b) != id {
		return fmt.Errorf("%w: %s", ErrCorrupt, path+suffix)
	}
	for i, v := range values {
		*v = binary.BigEndian.Uint64(b[4+8*i:])
	}
	return nil
}

// resumeVotes begins the votes of a replica that was here before at the term that it had seen, with the vote
// of that term given to itself: an empty replica is no candidate, so it helps nobody.
func resumeVotes(s *store.Votes, h *Host, f store.VoteFacts) (store.VoteFacts, error) {
	term, err := h.droppedTerm(s.Group)
	interrupted := f.Term == term && f.VoteSum == 0 // a crash left the term without the vote
	if err != nil || term == 0 || f.Term != 0 && !interrupted {
		return f, err
	}
	f.Term, f.VoteTerm, f.HasVote, f.VoteSum = term, term, true, store.VoteSum([]byte(h.cfg.NodeID))
	return f, abstainUpTo(s, h.cfg.NodeID, term)
}

// abstainUpTo stores a term with a vote for the replica itself, so that it votes for no candidate up to that term.
func abstainUpTo(s *store.Votes, self string, term uint64) error {
	value := binary.BigEndian.AppendUint64(nil, term)
	for _, kv := range []struct {
		key string
		val []byte
	}{{store.KeyTerm, value}, {store.KeyVoteTerm, value}, {store.KeyVoteCand, []byte(raft.ServerAddress(self))}} {
		if err := s.Put([]byte(kv.key), kv.val); err != nil {
			return err
		}
	}
	return nil
}
