package member

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/offline"
	"github.com/flotilla-mqtt/flotilla/internal/lib/durable"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// An operator promotes a site while the control group has no quorum, so each node keeps those promotions in a file.
// They spread with the handshakes of the cluster port.

var errBothPromoted = errors.New("both sites were promoted")

type promotions struct {
	saving   chan struct{} // capacity 1: held while the history changes
	conflict atomic.Pointer[conflict]
}

func (me *Self) loadPromotions() error {
	me.promotions.saving = make(chan struct{}, 1)
	h, err := offline.LoadPromotions(me.Cfg.DataDir)
	me.groups.SetControlPromotions(h)
	return err
}

// Promote makes a site's voters a quorum of the control group in one epoch. It cannot be undone.
func (me *Self) Promote(site string, epoch uint64) error {
	h := me.groups.ControlPromotions().With(site, epoch)
	if h.At(epoch) != site {
		return errors.New("the other site has just been promoted")
	}
	return me.adopt(h)
}

// adopt stores a history that is newer than this node's.
func (me *Self) adopt(h quorum.History) error {
	me.promotions.saving <- struct{}{}
	defer func() { <-me.promotions.saving }()
	switch own := me.groups.ControlPromotions(); {
	case own.Conflicts(h):
		return errBothPromoted
	case own.Next() >= h.Next():
		return nil
	}
	if err := durable.Replace(filepath.Join(me.Cfg.DataDir, offline.PromotionsFile), []byte(h.String()+"\n")); err != nil {
		return fmt.Errorf("store the promotion of site %s: %w", h.Last(), err)
	}
	me.groups.SetControlPromotions(h)
	me.Port.Reconnect()
	me.Log.Info("stored the promotion of a site", zap.String("site", h.Last()))
	return nil
}

// checkHandshake refuses a peer whose data has another history than this node's.
func (me *Self) checkHandshake(p transport.PeerInfo, dialled bool) error {
	me.noteClaim(p)
	if err := me.checkBootstrap(p, dialled); err != nil || p.Promotions == "" || p.ClusterID != me.ClusterID() {
		return err
	}
	<-me.opened
	h, err := quorum.ParseHistory(p.Promotions)
	switch {
	case err != nil:
		return err
	case me.removed(p.NodeID): // it must not change this node, and is told of its removal next
		return nil
	}
	if err = me.adopt(h); errors.Is(err, errBothPromoted) {
		reason := fmt.Sprintf("both sites were promoted: node %s follows site %s, and node %s follows site %s; "+
			"each site may have messages that the other lacks, so send all clients to one and drain the other",
			me.NodeID, me.groups.ControlPromotions().Last(), p.NodeID, h.Last())
		if me.PromotionConflict() == "" {
			me.Log.Error(reason, zap.String("event", "guard.refused"), zap.String("reason", "both_promoted"), zap.String("peer", p.NodeID))
		}
		me.promotions.conflict.Store(&conflict{reason: reason, seen: time.Now()})
	}
	return err
}

// PromotionConflict describes a recent contact with a site that was promoted too, or returns "".
func (me *Self) PromotionConflict() string {
	if c := me.promotions.conflict.Load(); c != nil && time.Since(c.seen) < conflictShown {
		return c.reason
	}
	return ""
}
