package backup

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// captureInfo is the response to a capture request.
type captureInfo struct {
	ID    string              `json:"id"`
	Node  string              `json:"node"`
	Group raftfsm.BackupGroup `json:"group"`
}

// heldCapture is a capture that this node's disk holds for a backup.
type heldCapture struct {
	mu   sync.Mutex
	c    *raftfsm.Capture
	used time.Time
}

// captures are the captures of this node.
type captures struct {
	mu   sync.Mutex
	list map[string]*heldCapture
}

// releaseHold resumes forwarding in a shard that this node leads, and reports whether the pause was
// uninterrupted. The read index proves that no other node was the leader in between.
func (bm *Manager) releaseHold(ctx context.Context, shard uint32, token string, term uint64) bool {
	l := bm.groups.Leading(shard)
	if l == nil {
		return false
	}
	_, err := bm.groups.LocalReadIndex(ctx, shard)
	return l.Origins.Resume(token) && err == nil && l.Term == term && bm.groups.Leading(shard) == l
}

// capture captures a group that this node leads.
func (bm *Manager) capture(ctx context.Context, group uint32) (*captureInfo, error) {
	g := bm.groups.Group(group)
	if g == nil {
		return nil, local.ErrNoLeader
	}
	info := &captureInfo{ID: form.RandomHex(8), Node: bm.NodeID, Group: raftfsm.BackupGroup{Group: group, Kind: "control"}}
	describe := func() {
		_, d := bm.groups.ControlState.Digest()
		info.Group.Digest = hex.EncodeToString(d[:])
	}
	if group > 0 {
		r := bm.groups.Replica(group)
		describe = func() {
			describeShard(&info.Group, r.State)
			info.Group.ClockMS = r.Now() // an idle shard's last entry may be old
		}
	}
	c, err := g.Capture(ctx, describe)
	if err != nil {
		return nil, fmt.Errorf("%w: capture group %d: %w", local.ErrNoLeader, group, err)
	}
	info.Group.Index, info.Group.Term = c.Index, c.Term
	bm.captures.mu.Lock()
	if bm.captures.list == nil {
		bm.captures.list = map[string]*heldCapture{}
	}
	h := &heldCapture{c: c, used: time.Now()}
	bm.captures.list[info.ID] = h
	bm.captures.mu.Unlock()
	bm.Go(func() { bm.watchCapture(info.ID, h) })
	return info, nil
}

// describeShard runs on the apply goroutine, at the index of the capture.
func describeShard(g *raftfsm.BackupGroup, mach *state.Shard) {
	_, d := mach.Digest()
	content, st := mach.ContentDigest(), mach.Stats()
	g.Kind, g.Digest, g.Content = "shard", hex.EncodeToString(d[:]), hex.EncodeToString(content[:])
	g.Sessions, g.Subscriptions, g.Shares, g.Messages = st.Sessions, st.Subscriptions, st.Shares, st.InboxMessages
	g.Retained, g.Originated, g.Inbound = st.RetainedMessages, st.Originated, st.Inbound
	g.Holdings = mach.Holdings()
}

// watchCapture releases a capture that is no longer being read.
func (bm *Manager) watchCapture(id string, h *heldCapture) {
	tick := time.NewTicker(captureIdle / 4)
	defer tick.Stop()
	for {
		select {
		case <-bm.Ctx.Done():
			bm.dropCapture(id)
			return
		case <-tick.C:
		}
		h.mu.Lock()
		open, idle := h.c != nil, time.Since(h.used)
		h.mu.Unlock()
		if !open {
			return
		}
		if idle > captureIdle {
			bm.Log.Warn("backup abandoned: the node that requested it stopped reading", zap.String("event", "backup.abandoned"))
			bm.dropCapture(id)
			return
		}
	}
}

func (bm *Manager) dropCapture(id string) {
	bm.captures.mu.Lock()
	h := bm.captures.list[id]
	delete(bm.captures.list, id)
	bm.captures.mu.Unlock()
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.c != nil {
		_ = h.c.Close() // what was read is intact, and a disk failure stops the node anyway
		h.c = nil
	}
}

// readCapture returns a flag that says whether more follows, and then the next bytes of a capture. With most
// 0 it only keeps the capture alive.
func (bm *Manager) readCapture(id string, most int) ([]byte, error) {
	defer bm.Admission.Yield(bm.Ctx, time.Now())
	bm.captures.mu.Lock()
	h := bm.captures.list[id]
	bm.captures.mu.Unlock()
	if h == nil {
		return nil, errors.New("the snapshot for this backup is no longer available")
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.c == nil {
		return nil, errors.New("the snapshot for this backup is no longer available")
	}
	h.used = time.Now()
	out := wire.Bool(make([]byte, 0, most+1), true)
	at := len(out)
	got, err := io.ReadFull(h.c, out[at:at+most])
	out = out[:at+got]
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		out[0], err = 0, nil
	}
	return out, err
}
