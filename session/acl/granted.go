package acl

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// maxGranted bounds the rules that one login brings. A publish may look at each.
const maxGranted = 500

// granted are the rules that a token or a login service has brought for one client.
type granted struct {
	rules  []grantedRule
	notes  []string         // the rules that do not apply as they are written
	topics int              // of all rules, also the ignored ones
	rest   command.Fallback // decides where none fits
	loose  bool             // see ParseGrantedLoosely
}

// grantedRule is a rule for one topic filter.
type grantedRule struct {
	*rule
	exact string // if it is set, the rule fits only this very filter
}

func (r grantedRule) fits(subject []byte, id *session.Identity) bool {
	if r.exact == "" {
		return r.holds(subject, id)
	}
	return string(subject) == r.exact || r.exact == "#" && string(subject) == "+/#"
}

// GrantedNotes says which rules of a token or a login service do not apply as they are written.
func GrantedNotes(rules session.GrantedRules) []string {
	if g, ok := rules.(*granted); ok {
		return g.notes
	}
	return nil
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
		if r.actions&a != 0 && r.fits(subject, id) {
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
// is left out, and a deny with such a condition always counts. GrantedNotes names both. An unknown field may be
// a condition, so it counts as one.
func ParseGranted(text []byte) (session.GrantedRules, error) { return parseGranted(text, false) }

// ParseGrantedLoosely is ParseGranted for a cluster that keeps its old access. Like EMQX, it applies a rule despite
// its unknown fields, such as the columns of a database row.
func ParseGrantedLoosely(text []byte) (session.GrantedRules, error) { return parseGranted(text, true) }

func parseGranted(text []byte, loose bool) (session.GrantedRules, error) {
	if len(text) == 0 || string(text) == "null" {
		return nil, nil
	}
	g := &granted{loose: loose}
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
		return nil, errors.New("expected a list of rules, or an object with pub, sub and all")
	}
	if len(list) > maxGranted {
		return nil, fmt.Errorf("it has %d rules, but the limit is %d", len(list), maxGranted)
	}
	for i, fields := range list {
		if err := g.add(i+1, fields); err != nil {
			return nil, fmt.Errorf("rule %d: %w", i+1, err)
		}
	}
	return g, nil
}

// add reads the rule at a position of the list, which counts from 1.
func (g *granted) add(position int, fields map[string]any) error {
	permission, _ := fields["permission"].(string)
	if permission != "allow" && permission != "deny" {
		return errors.New("permission must be allow or deny")
	}
	action, _ := fields["action"].(string)
	a, err := actions([]string{cmp.Or(map[string]string{"pub": "publish", "sub": "subscribe"}[action], action)})
	if err != nil {
		return fmt.Errorf("action: %w", err)
	}
	topics, err := topicsOf(fields)
	if err != nil {
		return err
	}
	if g.topics += len(topics); g.topics > maxGranted {
		return fmt.Errorf("the rules may have at most %d topics in total", maxGranted)
	}
	note := func(format string, args ...any) {
		g.notes = append(g.notes, fmt.Sprintf("rule %d %.200s", position, fmt.Sprintf(format, args...)))
	}
	allow := permission == "allow"
	if key := unknownField(fields); allow && key != "" {
		if !g.loose {
			note("is ignored, because its unknown field %s may restrict it", key)
			return nil
		}
		note("allows regardless of its unknown field %s, although a new cluster would ignore such a rule", key)
	}
	switch key := condition(fields, a); {
	case key == "":
	case !allow:
		note("denies regardless of its condition %s, which is not supported", key)
	case key == "retain" && a&Subscribe != 0:
		note("allows no publishes, because its condition retain is not supported")
		a = Subscribe
	default:
		note("is ignored, because its condition %s is not supported", key)
		return nil
	}
	for _, topic := range topics {
		if err := g.addTopic(allow, a, topic); err != nil && !allow {
			return err
		} else if err != nil {
			note("is ignored: %v", err)
		}
	}
	return nil
}

// addTopic adds the rule for one topic filter. Behind "eq ", wildcards and placeholders are plain text.
func (g *granted) addTopic(allow bool, a Action, written string) error {
	topic, literal := strings.CutPrefix(written, "eq ")
	wildcard := strings.ContainsAny(topic, "+#")
	if literal && wildcard {
		a &= Subscribe // no topic name has a wildcard
	}
	src := &command.Rule{Allow: allow, Publish: a&Publish != 0, Subscribe: a&Subscribe != 0, Topics: []string{written}}
	switch {
	case a == 0:
		return nil
	case literal && (!allow || !wildcard):
		g.rules = append(g.rules, grantedRule{&rule{src: src, actions: a}, topic})
		return nil
	case literal && strings.ContainsAny(topic, "%{"):
		return fmt.Errorf("%q has both a wildcard and a placeholder after eq", written)
	}
	if isShare(topic) {
		return fmt.Errorf("%q: a per-client rule cannot name a shared subscription: remove $share and the name", topic)
	}
	// A subscriber must also receive what its filter matches, so an allow with eq holds all of that.
	p, err := patterns([]string{topic})
	if err == nil {
		g.rules = append(g.rules, grantedRule{rule: &rule{src: src, actions: a, topics: p}})
	}
	return err
}

func topicsOf(fields map[string]any) (topics []string, err error) {
	list, _ := fields["topics"].([]any)
	if one := fields["topic"]; one != nil || fields["topics"] == nil {
		list = []any{one}
	} else if list == nil {
		return nil, errors.New("topics must be a list")
	}
	for _, item := range list {
		topic, _ := item.(string)
		if topic == "" || topic == "eq " {
			return nil, errors.New("topic is missing")
		}
		topics = append(topics, topic)
	}
	return topics, nil
}

// condition returns a field that limits a rule by more than action and topic, or "". It returns retain only if
// there is no other.
func condition(fields map[string]any, a Action) string {
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		switch value := fields[key]; {
		case value == nil:
		case key == "qos" && !allQoS(value), isUnsupported(key):
			return key
		}
	}
	if retain := fields["retain"]; a&Publish != 0 && retain != nil && retain != "all" {
		return "retain"
	}
	return ""
}

// isUnsupported reports whether a field is a condition of EMQX that this package never evaluates.
func isUnsupported(key string) bool {
	return key == "ipaddr" || key == "zone" || key == "listener" || strings.HasSuffix(key, "_re")
}

// unknownField returns a field that has a value and is not part of the format, or "".
func unknownField(fields map[string]any) string {
	known := []string{"permission", "action", "topic", "topics", "qos", "retain"}
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		if fields[key] != nil && !slices.Contains(known, key) && !isUnsupported(key) {
			return key
		}
	}
	return ""
}

// allQoS reports whether a value names 0, 1 and 2, as a list or as text with commas.
func allQoS(value any) bool {
	var levels []string
	switch value := value.(type) {
	case string:
		levels = strings.Split(strings.ReplaceAll(value, " ", ""), ",")
	case []any:
		for _, level := range value {
			levels = append(levels, fmt.Sprint(level))
		}
	}
	return slices.Contains(levels, "0") && slices.Contains(levels, "1") && slices.Contains(levels, "2")
}
