package acl

import (
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/router"
)

// CopyEscapes reports whether some client may be able to read a copy of data although it may not read the original.
// original is a filter for the data, and the copy is below prefix: $share/NAME for a queue, $stream/NAME for a stream, or
// the levels before retained topics. external means that clients can bring their own rules.
//
// It errs towards true. A copy is safe if the rules cannot tell it from the original, or if it is closed to everyone
// except by rules that name it.
func (p *Policy) CopyEscapes(tenant, original, prefix string, external bool) bool {
	l, named := p.listOf(tenant), strings.HasPrefix(prefix, "$")
	rules := l.rules.all
	if p.file != nil && tenant == "" {
		rules = slices.Concat(rules, p.file.rules.Load().all)
	}
	external = !isShare(prefix) && (external || p.delegated != nil && p.delegated(tenant))
	ordinary, system := p.byDefault(tenant, l, false)
	differs := external || l.broken != nil || !named && strings.HasPrefix(original, "$") && !system
	open := false
	for _, r := range rules {
		if r.actions&Subscribe == 0 {
			continue
		}
		if !open && r.closes(prefix+"/#") {
			return false
		}
		for _, topic := range r.topics {
			filter := topic.widest()
			alike := filter == "#" || named && len(topic) > 1 && (topic[1].text == "#" || topic[1].text == "+")
			opens := r.src.Allow && overlap(filter, prefix+"/#") && !strings.HasPrefix(filter+"/", prefix+"/")
			open = open || opens
			differs = differs || !alike && (opens || !r.src.Allow && overlap(filter, original))
		}
	}
	return differs && (open || external || isShare(prefix) || system || ordinary && !router.IsStream(prefix))
}

// closes reports whether the rule denies all that a filter matches to every client.
func (r *rule) closes(filter string) bool {
	everyone := len(r.src.Users)+len(r.src.Groups) == 0 || slices.Contains(r.src.Users, "*")
	return !r.src.Allow && everyone && len(r.src.Listeners) == 0 && slices.ContainsFunc(r.topics, func(p pattern) bool {
		return !slices.ContainsFunc(p, func(l level) bool { return l.name != noName }) && p.holds([]byte(filter), nil)
	})
}

// widest returns the pattern with + in place of each level that has a placeholder.
func (p pattern) widest() string {
	levels := make([]string, len(p))
	for i, l := range p {
		if levels[i] = l.text; l.name != noName {
			levels[i] = "+"
		}
	}
	return strings.Join(levels, "/")
}

func overlap(a, b string) bool {
	_, ok, _ := intersect(a, b)
	return ok
}
