package member

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// returnEvery is how often a process asks the other nodes until they let it in.
	returnEvery = 250 * time.Millisecond
	// returnPatience is how long a process waits for silent nodes although a majority agrees. Those nodes may
	// be starting too, and may remember more.
	returnPatience = 2 * time.Second
	// introduceEvery is how often a process that was let in retries the nodes that it has not reached. It
	// saves what it has heard of all nodes at the same pace.
	introduceEvery = 5 * time.Second
	// twinLogEvery is how often a process logs that another process runs as its node.
	twinLogEvery = 10 * time.Second
)

// comeback asks the other nodes whether this process may act as its node.
type comeback struct {
	me    *Self
	seeds *form.Seeds
	begun time.Time
	// met has the nodes that have accepted this process, by id.
	met map[string]bool
	// told is when a twin was reported last.
	told time.Time
}

// heard is the answer of one node.
type heard struct {
	addr string
	form.Hello
}

// AskToReturn lets this process take part once the other nodes agree. Call it when the replicas are open. No
// replica sends or receives anything until the process is let in.
func (me *Self) AskToReturn() {
	if me.Cfg.Ephemeral { // its ID is new, so it has neither an older disk nor a twin
		me.entry.enter()
		return
	}
	c := &comeback{me: me, seeds: form.NewSeeds(&me.Cfg, me.Log).Through(me.Port), begun: time.Now(), met: map[string]bool{}}
	if len(c.others()) == 0 {
		me.entry.enter() // there is nobody to ask
	}
	me.Go(c.run)
	me.Go(me.watchBootstrap)
}

// AwaitIn waits until this process may take part. It returns false if ctx ends first.
func (me *Self) AwaitIn(ctx context.Context) bool {
	select {
	case <-me.entry.in:
		return true
	case <-ctx.Done():
		return false
	}
}

// others returns the addresses of the other members, by id. Ephemeral gateways remember no process.
func (c *comeback) others() map[string]string {
	out := map[string]string{}
	for _, m := range c.me.ident.Agreed.Members {
		out[m.ID] = m.Addr
	}
	for id, rec := range c.me.groups.View().Nodes {
		out[id] = rec.ClusterAddr
	}
	for _, id := range c.me.known.announcers() { // after a crash, the view may lack the nodes that joined later
		out[id] = ""
	}
	maps.DeleteFunc(out, func(id, _ string) bool { return id == c.me.NodeID || c.me.removed(id) || command.Ephemeral(id) })
	for id := range out {
		if addr, ok := c.me.resolve(id); ok {
			out[id] = addr
		}
	}
	return out
}

// run asks until this process is let in, and then introduces it to the remaining nodes.
func (c *comeback) run() {
	me := c.me
	for me.Ctx.Err() == nil {
		others := c.others()
		answers := c.ask(others, me.entry.isIn())
		if me.Ctx.Err() != nil || !c.judge(answers) {
			return
		}
		if !me.entry.isIn() && c.enough(others, answers) {
			// The other nodes must know this process before it dials them, or they would refuse it.
			if answers = c.ask(others, true); !c.judge(answers) {
				return
			}
			if me.Ctx.Err() == nil && c.enough(others, answers) {
				me.entry.enter()
			}
		}
		pause := returnEvery
		if me.entry.isIn() {
			pause = introduceEvery
			if err := me.host.SaveRecall(); err != nil {
				me.Log.Warn("could not save peer progress, it will be lost when this process exits", zap.Error(err))
			}
			for id, a := range answers {
				c.met[id] = a.free()
			}
		}
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
		case <-me.entry.wake: // a node has refused this process as a duplicate
			clear(c.met)
		case <-me.Ctx.Done():
		}
		timer.Stop()
	}
}

// free reports whether the answering node neither knows nor suspects a second process.
func (a *heard) free() bool { return a.Known == nil || a.Known.Twin == "" && !a.Known.Unsure }

// ask asks all nodes that have not met this process, in parallel. It also tries the addresses of --join until
// the process is let in. After that the members are known.
func (c *comeback) ask(others map[string]string, enter bool) map[string]*heard {
	var addrs []string
	for id, addr := range others {
		if !c.met[id] {
			addrs = append(addrs, addr)
		}
	}
	if !c.me.entry.isIn() {
		addrs = append(addrs, c.seeds.Lookup(c.me.Ctx).Addrs...)
	}
	say := form.Hello{Self: c.me.Member, Formed: true, Agreed: c.me.ident.Agreed, Back: &form.Returning{Run: c.me.entry.run, Enter: enter}}
	var mu sync.Mutex
	var all sync.WaitGroup
	out := map[string]*heard{}
	for _, addr := range form.Distinct(addrs) {
		all.Go(func() {
			peer, err := c.me.greet(addr, say)
			if c.me.endIfRemoved(err) || err != nil {
				return
			}
			if _, member := others[peer.Self.ID]; !member || peer.Agreed != nil && peer.Agreed.ClusterID != c.me.ClusterID() {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			if a := out[peer.Self.ID]; a == nil || a.free() {
				out[peer.Self.ID] = &heard{addr: addr, Hello: peer}
			}
		})
	}
	all.Wait()
	return out
}

// judge ends this node if its disk lacks something that another node remembers, or if another process has
// taken its place. It returns false if the node has ended.
func (c *comeback) judge(answers map[string]*heard) bool {
	me := c.me
	if me.Failure() != nil {
		return false
	}
	// Read the standings after the answers, so that a sound disk has all that the answers remember.
	own, err := me.host.Standings()
	if err != nil {
		me.Log.Warn("cannot read the progress of the local replicas", zap.Error(err))
		return me.Ctx.Err() == nil
	}
	twin := ""
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		a := answers[id]
		if a.Known == nil {
			continue // that node has never met this node
		}
		if lack := lacks(own, a.Known.Groups, me.entry.isIn()); lack != "" {
			why := "its disk was rolled back to an older state, or is a copy"
			if a.Known.Twin != "" {
				why = "it is a copy of the directory of the process at " + a.Known.Twin + ", which is still running"
			}
			me.Fail(fmt.Errorf("%w: %s of node %s lacks data that the node acknowledged earlier, according to node %s (%s): %s. It must not vote. "+
				"If node %s is not running elsewhere and the others have a quorum, replace it: run flotilla node remove %s, and start with an empty directory and a different --node-id",
				local.ErrIdentity, me.Cfg.DataDir, me.NodeID, id, lack, why, me.NodeID, me.NodeID))
			return false
		}
		if a.Known.Twin != "" {
			twin = a.Known.Twin
		}
	}
	if twin == "" {
		return true
	}
	if me.entry.isIn() {
		me.Fail(fmt.Errorf("%w: another process, at %s, has taken over as node %s, so this process, at %s, exits", local.ErrIdentity, twin, me.NodeID, me.Member.Addr))
		return false
	}
	if time.Since(c.told) > twinLogEvery {
		c.told = time.Now()
		me.Log.Error("another process is already running as this node: waiting until it stops; if this data directory is a copy, start with an empty one and a different --node-id",
			zap.String("event", "guard.refused"), zap.String("reason", "duplicate"), zap.String("serves", twin), zap.String("addr", me.Member.Addr))
	}
	return true
}

// lacks describes what another node remembers and the replicas here do not have, or returns "". Once the
// process is let in, a missing replica does not count, because it may just have been dropped.
func lacks(own, known map[uint32]raftfsm.Standing, in bool) string {
	var out []string
	for _, id := range slices.Sorted(maps.Keys(known)) {
		is, open := own[id]
		was := known[id]
		if !open && in || !is.Lacks(was) {
			continue
		}
		out = append(out, fmt.Sprintf("group %d was at entry %d of term %d with a vote in term %d, and is now at entry %d of term %d with a vote in term %d",
			id, was.Index, was.Term, was.Vote, is.Index, is.Term, is.Vote))
	}
	return strings.Join(out, "; ")
}

// enough reports whether this process may take part. Either all nodes agree, or a quorum agrees and
// returnPatience has passed. Without a quorum no node serves in any case.
func (c *comeback) enough(others map[string]string, answers map[string]*heard) bool {
	agree := map[string]bool{c.me.NodeID: true}
	for id, a := range answers {
		if !a.free() {
			return false
		}
		agree[id] = true
	}
	if len(agree) == len(others)+1 {
		return true
	}
	voters := c.me.groups.Group(0).Candidacy().Config
	if site := voters.Promoted(c.me.groups.ControlPromotions()); site != "" && voters.IsQuorum(site, func(id string) bool { return agree[id] }) {
		return time.Since(c.begun) >= returnPatience
	}
	return mostAgree(agree, c.me.groups.Group(0).Members(), len(others)+1) && time.Since(c.begun) >= returnPatience
}

// mostAgree reports whether a majority of the voters agrees. A node that has just joined has no log that
// names the voters, so it counts all members.
func mostAgree(agree map[string]bool, members []raftfsm.Member, all int) bool {
	voters, agreed := 0, 0
	for _, m := range members {
		if m.Voter {
			voters++
			if agree[m.ID] {
				agreed++
			}
		}
	}
	if voters == 0 {
		voters, agreed = all, len(agree)
	}
	return 2*agreed > voters
}
