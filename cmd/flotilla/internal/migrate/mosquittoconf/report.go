package mosquittoconf

import (
	"fmt"
	"slices"
	"strings"
)

// Outcome says what became of a directive. A greater one needs more attention.
type Outcome int

// The outcomes. Wider and Invalid fail the conversion, and Narrower needs the user's consent.
const (
	NoEffect Outcome = iota + 1
	Carried
	NoEquivalent
	Ignored
	Narrower
	Wider
	Invalid
)

func (o Outcome) String() string {
	return [...]string{"unset", "no effect here", "carried over", "no equivalent", "ignored", "WOULD ALLOW LESS", "WOULD ALLOW MORE", "ERROR"}[o]
}

// Directive is one line of a configuration, or a default of Mosquitto, with what became of it.
type Directive struct {
	File    string // empty for a default
	Line    int
	Name    string
	Outcome Outcome
	Notes   []string

	value  string
	number int64 // of a number, a duration in seconds, or a boolean
	public bool  // whether the value is certainly no secret
}

// Place returns FILE:LINE, or "default".
func (d *Directive) Place() string {
	if d.File == "" {
		return "default"
	}
	return fmt.Sprintf("%s:%d", d.File, d.Line)
}

// String returns the directive without any value that could be a secret.
func (d *Directive) String() string {
	if !d.public {
		return d.Name
	}
	return strings.TrimSpace(d.Name + " " + d.value)
}

// report adds a note and keeps the greatest outcome. Like on, it accepts the nil of an absent directive.
func (d *Directive) report(o Outcome, format string, args ...any) {
	if d == nil {
		return
	}
	d.Outcome = max(d.Outcome, o)
	if note := fmt.Sprintf(format, args...); note != "" && !slices.Contains(d.Notes, note) {
		d.Notes = append(d.Notes, note)
	}
}

// otherwise reports a directive that has no outcome yet.
func (d *Directive) otherwise(o Outcome, note string) {
	if d != nil && d.Outcome == 0 {
		d.report(o, "%s", note)
	}
}

// on reports whether a boolean is true, or a number is positive.
func (d *Directive) on() bool { return d != nil && d.number > 0 }

// is reports whether the directive is present with this value.
func (d *Directive) is(value string) bool { return d != nil && d.value == value }
