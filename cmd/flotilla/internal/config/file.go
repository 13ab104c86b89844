package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/spelling"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/internal/lib/typed"
)

// reader applies one file to a Config. It walks the nodes itself, since a
// decoder names neither columns nor duplicates of nested keys.
type reader struct {
	name    string
	leaves  map[string]leaf
	keys    map[string][]string // names below a section
	sources map[string]string
	errs    []error
}

// errEmpty: a file that was cut off, or a template without its values, would start a node alone, open and
// without TLS.
var errEmpty = errors.New("the file is empty, so the node would start with defaults as a single-node " +
	"cluster; if you intend that, write version: 1")

// applyFile sets what the file sets and records file:line per key.
func applyFile(c *Config, name string, text []byte, sources map[string]string) error {
	text, err := textfile.YAML(text)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	d := yaml.NewDecoder(bytes.NewReader(text))
	var doc, more yaml.Node
	if err := d.Decode(&doc); err != nil {
		if errors.Is(err, io.EOF) {
			return nothingSet(name, text)
		}
		return syntaxError(name, text, err)
	}
	if err := d.Decode(&more); !errors.Is(err, io.EOF) {
		return fmt.Errorf("%s: the file must contain only one YAML document", name)
	}
	r := &reader{name: name, leaves: map[string]leaf{}, keys: map[string][]string{}, sources: sources}
	r.know(leaves(c))
	root := doc.Content[0]
	if root.Kind == yaml.ScalarNode && root.Tag == "!!null" {
		return nothingSet(name, text)
	}
	r.section("", root)
	return errors.Join(r.errs...)
}

// nothingSet judges a file without a key: one that has comments was meant so.
func nothingSet(name string, text []byte) error {
	if bytes.IndexByte(text, '#') >= 0 {
		return nil
	}
	return fmt.Errorf("%s: %w", name, errEmpty)
}

// know adds leaves to those that the file may set.
func (r *reader) know(all []leaf) {
	for _, l := range all {
		r.leaves[l.path] = l
		r.addKey(l.path)
	}
}

// addKey notes each part of the path as a name below its section.
func (r *reader) addKey(path string) {
	for {
		i := strings.LastIndexByte(path, '.')
		section, name := "", path
		if i >= 0 {
			section, name = path[:i], path[i+1:]
		}
		if contains(r.keys[section], name) || strings.HasSuffix(name, "]") {
			return // known, or an item of a list, which has no name
		}
		r.keys[section] = append(r.keys[section], name)
		if i < 0 {
			return
		}
		path = section
	}
}

func (r *reader) bad(n *yaml.Node, format string, args ...any) {
	r.errs = append(r.errs, fmt.Errorf("%s:%d:%d: "+format, append([]any{r.name, n.Line, n.Column}, args...)...))
}

func (r *reader) section(path string, n *yaml.Node) {
	n = typed.Follow(n)
	if n.Kind != yaml.MappingNode {
		if n.Tag == "!!null" {
			return // "tls:" with nothing below it
		}
		name := path
		if name == "" {
			name = "the file"
		}
		r.bad(n, "%s must be a mapping of keys to values", name)
		return
	}
	seen := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		full := key.Value
		if path != "" {
			full = path + "." + key.Value
		}
		if line, twice := seen[key.Value]; twice {
			r.bad(key, "duplicate key %q, already set in line %d", full, line)
			continue
		}
		seen[key.Value] = key.Line
		r.entry(path, full, key, value)
	}
}

func (r *reader) entry(section, full string, key, value *yaml.Node) {
	if l, ok := r.leaves[full]; ok {
		if m, ok := l.value.Addr().Interface().(mixed); ok && typed.Follow(value).Kind == yaml.MappingNode {
			m.enable()
			r.section(full, value)
			return
		}
		r.leaf(l, value)
		return
	}
	if _, ok := r.keys[full]; ok {
		r.section(full, value)
		return
	}
	if near := spelling.Nearest(key.Value, r.keys[section]); near != "" {
		r.bad(key, "unknown key %q: did you mean %q?", full, near)
		return
	}
	r.bad(key, "unknown key %q", full)
}

func (r *reader) leaf(l leaf, n *yaml.Node) {
	n = typed.Follow(n)
	var err error
	switch {
	case n.Kind == yaml.ScalarNode && n.Tag == "!!null":
		err = errors.New("has no value: set one or remove the key")
	case l.value.Kind() == reflect.Map:
		err = l.value.Addr().Interface().(*Fields).read(n)
	case n.Kind == yaml.SequenceNode && isStructs(l):
		r.structs(l, n)
	case isStructs(l):
		err = fmt.Errorf("must be a list of mappings, for example %s", l.exampleList())
	case isList(l) && n.Kind != yaml.MappingNode:
		err = l.readList(n)
	case n.Kind == yaml.ScalarNode:
		err = l.setScalar(n)
	case n.Kind == yaml.SequenceNode && takesMany(l):
		err = l.setMany(n)
	default:
		err = errors.New("must be a single value")
		if isList(l) {
			err = errors.New("must be a list: [a, b]")
		}
	}
	if err != nil {
		r.bad(n, "%s: %w", l.path, err)
		return
	}
	r.sources[l.path] = fmt.Sprintf("file %s:%d", r.name, n.Line)
}

// structs reads a list whose items are sections.
func (r *reader) structs(l leaf, n *yaml.Node) {
	items := reflect.MakeSlice(l.value.Type(), len(n.Content), len(n.Content))
	for i, e := range n.Content {
		prefix := fmt.Sprintf("%s[%d]", l.path, i)
		if typed.Follow(e).Kind != yaml.MappingNode {
			r.bad(e, "%s must be a mapping of keys to values", prefix)
			continue
		}
		r.know(leavesOf(prefix+".", items.Index(i)))
		r.section(prefix, e)
	}
	if items.Len() == 0 {
		items = reflect.Zero(items.Type()) // an empty list is none
	}
	l.value.Set(items)
}

// setStructs reads such a list from a variable or a flag, where it stands in
// one line of YAML.
func (l leaf) setStructs(text string) error {
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(text), &doc); err != nil {
		return errors.New(strings.TrimPrefix(err.Error(), "yaml: "))
	}
	r := &reader{name: "value", leaves: map[string]leaf{}, keys: map[string][]string{}, sources: map[string]string{}}
	if len(doc.Content) == 0 {
		l.value.SetZero()
		return nil
	}
	r.leaf(l, doc.Content[0])
	return errors.Join(r.errs...)
}

// exampleList shows the syntax of a list of sections in one line.
func (l leaf) exampleList() string {
	if l.path == "auth.chain" {
		return "[{type: builtin}]"
	}
	return fmt.Sprintf("[{%s: VALUE, ...}]", l.value.Type().Elem().Field(0).Tag.Get("key"))
}

func isStructs(l leaf) bool {
	return l.value.Kind() == reflect.Slice && l.value.Type().Elem().Kind() == reflect.Struct
}

// setScalar is setText but for YAML's own idea of a boolean.
func (l leaf) setScalar(n *yaml.Node) error {
	if _, isBool := l.value.Interface().(bool); isBool && n.Tag == "!!int" {
		return fmt.Errorf("%q is neither true nor false", n.Value)
	}
	return l.setText(n.Value)
}

// readList reads a list of words, or a single value that stands for one.
func (l leaf) readList(n *yaml.Node) error {
	items, err := typed.Words(n)
	if err != nil {
		return err
	}
	if len(items) == 0 && len(n.Content) > 0 && l.tag.Get("key") == "origins" {
		return errors.New("all items are empty, so any web page could connect: list an origin, or write []")
	}
	return l.setList(items)
}

// itemSeparator joins the items of a text key that was written as a list.
const itemSeparator = "\n"

// takesMany reports whether a text key may be a list, too. Unlike in other lists, an item may contain commas
// and spaces.
func takesMany(l leaf) bool { return l.tag.Get("many") == "true" }

func (l leaf) setMany(n *yaml.Node) error {
	var items []string
	if n.Decode(&items) != nil || len(items) != len(n.Content) || contains(items, "") {
		return errors.New("list items must be non-empty single values")
	}
	return l.setText(strings.Join(items, itemSeparator))
}

func isList(l leaf) bool {
	_, ok := l.value.Interface().([]string)
	return ok
}
