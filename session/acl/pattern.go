package acl

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
)

// shareLevel is the first level of a topic that names a shared subscription.
const shareLevel = "$share"

// name is which name of a client stands in a level.
type name byte

const (
	noName name = iota
	username
	clientID
)

// placeholders are how a file writes them.
func placeholders() map[string]name {
	return map[string]name{"username": username, "clientid": clientID}
}

// level is one level of a pattern: a wildcard, a text, or a text with a name in it.
type level struct {
	text string // in front of the name
	name name
	rest string // behind it
}

// pattern is a topic filter of a rule.
type pattern []level

// parsePattern reads a topic filter with placeholders.
func parsePattern(text string) (pattern, error) {
	var p pattern
	plain := make([]string, 0, 8)
	for _, s := range strings.Split(text, "/") {
		s = respell(s)
		l, err := parseLevel(s)
		if err != nil {
			return nil, err
		}
		p = append(p, l)
		if l.name != noName {
			s = l.text + "x" + l.rest
		}
		plain = append(plain, s)
	}
	filter := strings.Join(plain, "/")
	if isShare(filter) {
		return p, checkShare(plain)
	}
	if filter == "+/#" {
		p = p[1:] // the same topics, and so it holds the filter #
	}
	return p, router.CheckFilter(filter, 0, 0)
}

// checkShare checks the levels of $share/NAME/FILTER. Unlike a subscription, a rule may have a wildcard for the name.
func checkShare(levels []string) error {
	if len(levels) == 2 && levels[1] != "#" {
		return errors.New("a shared subscription is written $share/NAME/FILTER: add /# to match all of its filters")
	}
	switch levels[1] {
	case "#":
		return router.CheckFilter(strings.Join(levels[1:], "/"), 0, 0)
	case "+":
		levels[1] = "x"
	}
	return router.CheckFilter(strings.Join(levels, "/"), 0, 0)
}

func parseLevel(s string) (level, error) {
	before, rest, ok := strings.Cut(s, "${")
	if !ok {
		return level{text: s}, nil
	}
	word, rest, ok := strings.Cut(rest, "}")
	which := placeholders()[word]
	switch {
	case !ok || which == noName:
		return level{}, fmt.Errorf("unknown placeholder %q: use ${username} or ${clientid}", "${"+word)
	case strings.Contains(rest, "${"):
		return level{}, errors.New("a topic level can have at most one placeholder")
	}
	return level{text: before, name: which, rest: rest}, nil
}

// holds reports whether the pattern matches everything that subject does, which is a valid filter or topic name.
func (p pattern) holds(subject []byte, id *session.Identity) bool {
	if subject[0] == '$' && (p[0].text == "+" || p[0].text == "#") {
		return false // v5:MQTT-4.7.2-1
	}
	at := 0
	for i := range p {
		if p[i].text == "#" {
			return true
		}
		if at > len(subject) {
			return false
		}
		end := len(subject)
		if k := bytes.IndexByte(subject[at:], '/'); k >= 0 {
			end = at + k
		}
		if !p[i].fits(subject[at:end], i == 0, id) {
			return false
		}
		at = end + 1
	}
	return at > len(subject)
}

// denies is holds for a deny rule. A name with /, + or # is inserted as it is, so that no name escapes the rule.
func (p pattern) denies(subject []byte, id *session.Identity) bool {
	special := func(l level) bool { return l.name != noName && strings.ContainsAny(l.name.of(id), "/+#") }
	if id == nil || !slices.ContainsFunc(p, special) {
		return p.holds(subject, id)
	}
	var expanded pattern
	// holds reads at most one level more than the subject has.
	for _, text := range strings.SplitN(p.filter(id), "/", bytes.Count(subject, []byte("/"))+3) {
		expanded = append(expanded, level{text: text})
	}
	return expanded.holds(subject, id)
}

// of returns this name of a client, or "" for noName.
func (n name) of(id *session.Identity) string {
	return [...]string{username: id.Username, clientID: id.ClientID}[n]
}

// fits judges one level of a subject, of which + and # are wildcards. Without id, any name will do.
func (l *level) fits(s []byte, first bool, id *session.Identity) bool {
	who := ""
	switch {
	case l.name == noName:
		return string(s) == l.text || l.text == "+" && string(s) != "#"
	case id == nil:
		if len(s) > len(l.text)+len(l.rest) {
			who = string(s[len(l.text) : len(s)-len(l.rest)])
		}
	default:
		who = l.name.of(id)
	}
	// A name that is a wildcard, or a level of the broker's, would open what is not its own.
	if who == "" || strings.ContainsAny(who, "+#") || first && l.text == "" && who[0] == '$' {
		return false
	}
	a, b := len(l.text), len(l.text)+len(who)
	return len(s) == b+len(l.rest) && string(s[:a]) == l.text && string(s[a:b]) == who && string(s[b:]) == l.rest
}
