package raftfsm

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
)

// This file keeps the sites of the voters in the Raft configuration. internal/lib/quorum/DESIGN.md has the protocol.

// addressOf returns a voter's address in the configuration. Nodes are dialled by their IDs, which have no spaces.
func addressOf(v quorum.Voter) raft.ServerAddress {
	if v.Site == "" {
		return raft.ServerAddress(v.ID)
	}
	return raft.ServerAddress(fmt.Sprintf("%s %s %d", v.ID, v.Site, v.Epoch))
}

func votersOf(conf raft.Configuration) (c quorum.Config) {
	for _, s := range conf.Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		v := quorum.Voter{ID: string(s.ID)}
		if _, label, ok := strings.Cut(string(s.Address), " "); ok {
			site, epoch, _ := strings.Cut(label, " ")
			v.Site = site
			v.Epoch, _ = strconv.ParseUint(epoch, 10, 64) // addressOf wrote it, and entries have checksums
		}
		c = append(c, v)
	}
	return c
}

// Voters returns the voters of the committed configuration.
func (g *Group) Voters() quorum.Config {
	conf, _ := g.members.get()
	return votersOf(conf)
}

// UsesSites reports whether the latest configuration uses sites. Unlike Candidacy, it never reads the log.
func (g *Group) UsesSites() bool { return votersOf(g.configuration()).UsesSites() }

// Candidacy returns what an election would find in this replica.
func (g *Group) Candidacy() quorum.Replica {
	end := g.logEnd()
	return quorum.Replica{Config: votersOf(g.configuration()), LastTerm: end.term, LastIndex: end.index, Abstains: !g.mayVote()}
}

// promotedHere returns the promoted site of c if this replica votes in it, or "".
func (g *Group) promotedHere(c quorum.Config) string {
	if self, _ := c.Voter(g.h.cfg.NodeID); self.Site != "" && self.Site == c.Promoted(g.cfg.Promotions()) {
		return self.Site
	}
	return ""
}

// FollowSites takes one step on the leader: it demotes a voter outside a promoted site, or brings a voter's site in
// line with GroupConfig.SiteOf. history is a result of GroupConfig.Promotions. It reports whether a step was due.
func (g *Group) FollowSites(ctx context.Context, history quorum.History) (due bool, err error) {
	c := g.Voters()
	if site := c.Promoted(history); site != "" {
		return true, g.leaveTo(ctx, c, site)
	}
	var want quorum.Config
	for _, v := range c {
		want = append(want, c.Label(v.ID, g.cfg.SiteOf(v.ID), history))
	}
	// A group begins to use sites only if it can finish that, and no single voter becomes indispensable.
	uses := c.UsesSites() && want.UsesSites() || want.Balanced() && c.CheckChange(want) == nil
	for i, v := range want {
		if !uses {
			v = quorum.Voter{ID: v.ID}
		}
		switch {
		case v == c[i]:
		case c.CheckChange(c.With(v)) == nil:
			return true, g.setVoter(ctx, v)
		case c.UsesSites():
			return true, g.evenOut(ctx, c)
		}
	}
	return false, nil
}

// leaveTo demotes the voters outside a promoted site. A leader among them transfers its leadership instead.
func (g *Group) leaveTo(ctx context.Context, c quorum.Config, site string) (err error) {
	inside := g.promotedHere(c) != ""
	for _, v := range c {
		if inside && v.Site != site {
			if err = g.DemoteVoter(ctx, v.ID); err != nil {
				break
			}
		} else if !inside && v.Site == site {
			if err = g.TransferLeadership(ctx, v.ID); err == nil {
				break
			}
		}
	}
	return err
}

// evenOut demotes the slowest voter of a site that is a majority, because the group cannot stop using sites otherwise.
func (g *Group) evenOut(ctx context.Context, c quorum.Config) error {
	surplus := slices.DeleteFunc(c.Without(g.h.cfg.NodeID), func(v quorum.Voter) bool { return 2*c.In(v.Site) <= len(c) })
	if len(surplus) < quorum.PerSite {
		return quorum.ErrUnsafeChange
	}
	slowest := surplus[0].ID
	for _, v := range surplus {
		if g.peers.matchOf(raft.ServerID(v.ID)) < g.peers.matchOf(raft.ServerID(slowest)) {
			slowest = v.ID
		}
	}
	return g.DemoteVoter(ctx, slowest)
}

// setVoter gives a member a vote, or changes the site of a voter.
func (g *Group) setVoter(ctx context.Context, v quorum.Voter) error {
	return g.change(ctx, memberChange{
		holds:  func(c raft.Configuration) bool { return slices.Contains(votersOf(c), v) },
		voters: func(c quorum.Config) quorum.Config { return c.With(v) },
		issue:  func(after uint64) { g.raft().AddVoter(raft.ServerID(v.ID), addressOf(v), after, confChangeSlice) },
	})
}

// checkChange refuses a change that is unsafe with sites. It returns the index of the configuration that it has
// checked, so that raft applies the change to no other. That is 0 in a group without sites.
func (g *Group) checkChange(change func(quorum.Config) quorum.Config) (after uint64, err error) {
	g.members.mu.Lock()
	index, c := g.members.index, votersOf(g.members.conf)
	g.members.mu.Unlock()
	next := change(c)
	if all := slices.Concat(c, next, votersOf(g.configuration())); all.In("") == len(all) {
		return 0, nil
	}
	return index, c.CheckChange(next)
}
