package manifest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/internal/lib/typed"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// SecretRef is the value of a key such as password_file or password_env.
type SecretRef struct {
	// Manifest is the name of the file that has the key.
	Manifest string
	// Name is a path, or with Env the name of an environment variable.
	Name string
	Env  bool
}

// SecretFn returns the content of a secret.
type SecretFn func(SecretRef) ([]byte, error)

type parser struct {
	problems
	m       *Manifest
	file    string
	secret  SecretFn
	defined map[string]string // the location of each object
}

// Parse merges files and checks all that does not depend on a cluster. Its error is an *InvalidError, or
// the cause of ctx.
func Parse(ctx context.Context, files []view.ManifestFile, secret SecretFn) (*Manifest, error) {
	p := parser{
		m: &Manifest{settings: map[string]setting{}, tenants: map[string]*tenant{}}, secret: secret, defined: map[string]string{},
	}
	for _, f := range files {
		p.file = f.Name
		switch err := p.readFile(ctx, []byte(f.Content)); {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case err != nil:
			line, message := splitLine(err)
			p.failf(f.Name+":"+line, "%s", message)
		}
	}
	return p.m, p.err()
}

var linePrefix = regexp.MustCompile(`(?s)^(?:yaml: )?line (\d+):? (.*)`)

// splitLine separates the line number from the text of a syntax error. The YAML decoder omits the first line's.
func splitLine(err error) (line, message string) {
	if m := linePrefix.FindStringSubmatch(err.Error()); m != nil {
		return m[1], m[2]
	}
	return "1", strings.TrimPrefix(err.Error(), "yaml: ")
}

func (p *parser) readFile(ctx context.Context, saved []byte) error {
	text, err := textfile.Decode(saved)
	if err == nil {
		text, err = textfile.YAML(text)
	}
	if err != nil {
		return err
	}
	text = convertJSONEscapes(text)
	in, aliases := &lineReader{err: ctx.Err, rest: text}, p.newExpander(text)
	for d, empty := yaml.NewDecoder(in), true; ; {
		var doc yaml.Node
		switch err := d.Decode(&doc); {
		case errors.Is(err, io.EOF) && empty:
			return errors.New("the file is empty")
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			if tab := textfile.TabIndent(text); tab != nil {
				return tab
			}
			return locate(ctx, text, in.lines, err)
		}
		if root := doc.Content[0]; root.Tag != "!!null" {
			empty = false
			if _, ok := aliases.expand(root); ok {
				p.readDocument(root)
			}
		}
	}
}

func (p *parser) readDocument(root *yaml.Node) {
	p.readScope(root)
	for k, v := range p.entries(root) {
		switch k.Value {
		case "tenant":
		case "version":
			if v.Value != "1" {
				p.failf(p.at(v), "this program reads only version 1")
			}
		case "settings":
			p.m.settingsAt = p.at(k)
			p.dotted("", v, func(key string, v *yaml.Node) {
				p.define(p.at(v), "setting "+key)
				p.m.settings[key] = setting{p.at(v), p.settingValue(v)}
			})
		case "tenants":
			p.m.tenantsAt = p.at(k)
			for _, n := range p.items(v) {
				p.readTenant(n)
			}
		default:
			if strings.HasPrefix(k.Value, "x-") { // it only defines anchors
				continue
			}
			if !p.readSection(p.tenant(command.DefaultTenant, k), k, v) {
				p.unknown(k, nil, "version, tenant, settings, tenants", sectionKeys)
			}
		}
	}
}

// readScope notes which tenant a document names, or that it names none.
func (p *parser) readScope(root *yaml.Node) {
	switch n := valueOf(root, "tenant"); {
	case n == nil:
		p.m.unnamedAt = p.at(root)
	case p.m.scope != "" && p.m.scope != n.Value:
		p.m.otherScopeAt = p.at(n)
	default:
		p.m.scope = p.word(n)
	}
}

func (p *parser) at(n *yaml.Node) string { return fmt.Sprintf("%s:%d", p.file, n.Line) }

// define refuses a second definition, so that the order of the files does not matter.
func (p *parser) define(at, what string) {
	if first, ok := p.defined[what]; ok {
		p.failf(at, "%s is already defined at %s", what, first)
	}
	p.defined[what] = at
}

func (p *parser) entries(n *yaml.Node) iter.Seq2[*yaml.Node, *yaml.Node] {
	return func(yield func(k, v *yaml.Node) bool) {
		if n.Kind != yaml.MappingNode {
			p.failf(p.at(n), "expected a mapping of keys to values")
			return
		}
		seen := map[string]bool{}
		for pair := range slices.Chunk(n.Content, 2) {
			if seen[pair[0].Value] {
				p.failf(p.at(pair[0]), "duplicate key %q", pair[0].Value)
			} else if !yield(pair[0], pair[1]) {
				return
			}
			seen[pair[0].Value] = true
		}
	}
}

// dotted reads both "a.b: 1" and "a: {b: 1}".
func (p *parser) dotted(prefix string, n *yaml.Node, read func(key string, v *yaml.Node)) {
	for k, v := range p.entries(n) {
		if v.Kind == yaml.MappingNode && prefix == "" {
			p.dotted(fmt.Sprintf("%.64s.", k.Value), v, read)
		} else {
			read(prefix+k.Value, v)
		}
	}
}

func (p *parser) items(n *yaml.Node) []*yaml.Node {
	if n.Kind != yaml.SequenceNode {
		p.failf(p.at(n), "expected a list")
		return nil
	}
	return n.Content
}

func (p *parser) word(n *yaml.Node) string {
	text, err := typed.Text(n)
	if err == nil && text == "" {
		err = errEmptyValue
	}
	p.check(p.at(n), err)
	return text
}

var errEmptyValue = errors.New("the value is empty")

// words reads a list or a single value as a sorted set.
func (p *parser) words(n *yaml.Node) []string {
	words, err := typed.List(n)
	if slices.Contains(words, "") {
		err = errEmptyValue
	}
	p.check(fmt.Sprintf("%s:%d", p.file, typed.Line(n, err)), err)
	return sortedSet(words)
}

// settingValue returns a value as flotilla settings set takes it. The setting itself splits a single value.
func (p *parser) settingValue(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.SequenceNode:
		return strings.Join(p.words(n), ",")
	case n.Tag == "!!bool":
		return strings.ToLower(n.Value)
	}
	return p.word(n)
}

// readField reports whether k is one of the fields.
func (p *parser) readField(fields []field, k, v *yaml.Node) bool {
	i := slices.IndexFunc(fields, func(f field) bool { return f.key == k.Value })
	if i < 0 {
		return false
	}
	if list, ok := fields[i].value.(*[]string); ok {
		*list = p.words(v)
	} else if err := fields[i].set(p.word(v)); err != nil && v.Value != "" {
		p.failf(p.at(v), "%s: %v", k.Value, err)
	}
	return true
}

func (p *parser) unknown(k *yaml.Node, fields []field, more ...string) {
	var keys []string
	for _, f := range fields {
		keys = append(keys, f.key)
	}
	p.failf(p.at(k), "unknown key %.64q: use %s", k.Value, strings.Join(append(keys, more...), ", "))
}

// require reports whether a mapping has all the keys.
func (p *parser) require(n *yaml.Node, keys ...string) bool {
	missing := slices.DeleteFunc(keys, func(key string) bool { return valueOf(n, key) != nil })
	for _, key := range missing {
		p.failf(p.at(n), "the key %s is missing", key)
	}
	return len(missing) == 0
}

func valueOf(n *yaml.Node, key string) *yaml.Node {
	for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return n.Content[i+1]
		}
	}
	return nil
}
