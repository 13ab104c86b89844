package gossip

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	// fanout is how many peers are probed in turn in each round. A link that was late is probed in every round
	// for suspectFor.
	fanout     = 4
	suspectFor = 5 * time.Second
	// staleAfter is how long a node trusts its view without a report of the control leader. It outlasts an election.
	staleAfter = 5 * time.Second
	// probeTimeout exceeds the time after which a silent link is closed.
	probeTimeout = 10 * time.Second
	// baseWindow is how long a shortest round trip is remembered. A longer route then becomes the normal one.
	baseWindow = time.Minute
	// A link counts as loaded for loadedFor after it has carried loadedBytes in one round.
	loadedBytes = 128 << 10
	loadedFor   = 3 * time.Second
)

// probe measures the link to one peer.
type probe struct {
	inFlight bool
	// waiting is when the oldest unanswered request was sent, or zero.
	waiting time.Time
	// delay is that of a reply in this round.
	delay, mean time.Duration
	// latest is the delay of the latest reply, and previous is what latest was when the last request was sent.
	latest, previous time.Duration
	// base and nextBase are the shortest round trips since the last but one and the last change of window.
	base, nextBase time.Duration
	window         time.Time
	late, loaded   time.Time
	bytes          uint64
}

func (p *probe) replied(rtt time.Duration) {
	rtt = max(rtt, 1)
	if time.Since(p.window) > baseWindow {
		p.base, p.nextBase, p.window = cmp.Or(p.nextBase, rtt), rtt, time.Now()
	}
	p.base, p.nextBase = min(p.base, rtt), min(p.nextBase, rtt)
	p.delay, p.waiting = max(rtt, time.Since(p.waiting))-p.base, time.Time{}
	p.mean, p.latest = average(p.mean, rtt-p.base), rtt-p.base
}

// measureLinks adds the late links to a report.
func (a *Agent) measureLinks(r *fitness.Report) {
	stats := a.peers.Links.Stats()
	a.mu.Lock()
	defer a.mu.Unlock()
	var means []time.Duration
	for _, s := range stats {
		p := a.probes[s.Node]
		if p == nil {
			continue
		}
		total := s.BytesSent + s.BytesReceived
		if p.bytes != 0 && total >= p.bytes+loadedBytes {
			p.loaded = time.Now()
		}
		if !p.waiting.IsZero() {
			p.delay = time.Since(p.waiting) - p.base
		}
		if p.delay >= fitness.SlowLink {
			p.late = time.Now()
			r.Links = append(r.Links, fitness.Link{
				Peer: s.Node, Delay: p.delay, Loaded: time.Since(p.loaded) < loadedFor,
				Previous: p.previous, Newcomer: a.newcomers[s.Node],
			})
		}
		p.bytes, p.delay, means = total, 0, append(means, p.mean)
	}
	if len(means) > 0 {
		slices.Sort(means)
		r.LinkDelay = means[(len(means)-1)/2]
	}
}

// noteMembers records for each new peer whether it or this process came later. Until the view has the registration
// of this process, every node in it came earlier.
func (a *Agent) noteMembers(v *state.ControlView) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.newcomers, func(id, _ string) bool { return v.Nodes[id] == nil })
	for id := range v.Nodes {
		switch _, known := a.newcomers[id]; {
		case known:
		case a.registered:
			a.newcomers[id] = id
		default:
			a.newcomers[id] = a.NodeID
		}
	}
	if own := v.Nodes[a.NodeID]; own != nil && own.Up && own.Incarnation == a.Incarnation.Load() {
		a.registered = true
	}
}

// sendProbes starts the requests of one round. It leaves out nodes that are down and silent, so that their links
// are not in backoff when they return. A node without news of a control leader probes them all: its view may be
// stale, and the others leave it out because it is down.
func (a *Agent) sendProbes(v *state.ControlView, recent map[string]*fitness.Report) {
	if a.leaderSilent += fitness.Interval; recent[a.groups.LeaderOf(0)] != nil {
		a.leaderSilent = 0
	}
	current := a.leaderSilent < staleAfter
	skip := func(id string) bool {
		rec := v.Nodes[id]
		return id == a.NodeID || rec == nil || rec.State == command.NodeRemoved || current && !rec.Up && recent[id] == nil
	}
	ids, body := slices.DeleteFunc(slices.Sorted(maps.Keys(v.Nodes)), skip), a.encode()
	own, _ := slices.BinarySearch(ids, a.NodeID) // nodes that start together begin with different peers
	a.turn += fanout
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.probes, func(id string, _ *probe) bool { return skip(id) })
	for i := range ids {
		id := ids[(own+a.turn+i)%len(ids)]
		p := a.probes[id]
		if p == nil {
			p = &probe{}
			a.probes[id] = p
		}
		if p.inFlight || i >= fanout && time.Since(p.late) > suspectFor {
			continue
		}
		if p.inFlight = true; p.waiting.IsZero() {
			p.waiting, p.previous = time.Now(), p.latest
		}
		a.Go(func() { a.exchange(v.Nodes[id], p, body) })
	}
	a.turn %= max(1, len(ids))
}

func (a *Agent) exchange(node *state.NodeInfo, p *probe, body []byte) {
	ctx, cancel := context.WithTimeout(a.Ctx, probeTimeout)
	defer cancel()
	sent := time.Now()
	resp, err := a.peers.Remote(ctx, node.ID, wire.AskFitness, body)
	if err == nil {
		err = a.merge(&wire.Dec{B: resp})
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if p.inFlight = false; err == nil {
		p.replied(time.Since(sent))
		a.newcomers[node.ID] = ""
	}
}
