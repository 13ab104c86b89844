package acl

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// maxGranted bounds the rules that one login brings. A publish may look at each.
const maxGranted = 500

// granted are the rules that a token or a login service has brought for one client.
type granted struct {
	rules []*rule
	rest  command.Fallback // decides where none fits
}

// Decide implements session.GrantedRules.
func (g *granted) Decide(id *session.Identity, publish bool, subject []byte) command.Fallback {
	a := Subscribe
	if publish {
		a = Publish
	}
	switch r := g.first(id, a, subject); {
	case r == nil:
		return g.rest
	case r.Allow:
		return command.FallbackAllow
	}
	return command.FallbackDeny
}

func (g *granted) first(id *session.Identity, a Action, subject []byte) *command.Rule {
	for _, r := range g.rules {
		if r.actions&a != 0 && r.holds(subject, id) {
			return r.src
		}
	}
	return nil
}

// GrantedRule returns the rule behind a verdict with ByGrant, or nil if none fits.
func GrantedRule(id *session.Identity, a Action, subject []byte) *command.Rule {
	if g, ok := id.Grant.Rules.(*granted); ok {
		return g.first(id, a, subject)
	}
	return nil
}

// ParseGranted reads rules in one of the two forms of EMQX: a list of rules, or an object with the topics of
// pub, sub and all, which denies the rest. It returns nil for no text and for null.
//
// A rule never gives more than its author meant. So an allow with a condition that this package cannot judge
// is left out, and a deny with such a condition always counts.
func ParseGranted(text []byte) (session.GrantedRules, error) {
	if len(text) == 0 || string(text) == "null" {
		return nil, nil
	}
	g := &granted{}
	var list []map[string]any
	var topics struct{ Pub, Sub, All []string }
	switch {
	case json.Unmarshal(text, &list) == nil:
	case json.Unmarshal(text, &topics) == nil:
		g.rest = command.FallbackDeny
		allow := func(action string, topics []string) {
			for _, topic := range topics {
				list = append(list, map[string]any{"permission": "allow", "action": action, "topic": topic})
			}
		}
		allow("publish", topics.Pub)
		allow("subscribe", topics.Sub)
		allow("all", topics.All)
	default:
		return nil, errors.New("want a list of rules, or an object with pub, sub and all")
	}
	if len(list) > maxGranted {
		return nil, fmt.Errorf("it has %d rules, and %d are allowed", len(list), maxGranted)
	}
	for i, fields := range list {
		if err := g.add(fields); err != nil {
			return nil, fmt.Errorf("rule %d: %w", i+1, err)
		}
	}
	return g, nil
}

func (g *granted) add(fields map[string]any) error {
	word := func(key string) string { s, _ := fields[key].(string); return s }
	src := &command.Rule{Allow: word("permission") == "allow"}
	if !src.Allow && word("permission") != "deny" {
		return errors.New("permission must be allow or deny")
	}
	a, err := actions([]string{word("action")})
	if err != nil {
		return fmt.Errorf("action: %w", err)
	}
	src.Publish, src.Subscribe = a&Publish != 0, a&Subscribe != 0
	topic, literal := strings.CutPrefix(word("topic"), "eq ")
	if topic == "" {
		return errors.New("topic is missing")
	}
	src.Topics = []string{topic}
	special := strings.ContainsAny(topic, "+#%") || strings.Contains(topic, "${")
	r, err := compile(src)
	switch {
	case src.Allow && (err != nil || conditional(fields) || literal && special):
		return nil
	case err != nil:
		return err
	}
	g.rules = append(g.rules, r)
	return nil
}

// conditional reports whether a rule depends on more than action and topic.
func conditional(fields map[string]any) bool {
	for key, value := range fields {
		switch key {
		case "permission", "action", "topic":
		case "qos":
			levels, _ := value.([]any)
			for _, qos := range []any{0.0, 1.0, 2.0} {
				if !slices.Contains(levels, qos) {
					return true
				}
			}
		default:
			return true
		}
	}
	return false
}
