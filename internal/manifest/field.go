package manifest

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/lib/bytesize"
	"github.com/flotilla-mqtt/flotilla/internal/lib/timerange"
	"github.com/flotilla-mqtt/flotilla/internal/lib/typed"
)

// field binds a key to a pointer. One list of fields serves to parse, export and compare an object.
type field struct {
	key   string
	value any
}

type (
	seconds uint32
	size    uint64
)

func (f field) elem() reflect.Value { return reflect.ValueOf(f.value).Elem() }

func (f field) empty() bool { return f.elem().IsZero() || f.text() == "[]" }

// text returns the value in YAML.
func (f field) text() string {
	switch v := f.value.(type) {
	case *string:
		return quote(*v)
	case *[]string:
		words := make([]string, len(*v))
		for i, w := range *v {
			words[i] = quote(w)
		}
		return "[" + strings.Join(words, ", ") + "]"
	case **bool:
		return strconv.FormatBool(*v != nil && **v)
	case *seconds:
		return withUnit(uint64(*v), []uint64{86400, 3600, 60, 1}, "d", "h", "m", "s")
	case *size:
		return withUnit(uint64(*v), []uint64{1 << 30, 1 << 20, 1 << 10}, "GiB", "MiB", "KiB")
	}
	return fmt.Sprint(f.elem())
}

func withUnit(n uint64, factors []uint64, units ...string) string {
	for i, factor := range factors {
		if n > 0 && n%factor == 0 {
			return fmt.Sprint(n/factor, units[i])
		}
	}
	return fmt.Sprint(n)
}

var plainWord = regexp.MustCompile(`^[A-Za-z][\w.-]*$`)

// quote also quotes the words that YAML 1.1 reads as booleans, because Helm uses that version.
func quote(s string) string {
	if plainWord.MatchString(s) && !strings.Contains(" null true false yes no on off y n ", " "+strings.ToLower(s)+" ") {
		return s
	}
	return strconv.Quote(s)
}

// set parses a value that is not a list.
func (f field) set(text string) error {
	switch v := f.value.(type) {
	case *string:
		*v = text
	case *bool:
		var err error
		*v, err = typed.Bool(text)
		return err
	case **bool: // it is nil if the key is omitted
		*v = new(bool)
		return field{f.key, *v}.set(text)
	case *size:
		n, err := bytesize.Parse(text)
		if *v = size(n); n > maxNumber {
			return fmt.Errorf("%s is too large: use 0 for no limit", text)
		}
		return err
	case *seconds:
		n, err := timerange.ParseSeconds(text)
		*v = seconds(n)
		return err
	default:
		n, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return fmt.Errorf("%q is not a number from 0 to 4294967295", text)
		}
		f.elem().Set(reflect.ValueOf(n).Convert(f.elem().Type()))
	}
	return nil
}

// lines returns "key: value" for the fields that are set. A stream must always state its max_age.
func lines(fields []field) (out []string) {
	for _, f := range fields {
		if !f.empty() || f.key == "max_age" {
			out = append(out, f.key+": "+f.text())
		}
	}
	return out
}

// differences compares two objects of the same type.
func differences(have, want []field) (out []string) {
	for i, f := range want {
		if old := have[i].text(); old != f.text() {
			out = append(out, f.key+": "+old+" -> "+f.text())
		}
	}
	return out
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func sortedSet(words []string) []string { return slices.Compact(slices.Sorted(slices.Values(words))) }
