package acl

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/internal/lib/typed"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Parse reads the text of a rules file. Errors name the line.
func Parse(text []byte) ([]command.Rule, error) {
	rs, err := parse(text)
	if err != nil {
		return nil, err
	}
	list := make([]command.Rule, len(rs.all))
	for i, r := range rs.all {
		list[i] = *r.src
	}
	return list, nil
}

// ParseRule reads one rule, as it stands in a file.
func ParseRule(text []byte) (command.Rule, error) {
	if len(bytes.TrimSpace(text)) == 0 {
		return command.Rule{}, errors.New("it is empty")
	}
	plain, err := textfile.YAML(text)
	if err != nil {
		return command.Rule{}, err
	}
	root, err := document(plain)
	if err != nil {
		return command.Rule{}, err
	}
	return ReadRule(root)
}

// ReadRule reads one rule of a YAML document. Errors name the line.
func ReadRule(n *yaml.Node) (command.Rule, error) {
	r, err := readRule(n)
	if err != nil {
		return command.Rule{}, err
	}
	return *r.src, nil
}

// parse reads a whole file. It walks the nodes itself: a decoder takes an unknown key, a key that stands there twice,
// and "topics: #" for nothing, and here nothing may open a topic or leave one open.
func parse(text []byte) (*rules, error) {
	plain, err := textfile.YAML(text)
	if err != nil {
		return nil, err
	}
	rs, err := decode(plain)
	if err != nil {
		return nil, explain(plain, err)
	}
	return rs, nil
}

// document returns the root of the only YAML document in a text.
func document(text []byte) (*yaml.Node, error) {
	d := yaml.NewDecoder(bytes.NewReader(text))
	var doc, more yaml.Node
	if err := d.Decode(&doc); errors.Is(err, io.EOF) {
		return nil, errors.New(`it is empty: write "rules: []" if there are none`)
	} else if err != nil {
		return nil, errors.New(strings.TrimPrefix(err.Error(), "yaml: ") + QuoteHint(text, err))
	}
	if err := d.Decode(&more); !errors.Is(err, io.EOF) {
		return nil, errors.New("only one YAML document is allowed: remove the others")
	}
	return doc.Content[0], nil
}

// barePlaceholder matches a value that has a placeholder and no quotes.
var barePlaceholder = regexp.MustCompile(`(?:[\[,]|:\s)\s*[^\s"',\[]*\$\{`)

// QuoteHint returns the advice to append to a YAML syntax error that the braces of a placeholder can have caused, or "".
func QuoteHint(text []byte, err error) string {
	if !strings.Contains(err.Error(), "did not find expected ','") || !barePlaceholder.Match(text) {
		return ""
	}
	return `: put a value with a placeholder in quotes, as in ["d/${username}/#"]`
}

func decode(text []byte) (*rules, error) {
	root, err := document(text)
	if err != nil {
		return nil, err
	}
	var rs *rules
	err = mapping(root, func(key string, v *yaml.Node) error {
		if key != "rules" {
			return at(v, "unknown key %q: the only top-level key is rules", key)
		}
		if v.Kind != yaml.SequenceNode {
			return at(v, "rules must be a list")
		}
		rs = newRules(len(v.Content))
		for _, n := range v.Content {
			r, err := readRule(typed.Follow(n))
			if err != nil {
				return err
			}
			rs.add(r)
		}
		return nil
	})
	if err == nil && rs == nil {
		err = errors.New("the key rules is missing")
	}
	return rs, err
}

// readRule reads one rule.
func readRule(n *yaml.Node) (*rule, error) {
	r := &rule{src: &command.Rule{}, line: n.Line}
	err := mapping(n, func(key string, v *yaml.Node) error {
		words, err := texts(key, v)
		if err != nil {
			return err
		}
		switch key {
		case "allow", "deny":
			if r.actions != 0 {
				return at(v, "a rule cannot both allow and deny: split it into two rules")
			}
			r.actions, err = actions(words)
			r.src.Allow, r.src.Publish, r.src.Subscribe = key == "allow", r.actions&Publish != 0, r.actions&Subscribe != 0
		case "users":
			r.src.Users = words
		case "groups":
			r.src.Groups, err = words, CheckGroups(words)
		case "listeners":
			r.src.Listeners, err = words, checkListeners(words)
		case "topics":
			r.src.Topics = words
			r.topics, err = patterns(words)
		default:
			err = errors.New("unknown key: a rule has allow or deny, topics, and optionally users, groups and listeners")
		}
		if err != nil {
			return at(v, "%s: %w", key, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if err := r.complete(); err != nil {
		return nil, at(n, "%w", err)
	}
	return r, nil
}

func actions(words []string) (Action, error) {
	var a Action
	for _, w := range words {
		switch strings.ToLower(w) {
		case "publish":
			a |= Publish
		case "subscribe":
			a |= Subscribe
		case "all":
			a |= Publish | Subscribe
		default:
			return 0, fmt.Errorf("%q is not publish, subscribe or all", w)
		}
	}
	return a, nil
}

func patterns(words []string) ([]pattern, error) {
	all := make([]pattern, len(words))
	for i, w := range words {
		var err error
		if all[i], err = parsePattern(w); err != nil {
			return nil, fmt.Errorf("%q: %w", w, err)
		}
	}
	return all, nil
}

// mapping calls f for each key of n.
func mapping(n *yaml.Node, f func(key string, v *yaml.Node) error) error {
	if n.Kind != yaml.MappingNode {
		return at(n, "expected a mapping of keys to values")
	}
	seen := make(map[string]bool)
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		if seen[key.Value] {
			return at(key, "duplicate key %q", key.Value)
		}
		seen[key.Value] = true
		if err := f(key.Value, typed.Follow(n.Content[i+1])); err != nil {
			return err
		}
	}
	return nil
}

// texts reads a value, or a list of them. None is an error: it could mean nobody as well as everybody.
func texts(key string, n *yaml.Node) ([]string, error) {
	all, err := typed.List(n)
	if err != nil {
		return nil, fmt.Errorf("line %d: %s: %w", typed.Line(n, err), key, err)
	}
	if len(all) == 0 {
		return nil, at(n, "%s is empty", key)
	}
	return all, nil
}

// at is an error with its place.
func at(n *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("line %d: "+format, append([]any{n.Line}, args...)...)
}
