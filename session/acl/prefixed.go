package acl

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// connectorQueue precedes a connector's name in the filters of its queues.
const connectorQueue = shareLevel + "/connector-"

var (
	_ session.PrefixAuthorizer = (*Policy)(nil)
	_ session.PrefixAuthorizer = (*File)(nil)
	_ session.ShareAuthorizer  = (*Policy)(nil)
	_ session.ShareAuthorizer  = (*File)(nil)
)

// DeniesPrefixed implements session.PrefixAuthorizer.
func (p *Policy) DeniesPrefixed(id *session.Identity, publish bool, written []byte) bool {
	a := Subscribe
	if publish {
		a = Publish
	}
	_, denied := p.JudgePrefixed(id, a, written)
	return denied
}

// DeniesPrefixed implements session.PrefixAuthorizer.
func (f *File) DeniesPrefixed(id *session.Identity, publish bool, written []byte) bool {
	return NewPolicy(f).DeniesPrefixed(id, publish, written)
}

// DeniesShare implements session.ShareAuthorizer.
func (p *Policy) DeniesShare(id *session.Identity, filter string) bool {
	s := p.standing(id)
	if !s.list.rules.shares && (s.reading == nil || !s.reading.shares) {
		return p.needsRule(id, s, filter)
	}
	return p.DeniesPrefixed(id, false, []byte(filter))
}

// needsRule reports whether the default denies, and a canonical filter is a reserved queue or that of another connector.
func (p *Policy) needsRule(id *session.Identity, s *standing, filter string) bool {
	if !p.roster.HasReservations() && !strings.HasPrefix(filter, connectorQueue) {
		return false
	}
	allowed, _ := p.byDefault(id.Tenant, s.list, s.delegates || id.Grant != nil && id.Grant.Rules != nil)
	return !allowed && (p.roster.Reservation(id.Tenant, filter) != nil || p.isOtherConnector(id, filter))
}

// isOtherConnector reports whether a filter is the queue of a connector whose topics the client may not write.
func (p *Policy) isOtherConnector(id *session.Identity, filter string) bool {
	rest, ok := strings.CutPrefix(filter, connectorQueue)
	if !ok || p.oldAccess != nil && p.oldAccess() {
		return false
	}
	connector, _, _ := strings.Cut(rest, "/")
	connector, _, _ = strings.Cut(connector, ".") // connect check appends a suffix to the name
	return !p.Judge(id, Publish, []byte("$connect/"+connector+"/#")).Allowed
}

// DeniesShare implements session.ShareAuthorizer.
func (f *File) DeniesShare(id *session.Identity, filter string) bool {
	rs := f.rules.Load()
	if !rs.shares {
		return false
	}
	r := rs.concerning(id.Username, nil).firstPrefixed(id, Subscribe, []byte(filter))
	return r != nil && !r.src.Allow
}

// NamesShare reports whether a rule has a topic of the form $share/NAME/FILTER.
func NamesShare(r *command.Rule) bool { return slices.ContainsFunc(r.Topics, isShare) }

func isShare(topic string) bool { return strings.HasPrefix(topic, shareLevel+"/") }

// JudgePrefixed reports whether the first rule that matches $delayed/SECONDS/TOPIC, $stream/NAME/TOPIC or
// $share/NAME/FILTER denies it. Only a reserved queue, or that of a connector, needs a permission of its own. For the
// other forms no default applies, and an allow rule only makes an exception.
func (p *Policy) JudgePrefixed(id *session.Identity, a Action, written []byte) (_ Verdict, denied bool) {
	s := p.standing(id)
	if len(s.cluster)+len(s.file) == 0 && id.Grant == nil && !p.roster.HasReservations() &&
		!bytes.HasPrefix(written, []byte(connectorQueue)) {
		return Verdict{}, false
	}
	subject := prefixedSubject(a, written)
	if subject == nil {
		return Verdict{}, false
	}
	if r := s.cluster.firstPrefixed(id, a, subject); r != nil {
		return r.verdict(ByCluster), !r.src.Allow
	}
	if r := s.file.firstPrefixed(id, a, subject); r != nil {
		return r.verdict(ByFile), !r.src.Allow
	}
	if filter := string(subject); isShare(filter) { // per-client rules cannot name a shared subscription
		return Verdict{By: ByQueue}, p.needsRule(id, s, filter)
	}
	if id.Grant == nil {
		return Verdict{}, false
	}
	if g, ok := id.Grant.Rules.(*granted); ok {
		for _, r := range g.rules {
			if r.actions&a != 0 && (r.exact == string(subject) || r.holdsPrefixed(subject, id)) {
				return r.verdict(ByGrant), !r.src.Allow
			}
		}
	}
	return Verdict{}, false
}

// prefixedSubject removes what would evade a rule: the leading zeros of a delay, the offset of a stream, or the short
// form $queue/. It returns nil for a subject without such a prefix.
func prefixedSubject(a Action, written []byte) []byte {
	if a == Publish {
		if seconds, topic, err := router.SplitDelayed(written); err == nil {
			return fmt.Appendf(nil, "%s/%d/%s", router.DelayedStream, seconds, topic)
		}
	} else if filter := router.CanonicalFilter(string(written)); isShare(filter) {
		return []byte(filter)
	} else if router.IsStream(filter) {
		if f, _ := router.SplitStream(filter); f.Filter != "" {
			return []byte(router.StreamPrefix + f.Name + "/" + f.Filter)
		}
	}
	return nil
}

// firstPrefixed is first for a subject of prefixedSubject.
func (all runs) firstPrefixed(id *session.Identity, a Action, subject []byte) (found *rule) {
	before := math.MaxInt
	for _, run := range all {
		for i := 0; i < len(run) && run[i].at < before; i++ {
			if p := &run[i]; p.actions&a != 0 && p.isFor(id) && p.holdsPrefixed(subject, id) {
				found, before = p.rule, p.at
			}
		}
	}
	return found
}

// holdsPrefixed leaves out a denial that also matches $stream/NAME. It is about whole streams, so a client that an
// earlier rule lets read $stream/NAME must still get that stream's messages.
func (r *rule) holdsPrefixed(subject []byte, id *session.Identity) bool {
	return slices.ContainsFunc(r.topics, func(p pattern) bool {
		if bytes.HasPrefix(subject, []byte(shareLevel+"/")) { // a placeholder in the first level must not stand for it
			return p[0].text == shareLevel && r.matches(p, subject, id)
		}
		whole := len(p) <= 2 || p[2].text == "#"
		return r.matches(p, subject, id) && (r.src.Allow || !whole || p[0].text == router.DelayedStream)
	})
}
