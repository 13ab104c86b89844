package limit

import (
	"fmt"
	"maps"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// maxOwners bounds a tally, because each device may have its own user name.
const maxOwners = 4096

// tally has the bytes of stored state by owner.
type tally map[state.FootprintOwner]int64

// add forgets the smaller half of the owners when the tally is full.
func (t tally) add(owner state.FootprintOwner, bytes int64) {
	if t[owner] += bytes; len(t) > maxOwners {
		median := slices.Sorted(maps.Values(t))[len(t)/2]
		maps.DeleteFunc(t, func(_ state.FootprintOwner, n int64) bool { return n <= median })
	}
}

// grownMost returns the owner that has grown most since an earlier tally, among those that match.
func (t tally) grownMost(earlier tally, match func(state.FootprintOwner) bool) (top state.FootprintOwner, growth int64) {
	for owner, bytes := range t {
		if grown := bytes - earlier[owner]; grown > growth && match(owner) {
			top, growth = owner, grown
		}
	}
	return top, growth
}

// stateSurvey says who owned the stored state of this node when it took used bytes.
type stateSurvey struct {
	used int64
	// tenants is owners without the names.
	tenants, owners tally
	// roster is the footprint of the control group, and other is the sum of state.Shard.OtherFootprint.
	roster, other int64
	advice        string
}

// surveyState visits all persistent sessions and retained topics of this node's replicas.
func (l *Guard) surveyState(used int64, earlier *stateSurvey) stateSurvey {
	s := stateSurvey{used: used, tenants: tally{}, owners: tally{}, roster: l.groups.View().Footprint}
	for _, r := range l.groups.Replicas() {
		r.State.EachFootprint(s.add)
		s.other += r.State.OtherFootprint()
	}
	s.advice = s.advise(earlier)
	return s
}

func (s *stateSurvey) add(owner state.FootprintOwner, bytes int64) {
	s.owners.add(owner, bytes)
	owner.Name = ""
	s.tenants.add(owner, bytes)
}

// advise names what has grown most since an earlier survey, or else what is largest, and the remedy.
func (s *stateSurvey) advise(earlier *stateSurvey) string {
	verb := "grow most"
	if earlier.used == 0 || s.used < earlier.used {
		verb, earlier = "take most", &stateSurvey{}
	}
	top, growth := s.tenants.grownMost(earlier.tenants, func(state.FootprintOwner) bool { return true })
	switch roster, other := s.roster-earlier.roster, s.other-earlier.other; {
	case roster > max(growth, other, 0) && 4*roster >= s.used-earlier.used:
		return "users, ACL rules, bans and tenants " + verb + "; remove unused users with flotilla user rm, or give the node more memory"
	case other > max(growth, 0) && 4*other >= s.used-earlier.used:
		return "queues, streams, deduplication IDs, wills and the subscriptions of clean sessions " + verb + "; remove unused ones, or give the node more memory"
	case growth == 0:
		return "the routes of subscriptions " + verb + "; remove unused sessions with flotilla session rm, " +
			"partition the routes, or give the node more memory"
	}
	owner, part := s.owners.grownMost(earlier.owners, func(o state.FootprintOwner) bool {
		return o.Tenant == top.Tenant && o.Retained == top.Retained
	})
	kind, noun, whose := "sessions", "session", fmt.Sprintf("of user %.100q", owner.Name)
	if top.Retained {
		kind, noun, whose = "retained topics", "retained", fmt.Sprintf("in %.100q", owner.Name+"/#")
	} else if owner.Name == "" {
		whose = "without a user name"
	}
	text := fmt.Sprintf("the %s of tenant %q %s", kind, command.TenantName(top.Tenant), verb)
	if percent := min(100, 100*part/growth); percent > 0 {
		text += fmt.Sprintf(", and those %s account for %d%% of that", whose, percent)
	}
	return fmt.Sprintf("%s; remove unused ones with flotilla %s rm, or give the node more memory", text, noun)
}
