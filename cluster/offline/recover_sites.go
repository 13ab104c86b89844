package offline

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/site"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
)

// PromotionsFile is the file of a data directory that lists the promotions of the control group.
const PromotionsFile = "promotions"

// LoadPromotions reads PromotionsFile, which exists only after a promotion.
func LoadPromotions(dir string) (h quorum.History, err error) {
	path := filepath.Join(dir, PromotionsFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return h, nil
	} else if err != nil {
		return h, err
	}
	if h, err = quorum.ParseHistory(strings.TrimSpace(string(b))); err != nil {
		return h, fmt.Errorf("%w: %s: %w: copy the file from another node of this site", local.ErrIdentity, path, err)
	}
	return h, nil
}

// refuseDiverged refuses directories that have continued as separate clusters, because their logs cannot be compared.
func (r *Recovery) refuseDiverged() error {
	for _, d := range r.dirs {
		earlier, err := LoadRecoveries(d.dir)
		if err != nil {
			return err
		}
		for _, other := range r.dirs {
			switch {
			case earlier.Without[other.ident.NodeID] != "":
				return fmt.Errorf("%w: an earlier recovery of %s has removed node %s: omit %s", local.ErrIdentity, d.dir, other.ident.NodeID, other.dir)
			case d.promotions.Conflicts(other.promotions):
				return fmt.Errorf("%w: %s and %s belong to two sites that were both promoted: pass the directories of one site", local.ErrIdentity, d.dir, other.dir)
			}
		}
	}
	return nil
}

func (r *Recovery) isWitness(d *recoverDir) bool {
	return slices.Contains(r.view.Nodes[d.ident.NodeID].Roles, local.RoleWitness)
}

// checkSites is refuseNeedless for a cluster with sites, where a majority need not be a quorum. It also notes in the
// plan if a promotion can replace the recovery.
func (r *Recovery) checkSites() error {
	if !slices.ContainsFunc(r.dirs, func(d *recoverDir) bool { return !r.isWitness(d) }) {
		return fmt.Errorf("%w: a witness stores no messages: add the directory of a store node, or restore a backup", local.ErrIdentity)
	}
	s, err := r.survey()
	if err != nil {
		return err
	}
	if len(s.WithoutQuorum()) == 0 {
		return fmt.Errorf("%w: these nodes are a quorum of every group: start them, and remove the others with flotilla node remove", ErrRecoverNeedless)
	}
	for _, name := range setting.Sites(r.view) {
		switch other := s.Config(1).Promoted(setting.Promotions(r.view)); {
		case other != "" && other != name && !hasSite(s, other):
			r.warn("site %s was promoted after the nodes of site %s had stopped: what it acknowledged alone is lost unless its nodes return", other, name)
		case s.Prove(name) == nil:
			r.Plan.PromotableSite = name
			r.warn("these nodes are all that site %s needs to continue WITHOUT LOSS: instead of recovering, start them and run flotilla site promote %s", name, name)
		case placement.Witness(r.view) != "" && provesShards(s, name):
			r.warn("these nodes hold every shard of site %s: if the witness still has its disk, start it and them instead of recovering, "+
				"and the site continues WITHOUT LOSS (flotilla site promote %s)", name, name)
		}
	}
	return nil
}

func hasSite(s *site.Survey, name string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.Reports)), func(r site.Report) bool { return r.Site == name })
}

// provesShards reports whether all of a site's voters are present in every shard, and are enough to be promoted.
func provesShards(s *site.Survey, name string) bool {
	own := s.Of(name)
	return !slices.ContainsFunc(own.WithoutQuorum(), func(group uint32) bool {
		c := own.Config(group)
		return group != 0 && (c.In(name) < quorum.PerSite || !c.IsQuorum(name, func(id string) bool { return own.Reports[id].Store }))
	}) && len(own.Reports) >= quorum.PerSite
}

// survey returns what the surviving nodes would report if they ran.
func (r *Recovery) survey() (*site.Survey, error) {
	s := &site.Survey{Reports: map[string]site.Report{}}
	for _, d := range r.dirs {
		node := d.ident.NodeID
		replicas := map[uint32]quorum.Replica{}
		for id, g := range d.groups {
			voters, err := g.Voters()
			if err != nil {
				return nil, fmt.Errorf("%s: %w", d.dir, err)
			}
			index, term := g.Replica.End()
			replicas[id] = quorum.Replica{Config: voters, LastTerm: term, LastIndex: index, Abstains: g.Replica.Empty()}
		}
		s.Reports[node] = site.Report{
			Site: setting.SiteOf(r.view, node), Witness: r.isWitness(d), Store: slices.Contains(r.view.Nodes[node].Roles, local.RoleStore),
			Shards: r.view.Shards, Promotions: setting.Promotions(r.view).String(), Replicas: replicas,
		}
		if d.promotions.Next() > s.Control.Next() {
			s.Control = d.promotions
		}
	}
	return s, nil
}
