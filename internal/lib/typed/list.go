package typed

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Error is the problem of one item of a list.
type Error struct {
	Line int
	Err  error
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// Line returns the line of the item that err is about, or else that of n.
func Line(n *yaml.Node, err error) int {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Line
	}
	return n.Line
}

var (
	// separator is a comma that separates items. A certificate's name has no space after its own commas, and escapes
	// those that have one.
	separator = regexp.MustCompile(`\\,|,(?:\s+|$)`)
	// strayDash matches the dash of an item that YAML has read as a part of the previous one.
	strayDash = regexp.MustCompile(`\s-`)
)

// List reads a list, or a single value that stands for one. An unquoted value is split at each comma that a space
// follows. It is refused if it could be one item as well as several.
func List(n *yaml.Node) ([]string, error) { return read(n, splitItems) }

// Words reads a list whose items contain neither commas nor spaces, so that these separate items even in quotes.
func Words(n *yaml.Node) ([]string, error) {
	return read(n, func(item *yaml.Node, _ bool) ([]string, error) { return Split(item.Value), nil })
}

// read gives split each value of n. bare means that the value is not written as an item of a list.
func read(n *yaml.Node, split func(item *yaml.Node, bare bool) ([]string, error)) ([]string, error) {
	n = Follow(n)
	items, bare := n.Content, n.Kind != yaml.SequenceNode
	if bare {
		items = []*yaml.Node{n}
	}
	var all []string
	for _, item := range items {
		item = Follow(item)
		var parts []string
		var err error
		switch {
		case item.Kind != yaml.ScalarNode:
			err = errors.New("list items must be single values")
		case !isQuoted(item) && (strayDash.MatchString(item.Value) || bare && strings.HasPrefix(item.Value, "-")):
			err = fmt.Errorf("%.200q is read as one value: indent the items of a list equally, with a space after each dash, "+
				"or put the value in quotes", item.Value)
		default:
			parts, err = split(item, bare)
		}
		if err != nil {
			return nil, &Error{item.Line, err}
		}
		all = append(all, parts...)
	}
	return all, nil
}

func splitItems(item *yaml.Node, bare bool) ([]string, error) {
	text, err := Text(item)
	if err != nil || isQuoted(item) {
		return []string{text}, err
	}
	var parts []string
	start := 0
	for _, m := range separator.FindAllStringIndex(text, -1) {
		if text[m[0]] == ',' {
			parts, start = append(parts, strings.TrimSpace(text[start:m[0]])), m[1]
		}
	}
	parts = append(parts, text[start:])
	// A certificate's name, such as CN=pump 7,O=Acme, is one item.
	isName := strings.Contains(text, "=")
	unclear := func(part string) bool {
		return part == "" || part != strings.Trim(part, `"'`+typographic) || strings.Contains(part, "\n") ||
			strings.HasSuffix(part, "]") && !strings.Contains(part, "[") || bare && !isName && strings.ContainsAny(part, ", \t")
	}
	if isName && len(parts) > 1 || slices.ContainsFunc(parts, unclear) {
		return nil, fmt.Errorf("%.200q is ambiguous: write a list as [a, b], and put a single value in quotes", text)
	}
	return parts, nil
}

// Split splits text at commas and spaces. It may have the brackets of a YAML list around it. Nothing between two commas
// gives an empty item, because a variable in that place was probably not set.
func Split(text string) []string {
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") {
		text = text[1 : len(text)-1]
	}
	if strings.TrimSpace(text) == "" {
		return nil
	}
	var items []string
	for part := range strings.SplitSeq(text, ",") {
		words := strings.Fields(part)
		if len(words) == 0 {
			words = []string{""}
		}
		items = append(items, words...)
	}
	return items
}
