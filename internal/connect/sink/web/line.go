package web

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

var (
	measurementEscapes = strings.NewReplacer(",", `\,`, " ", `\ `)
	nameEscapes        = strings.NewReplacer(",", `\,`, " ", `\ `, "=", `\=`)
	stringEscapes      = strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	// The versions of InfluxDB disagree about a backslash in front of a separator.
	doubtfulBackslash = regexp.MustCompile(`\\([, =]|$)`)
)

// line builds one point in InfluxDB's line protocol, and keeps the first error.
type line struct {
	text   []byte
	fields int
	err    error
}

func (l *line) fail(err error) {
	if l.err == nil {
		l.err = err
	}
}

func (l *line) name(before, name string, escapes *strings.Replacer) {
	if name == "" || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) ||
		strings.Contains(name, `\`) && doubtfulBackslash.MatchString(name) {
		l.fail(fmt.Errorf("the line protocol cannot carry the name or tag %q", name))
	}
	l.text = append(append(l.text, before...), escapes.Replace(name)...)
}

func (l *line) measurement(name string) {
	if strings.HasPrefix(name, "#") {
		l.fail(fmt.Errorf("the measurement %q would make the line a comment", name))
	}
	l.name("", name, measurementEscapes)
}

func (l *line) tag(name string, v any) {
	text, err := rule.Text(v)
	l.fail(err)
	if v != nil && len(text) > 0 {
		l.name(",", name, nameEscapes)
		l.name("=", string(text), nameEscapes)
	}
}

// field writes numbers as floats unless told otherwise: JSON says 20 and 20.5, and a field has one type.
func (l *line) field(name string, v any, integer bool) {
	if raw, ok := v.(rule.Raw); ok {
		var err error
		v, err = raw.Decode()
		l.fail(err)
	}
	if v == nil {
		return
	}
	before := ","
	if l.fields++; l.fields == 1 {
		before = " "
	}
	l.name(before, name, nameEscapes)
	text, err := rule.Text(v)
	l.fail(err)
	written, exact := v.(json.Number)
	switch r := reflect.ValueOf(v); {
	case integer:
		n, err := strconv.ParseInt(string(text), 10, 64)
		if err != nil {
			l.fail(fmt.Errorf("the field %s is not an integer: %s", name, text))
		}
		l.text = fmt.Appendf(l.text, "=%di", n)
	case r.CanInt() || r.CanUint() || exact && rule.IsInteger(written):
		if f, _ := strconv.ParseFloat(string(text), 64); strconv.FormatFloat(f, 'f', 0, 64) != string(text) {
			l.fail(fmt.Errorf("the field %s would be rounded from %s: list it in integers, or use string() or float()",
				name, text))
		}
		l.text = append(append(l.text, '='), text...)
	case exact || r.CanFloat() || r.Kind() == reflect.Bool:
		l.text = append(append(l.text, '='), text...)
	case !utf8.Valid(text):
		l.fail(fmt.Errorf("the field %s is binary", name))
	default:
		l.text = fmt.Appendf(l.text, `="%s"`, stringEscapes.Replace(string(text)))
	}
}

func (l *line) end(at time.Time) (string, error) {
	if l.fields == 0 {
		l.fail(errors.New("all fields are nil"))
	}
	if !time.Unix(0, at.UnixNano()).Equal(at) {
		l.fail(fmt.Errorf("InfluxDB cannot store the time %s", at))
	}
	return string(strconv.AppendInt(append(l.text, ' '), at.UnixNano(), 10)), l.err
}
