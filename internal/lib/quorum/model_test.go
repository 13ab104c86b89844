package quorum

import (
	"fmt"
	"slices"
	"strings"
)

// The model is one Raft group. It visits every state within the bounds of a scenario. No step is ever forced, so
// the states include a cut of any links and a crash of any nodes after each step. Terms and logs survive a crash.
// The entries are each leader's no-op and the membership changes; a client's entry commits as a no-op does.

const maxNodes = 6

// rule is a part of the protocol that a run leaves out.
type rule string

const (
	allRules      rule = ""
	bothSites     rule = "a quorum includes each site"
	halfOfSite    rule = "a quorum includes half of each site"
	wholeSite     rule = "a promoted site needs all its voters"
	twoVoters     rule = "a promoted site needs two voters"
	ownEpoch      rule = "a promotion applies to its own epoch only"
	oneSite       rule = "an epoch has one promotion"
	checkedChange rule = "CheckChange guards each change"
	onlyCommitted rule = "non-voters get only committed entries"
	splitWaits    rule = "a split waits until its child is protected"
)

type scenario struct {
	name  string
	nodes []string // the first letter is the site
	// voters is the first configuration. A name in upper case has no site yet.
	voters string
	// changes may happen in any order: "+a1" adds or labels a voter, "-a1" demotes it, "?a1" adds or leaves it without a site,
	// and ">a1" gives it the site b.
	changes    string
	maxChanges int
	maxTerm    uint8
	// promotions are the histories to try, one letter for each epoch.
	promotions []string
	// promotable demands that either site can be promoted in every state in which the group serves.
	promotable bool
}

// entry is a log entry together with all entries before it.
type entry struct {
	parent, index, changes int
	term                   uint8
	config                 Config
}

type node struct {
	log   uint16
	term  uint8
	leads bool
	acks  uint8 // the nodes that have confirmed the leader's last entry
	done  bool  // the leader has committed its last entry
}

type world struct {
	nodes     [maxNodes]node
	committed uint16
	promoted  uint8 // the number of promotions so far
}

type model struct {
	scenario
	without   rule
	histories []History // by world.promoted
	entries   []entry
	interned  map[string]uint16
	children  map[[3]int][]uint16
	quorums   map[[2]int]uint64
	seen      map[world]bool
	queue     []world
	fault     string
}

// explore returns the number of states, and the first violation.
func explore(s scenario, without rule) (states int, fault string) {
	for _, sites := range s.promotions {
		m := &model{
			scenario: s, without: without, histories: []History{{}}, entries: []entry{{term: 1, config: parseConfig(s.voters)}},
			interned: map[string]uint16{}, children: map[[3]int][]uint16{}, quorums: map[[2]int]uint64{}, seen: map[world]bool{},
		}
		for i, site := range sites {
			m.histories = append(m.histories, m.histories[i].With(string(site), uint64(i)))
		}
		var first world
		for i := range s.nodes {
			first.nodes[i].term = 1
		}
		first.nodes[0].leads, first.nodes[0].done = true, true
		for m.visit(first); len(m.queue) > 0 && m.fault == ""; m.queue = m.queue[1:] {
			m.step(m.queue[0])
		}
		if states += len(m.seen); m.fault != "" {
			return states, m.fault
		}
	}
	return states, ""
}

func parseConfig(voters string) (c Config) {
	for _, name := range strings.Fields(voters) {
		v := Voter{ID: strings.ToLower(name)}
		if v.ID == name {
			v.Site = name[:1]
		}
		c = append(c, v)
	}
	return c
}

func (m *model) visit(w world) {
	if !m.seen[w] {
		m.seen[w] = true
		m.queue = append(m.queue, w)
	}
}

func (m *model) step(w world) {
	if m.promotable && w.promoted == 0 {
		m.checkPromotable(w)
	}
	if next := w; int(w.promoted) < len(m.histories)-1 {
		next.promoted++
		m.visit(next)
	}
	for i := range m.nodes {
		m.elect(w, i)
		if n := w.nodes[i]; n.leads {
			m.replicate(w, i)
			if n.done {
				m.change(w, i)
			} else if m.isQuorum(w, n.log, n.acks) {
				m.commit(w, i)
			}
		}
	}
}

func (m *model) elect(w world, i int) {
	log := w.nodes[i].log
	if !m.votes(log, i) {
		return
	}
	for term := w.nodes[i].term + 1; term <= m.maxTerm; term++ {
		var willing uint8
		for j := range m.nodes {
			if n := w.nodes[j]; n.term < term && m.votes(log, j) && m.replica(n.log).Compare(m.replica(log)) <= 0 {
				willing |= 1 << j
			}
		}
		for set := willing; set > 0; set = (set - 1) & willing {
			if set>>i&1 == 1 && m.isQuorum(w, log, set) {
				m.lead(w, i, term, set)
			}
		}
	}
}

func (m *model) lead(w world, i int, term, voters uint8) {
	log := w.nodes[i].log
	if term >= m.entries[w.committed].term && !m.contains(log, w.committed) {
		m.fault = "loss: a leader lacks a committed entry"
	}
	for j := range m.nodes {
		if w.nodes[j].leads && w.nodes[j].term == term && m.without == allRules { // other runs go on to the loss
			m.fault = "two leaders in one term"
		}
		if voters>>j&1 == 1 {
			w.nodes[j] = node{log: w.nodes[j].log, term: term}
		}
	}
	key := [3]int{int(log), int(term), -1}
	if m.children[key] == nil {
		m.children[key] = []uint16{m.append(log, term, m.entries[log].config, 0)}
	}
	w.nodes[i] = node{log: m.children[key][0], term: term, leads: true, acks: 1 << i}
	m.visit(w)
}

// replicate gives a follower the first entry that it lacks, which replaces any conflicting ones.
func (m *model) replicate(w world, i int) {
	leader := w.nodes[i]
	for j := range m.nodes {
		if w.nodes[j].term > leader.term || m.contains(w.nodes[j].log, leader.log) {
			continue
		}
		e := leader.log
		for !m.contains(w.nodes[j].log, uint16(m.entries[e].parent)) {
			e = uint16(m.entries[e].parent)
		}
		if m.entries[leader.log].config.UsesSites() && !m.votes(leader.log, j) && !m.contains(w.committed, e) && m.without != onlyCommitted {
			continue
		}
		next := w
		next.nodes[j] = node{log: e, term: leader.term}
		if e == leader.log && !leader.done {
			next.nodes[i].acks |= 1 << j
		}
		m.visit(next)
	}
}

func (m *model) commit(w world, i int) {
	n := &w.nodes[i]
	if m.contains(n.log, w.committed) {
		w.committed = n.log
	} else if !m.contains(w.committed, n.log) {
		m.fault = "loss: two leaders have committed conflicting entries"
	}
	n.done, n.acks = true, 0
	m.visit(w)
}

func (m *model) change(w world, i int) {
	n := w.nodes[i]
	for known := range int(w.promoted) + 1 { // the leader may not have heard of the latest promotions
		key := [3]int{int(n.log), int(n.term), known}
		if _, ok := m.children[key]; !ok {
			m.children[key] = m.changesAfter(n.log, m.histories[known])
		}
		for _, e := range m.children[key] {
			if m.votes(e, i) { // a leader transfers its leadership before it is demoted
				w.nodes[i] = node{log: e, term: n.term, leads: true, acks: 1 << i}
				m.visit(w)
			}
		}
	}
}

func (m *model) changesAfter(log uint16, h History) (out []uint16) {
	e := m.entries[log]
	for _, op := range strings.Fields(m.changes) {
		id, c := op[1:], e.config
		next := map[byte]Config{
			'+': c.With(c.Label(id, id[:1], h)), '?': c.With(Voter{ID: id}), '-': c.Without(id),
			'>': c.With(c.Label(id, "b", h)),
		}[op[0]]
		slices.SortFunc(next, func(a, b Voter) int { return strings.Compare(a.ID, b.ID) })
		switch {
		case e.changes == m.maxChanges, slices.Equal(next, c):
		case m.promotable && next.UsesSites() && !next.Balanced(): // a move adds before it removes
		case m.without == checkedChange || c.CheckChange(next) == nil:
			out = append(out, m.append(log, e.term, next, 1))
		}
	}
	return out
}

// checkPromotable loses each site in turn. The child of a split serves once it has committed a protected configuration.
func (m *model) checkPromotable(w world) {
	if !m.entries[w.committed].config.Protected(History{}) && m.without != splitWaits {
		return
	}
	for _, site := range []string{"a", "b"} {
		replicas := map[string]Replica{}
		for i, id := range m.nodes {
			if id[:1] == site {
				replicas[id] = m.replica(w.nodes[i].log)
			}
		}
		if !CanElect(replicas, History{}.With(site, 0)) {
			m.fault = fmt.Sprintf("outage: site %s cannot be promoted with %v", site, replicas)
		}
	}
}

func (m *model) isQuorum(w world, log uint16, set uint8) bool {
	key := [2]int{int(log), int(w.promoted)}
	sets, ok := m.quorums[key]
	if !ok {
		for s := range 1 << len(m.nodes) {
			has := func(id string) bool { return s>>slices.Index(m.nodes, id)&1 == 1 }
			for _, h := range m.histories[:w.promoted+1] {
				if c := m.entries[log].config; c.IsQuorum(c.Promoted(h), has) || m.extraQuorum(c, h, has) {
					sets |= 1 << s
				}
			}
		}
		m.quorums[key] = sets
	}
	return sets>>set&1 == 1
}

// extraQuorum accepts the sets that only the missing rule excludes.
func (m *model) extraQuorum(c Config, h History, has func(string) bool) bool {
	present := func(site string) int { return c.count(func(v Voter) bool { return v.Site == site && has(v.ID) }) }
	whole := func(site string) bool { return c.Stretched() && present(site) > 0 && present(site) == c.In(site) }
	majority := 2*(present("a")+present("b")) > len(c)
	return map[rule]bool{
		bothSites:  majority,
		halfOfSite: majority && present("a") > 0 && present("b") > 0,
		wholeSite:  c.Promoted(h) != "" && 2*present(c.Promoted(h)) > c.In(c.Promoted(h)),
		twoVoters:  whole(h.At(c.Epoch())),
		ownEpoch:   c.promotable(h.Last()) && whole(h.Last()),
		oneSite:    c.Promoted(h) != "" && (whole("a") || whole("b")),
	}[m.without]
}

func (m *model) append(parent uint16, term uint8, c Config, changes int) uint16 {
	key := fmt.Sprint(parent, term, c)
	if _, ok := m.interned[key]; !ok {
		if len(m.entries) > 0xffff {
			panic("the scenario is too large")
		}
		m.interned[key] = uint16(len(m.entries))
		p := m.entries[parent]
		m.entries = append(m.entries, entry{parent: int(parent), index: p.index + 1, changes: p.changes + changes, term: term, config: c})
	}
	return m.interned[key]
}

func (m *model) contains(log, e uint16) bool {
	for log > e {
		log = uint16(m.entries[log].parent)
	}
	return log == e
}

func (m *model) votes(log uint16, i int) bool {
	_, ok := m.entries[log].config.Voter(m.nodes[i])
	return ok
}

func (m *model) replica(log uint16) Replica {
	e := &m.entries[log]
	return Replica{Config: e.config, LastTerm: uint64(e.term), LastIndex: uint64(e.index)}
}
