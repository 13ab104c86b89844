package rank

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// value is the value of a field. A field uses only one of the members.
type value struct {
	Number float64 `json:"n,omitempty"`
	Text   string  `json:"t,omitempty"`
}

func (a value) compare(b value) int {
	return cmp.Or(cmp.Compare(a.Number, b.Number), strings.Compare(a.Text, b.Text))
}

// field is a field of a T by which a list can be sorted and filtered.
type field[T any] struct {
	get    func(*T) value
	parse  func(string) (value, bool)
	expect string // describes what parse accepts; empty for text
}

func text[T any](get func(*T) string) field[T] {
	return field[T]{
		get:   func(x *T) value { return value{Text: get(x)} },
		parse: func(s string) (value, bool) { return value{Text: s}, true },
	}
}

func number[T any, N int | int64 | uint32 | uint64 | float64](get func(*T) N) field[T] {
	return field[T]{
		get: func(x *T) value { return value{Number: float64(get(x))} }, expect: "a number",
		parse: func(s string) (value, bool) {
			n, err := strconv.ParseFloat(s, 64)
			return value{Number: n}, err == nil && !math.IsNaN(n)
		},
	}
}

func boolean[T any](get func(*T) bool) field[T] {
	return field[T]{
		get: func(x *T) value { return value{Text: strconv.FormatBool(get(x))} }, expect: "true or false",
		parse: func(s string) (value, bool) { return value{Text: s}, s == "true" || s == "false" },
	}
}

// date compares microseconds, which a float64 holds exactly.
func date[T any](get func(*T) time.Time) field[T] {
	return field[T]{
		get: func(x *T) value { return value{Number: float64(get(x).UnixMicro())} }, expect: "an RFC 3339 time",
		parse: func(s string) (value, bool) {
			t, err := time.Parse(time.RFC3339, s)
			return value{Number: float64(t.UnixMicro())}, err == nil
		},
	}
}

// List describes the items of a list.
type List[T any] struct {
	name   string
	fields map[string]field[T]
	order  string   // the default of Selection.Sort
	search []string // the fields that Selection.Text is looked for in
	// identify returns what breaks ties. place tells apart two items with the same ID.
	identify func(*T) (id, place string)
}

func (l *List[T]) field(name, use string) (field[T], error) {
	f, ok := l.fields[name]
	if !ok {
		return f, view.Refuse(view.CodeInvalid, "%s cannot be %s by %q: use one of %s", l.name, use, name,
			strings.Join(slices.Sorted(maps.Keys(l.fields)), ", "))
	}
	return f, nil
}

// condition parses a filter such as inflight>=10.
func (l *List[T]) condition(filter string) (func(*T) bool, error) {
	at, op := strings.IndexAny(filter, "=!<>~"), ""
	for _, known := range []string{"!=", "<=", ">=", "=", "<", ">", "~"} {
		if at > 0 && strings.HasPrefix(filter[at:], known) {
			op = known
			break
		}
	}
	if op == "" {
		return nil, view.Refuse(view.CodeInvalid, "filter %q: expected a field, one of = != < <= > >= ~, and a value", filter)
	}
	name, operand := filter[:at], filter[at+len(op):]
	f, err := l.field(name, "filtered")
	if err != nil {
		return nil, err
	}
	if op == "~" {
		if f.expect != "" {
			return nil, view.Refuse(view.CodeInvalid, "filter %q: ~ applies only to text, and %s is %s", filter, name, f.expect)
		}
		return l.contains(operand, name), nil
	}
	want, ok := f.parse(operand)
	if !ok {
		return nil, view.Refuse(view.CodeInvalid, "filter %q: the value must be %s", filter, f.expect)
	}
	// holds has the result for an item that is less than, equal to and greater than the operand.
	holds := [3]bool{strings.ContainsAny(op, "<!"), op != "!=" && strings.Contains(op, "="), strings.ContainsAny(op, ">!")}
	return func(x *T) bool { return holds[f.get(x).compare(want)+1] }, nil
}

// contains selects the items that have a word in one of the named fields, ignoring case.
func (l *List[T]) contains(word string, names ...string) func(*T) bool {
	word = strings.ToLower(word)
	return func(x *T) bool {
		return slices.ContainsFunc(names, func(name string) bool {
			return strings.Contains(strings.ToLower(l.fields[name].get(x).Text), word)
		})
	}
}
