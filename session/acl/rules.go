package acl

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Action is what a client does with a topic.
type Action byte

// The actions of a rule, as a set.
const (
	Publish   Action = 1 << iota
	Subscribe        // and receive
)

// maxGroupBytes bounds the name of a group.
const maxGroupBytes = 128

// CheckGroups refuses what cannot be the name of a group. Identity providers write groups as paths (/ops),
// permissions (write:plant) and addresses (ops@example.org).
func CheckGroups(names []string) error {
	for _, name := range names {
		odd := strings.ContainsFunc(name, func(r rune) bool {
			return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._-/:@", r)
		})
		if name == "" || len(name) > maxGroupBytes || odd {
			return fmt.Errorf("invalid group name %.80q: use 1 to %d bytes of letters, digits and . _ - / : @",
				name, maxGroupBytes)
		}
	}
	return nil
}

// Check says what is wrong with a rule.
func Check(src *command.Rule) error {
	_, err := compile(src)
	return err
}

// rule is one compiled rule. It is immutable, and does not know its place in a list.
type rule struct {
	src     *command.Rule
	line    int // in its file; 0 for a rule of the cluster
	actions Action
	topics  []pattern
}

func compile(src *command.Rule) (r *rule, err error) {
	r = &rule{src: src}
	if src.Publish {
		r.actions |= Publish
	}
	if src.Subscribe {
		r.actions |= Subscribe
	}
	if r.topics, err = patterns(src.Topics); err != nil {
		return nil, fmt.Errorf("topics: %w", err)
	}
	if err := CheckGroups(src.Groups); err != nil {
		return nil, fmt.Errorf("groups: %w", err)
	}
	if err := checkListeners(src.Listeners); err != nil {
		return nil, fmt.Errorf("listeners: %w", err)
	}
	return r, r.complete()
}

// maxListeners bounds the listeners of a rule, because a publish may look at each.
const maxListeners = 32

func checkListeners(names []string) error {
	if len(names) > maxListeners {
		return fmt.Errorf("a rule can name at most %d: split it", maxListeners)
	}
	for _, name := range names {
		if name == "" || strings.Contains(name, "*") {
			return fmt.Errorf("invalid listener name %.80q: write the exact name, or omit the key to match all listeners", name)
		}
	}
	return nil
}

// complete says which part a rule lacks.
func (r *rule) complete() error {
	switch {
	case r.actions == 0:
		return errors.New("the rule has neither allow nor deny")
	case len(r.topics) == 0:
		return errors.New("the rule has no topics")
	}
	return nil
}

// placed is a rule at its place in a list.
type placed struct {
	*rule
	at   int
	like []string // patterns of the users that it is for; nil: no name decides
}

// isFor reports whether a client is on one of the listeners and its name fits one of the patterns, if there are any.
func (p *placed) isFor(id *session.Identity) bool {
	if len(p.src.Listeners) > 0 && !slices.Contains(p.src.Listeners, id.Listener) {
		return false
	}
	for _, pattern := range p.like {
		if like(pattern, id.Username) {
			return true
		}
	}
	return p.like == nil
}

// rules are one list: a reading of a file, or a revision of the cluster's rules.
type rules struct {
	all []*rule
	// A list may have a rule for each of many thousand users, and a publish must not look at all of them. So
	// named has the rules by user, and grouped by group. everyone has the others, also those with a pattern
	// of names. Each run keeps the order of the list.
	named, grouped map[string][]placed
	everyone       []placed
	// shares means that a rule names a shared subscription. Without one, a delivery need not look for it.
	shares bool
}

func newRules(size int) *rules {
	return &rules{all: make([]*rule, 0, size), named: make(map[string][]placed, size), grouped: map[string][]placed{}}
}

// add puts a rule at the end.
func (rs *rules) add(r *rule) {
	p := placed{rule: r, at: len(rs.all)}
	rs.all, rs.shares = append(rs.all, r), rs.shares || NamesShare(r.src)
	if len(r.src.Users)+len(r.src.Groups) == 0 || slices.Contains(r.src.Users, "*") {
		rs.everyone = append(rs.everyone, p)
		return
	}
	for _, g := range r.src.Groups {
		rs.grouped[g] = append(rs.grouped[g], p)
	}
	some := p
	for _, u := range r.src.Users {
		if strings.Contains(u, "*") {
			some.like = append(some.like, u)
		} else {
			rs.named[u] = append(rs.named[u], p)
		}
	}
	if some.like != nil {
		rs.everyone = append(rs.everyone, some)
	}
}

// runs are the parts of a list that concern one client.
type runs [][]placed

func (rs *rules) concerning(name string, groups []string) runs {
	all := runs{rs.named[name], rs.everyone}
	for _, g := range groups {
		all = append(all, rs.grouped[g])
	}
	return slices.DeleteFunc(all, func(run []placed) bool { return len(run) == 0 })
}

// first returns the rule that decides for a client without groups, or nil if none fits.
func (rs *rules) first(id *session.Identity, a Action, subject []byte) *rule {
	return runs{rs.named[id.Username], rs.everyone}.first(id, a, subject)
}

// first returns the rule that decides, or nil if none fits. subject is a topic name, or a filter, which fits
// if the rule holds all that it matches.
func (all runs) first(id *session.Identity, a Action, subject []byte) (found *rule) {
	before := math.MaxInt
	for _, run := range all {
		for i := 0; i < len(run) && run[i].at < before; i++ {
			if p := &run[i]; p.actions&a != 0 && p.isFor(id) && p.holds(subject, id) {
				found, before = p.rule, p.at
			}
		}
	}
	return found
}

func (r *rule) holds(subject []byte, id *session.Identity) bool {
	for _, p := range r.topics {
		if r.matches(p, subject, id) {
			return true
		}
	}
	return false
}

// matches reports whether one of the rule's topics holds the subject.
func (r *rule) matches(p pattern, subject []byte, id *session.Identity) bool {
	if r.src.Allow {
		return p.holds(subject, id)
	}
	return p.denies(subject, id)
}
