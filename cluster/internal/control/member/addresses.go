package member

import (
	"context"
	"maps"
	"net"
	"slices"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
)

// announcement is the address that an admitted process has given for its node. It overrides the control group's
// record until that changes. Changes during the replay of the log do not count, because they may be older.
type announcement struct {
	addr string
	// overrides is the first recorded address that was seen after the replay, or "".
	overrides string
}

// recordedAddr returns a node's address in the control group, or "". current means that the replay is over: the view
// includes the registration of this process.
func (me *Self) recordedAddr(id string) (addr string, current bool) {
	nodes := me.groups.View().Nodes
	if rec := nodes[id]; rec != nil {
		addr = rec.ClusterAddr
	}
	own, incarnation := nodes[me.NodeID], me.Incarnation.Load()
	return addr, own != nil && incarnation != 0 && own.Incarnation >= incarnation
}

// noteAddr records the address of an admitted process.
func (me *Self) noteAddr(id, addr string) {
	if addr == "" {
		return
	}
	if before, _ := me.resolve(id); before != addr {
		me.Log.Info("peer address discovered", zap.String("event", "node.joining"), zap.String("peer", id), zap.String("addr", addr), zap.String("before", before))
	}
	a := announcement{addr: addr}
	if recorded, current := me.recordedAddr(id); current {
		a.overrides = recorded
	}
	me.known.mu.Lock()
	defer me.known.mu.Unlock()
	me.known.announced[id] = a
}

// announcedAddr returns the address that a node has announced, or "" if there is none or the record is newer.
func (a *processes) announcedAddr(id, recorded string, current bool) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch known, ok := a.announced[id]; {
	case !ok:
	case known.overrides == "" && current:
		a.announced[id] = announcement{addr: known.addr, overrides: recorded}
	case known.overrides != "" && known.overrides != recorded:
		delete(a.announced, id)
	}
	return a.announced[id].addr
}

func (a *processes) announcers() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Collect(maps.Keys(a.announced))
}

// greet exchanges hellos with the node at addr. A process that this node admitted before its own restart does not
// announce itself again, so greet takes its address from the reply. Any other process could be a duplicate.
func (me *Self) greet(addr string, say form.Hello) (form.Hello, error) {
	var run string
	peer, err := form.HelloDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		conn, info, err := me.dialHello(ctx, addr)
		run = info.Run
		return conn, err
	}).Say(me.Ctx, addr, say)
	if err == nil && run != "" && run == me.host.RunOf(peer.Self.ID) {
		me.noteAddr(peer.Self.ID, peer.Self.Addr)
	}
	return peer, err
}
