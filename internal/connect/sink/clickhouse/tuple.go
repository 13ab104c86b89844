package clickhouse

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const quotedName = "`(?:[^`\\\\]|\\\\.)*`"

var (
	punctuation = regexp.MustCompile(`[(),]|` + memberPattern.String() + "|" + quotedName)
	elementName = regexp.MustCompile(`^(\w+|` + quotedName + `) `)
	unquoteName = strings.NewReplacer(`\\`, `\`, "\\`", "`", "`", "")
)

// cutArgument cuts the arguments of a type at the first comma outside parentheses and quotes.
func cutArgument(arguments string) (first, rest string) {
	depth := 0
	for _, at := range punctuation.FindAllStringIndex(arguments, -1) {
		switch c := arguments[at[0]]; {
		case c == '(':
			depth++
		case c == ')':
			depth--
		case c == ',' && depth == 0:
			return strings.TrimSpace(arguments[:at[0]]), strings.TrimSpace(arguments[at[1]:])
		}
	}
	return strings.TrimSpace(arguments), ""
}

// tuple has a name for every element, or for none.
type tuple struct {
	names    []string
	elements []encoder
}

func (c *column) tupleOf(arguments string) (t tuple) {
	for arguments != "" {
		var kind string
		kind, arguments = cutArgument(arguments)
		if match := elementName.FindStringSubmatch(kind); match != nil {
			t.names, kind = append(t.names, unquoteName.Replace(match[1])), kind[len(match[0]):]
		}
		t.elements = append(t.elements, c.encoderOf(kind))
	}
	return t
}

// encode keeps a list a list, because old servers read only that, and current ones need a map for a named tuple.
func (t tuple) encode(b []byte, v any) (_ []byte, err error) {
	if entries, ok := decoded[map[string]any](v); ok && len(t.names) > 0 {
		return t.encodeMap(b, entries)
	}
	list, ok := decoded[[]any](v)
	if !ok || len(list) != len(t.elements) {
		return nil, fmt.Errorf("the value is not a tuple of %d elements", len(t.elements))
	}
	b = append(b, '[')
	for i, element := range t.elements {
		if i > 0 {
			b = append(b, ',')
		}
		if b, err = element(b, list[i]); err != nil {
			return nil, fmt.Errorf("element %d: %w", i, err)
		}
	}
	return append(b, ']'), nil
}

// encodeMap rejects unknown and missing keys. The server would drop the former and store zero for the latter.
func (t tuple) encodeMap(b []byte, entries map[string]any) (_ []byte, err error) {
	for name := range entries {
		if !slices.Contains(t.names, name) {
			return nil, fmt.Errorf("the tuple has no element %.40q", name)
		}
	}
	b = append(b, '{')
	for i, name := range t.names {
		if i > 0 {
			b = append(b, ',')
		}
		if b, err = t.elements[i](append(appendString(b, name), ':'), entries[name]); err != nil {
			return nil, fmt.Errorf("element %s: %w", name, err)
		}
	}
	return append(b, '}'), nil
}
