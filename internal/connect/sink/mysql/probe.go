package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// Probe logs in, and checks the table, its columns and their types, its keys and the permissions.
func (s *Sink) Probe(ctx context.Context) (problems error) {
	if err := s.connect(ctx); err != nil {
		return err
	}
	name, constant := s.keys.Table.Constant()
	if !constant {
		sink.Unverified(ctx, "the table, because its name is an expression")
		return s.classify(s.checkDurability(ctx))
	}
	t, err := s.loadTable(ctx, name) // its INSERT without rows also fails for a required column that row lacks
	if err != nil {
		return s.classify(err)
	}
	var unknown []string
	for _, c := range t.columns {
		v, known := c.value.Example()
		if !known {
			unknown = append(unknown, fmt.Sprintf("%s (%s)", c.name, c.kind))
			continue
		}
		switch err := c.holds(v); {
		case err == nil:
		case c.value.ExampleMayDiffer():
			sink.Advise(ctx, "column %s (%s) cannot hold the value of a typical message: %v", c.name, c.kind, err)
		case v == nil: // the server does not show its triggers to every user
			sink.Advise(ctx, "column %s (%s) needs a trigger or an automatic value: %v", c.name, c.kind, err)
		default:
			problems = errors.Join(problems, s.unfit("column %s (%s): %w", c.name, c.kind, err))
		}
	}
	if len(t.ownKeys) == 0 {
		sink.Advise(ctx, "no unique key of %s identifies a message, so a duplicate is not recognized", t.name)
	}
	if unknown != nil {
		sink.Unverified(ctx, "the values of %s, which come from the message", strings.Join(unknown, ", "))
	}
	sink.Unverified(ctx, "any triggers, foreign keys and CHECK constraints, which only a row can test")
	return problems
}

// holds is convert, with the checks that are otherwise left to the server.
func (c *column) holds(v any) error {
	arg, err := c.convert(v)
	if err != nil {
		return err
	}
	switch arg := arg.(type) {
	case nil:
		if c.notNull && !c.serial {
			return errors.New("the value is nil, and the column is NOT NULL")
		}
	case []byte:
		if c.size > 0 && len(arg) > c.size {
			return fmt.Errorf("%.40q is too long", arg)
		}
	case string:
		if c.class == classText && c.size > 0 && utf8.RuneCountInString(arg) > c.size {
			return fmt.Errorf("%.40q is too long", arg)
		}
		whole, _, _ := strings.Cut(strings.TrimLeft(arg, "-0"), ".")
		if c.class == classDecimal && len(whole) > c.size-c.scale {
			return fmt.Errorf("%.40s is out of range", arg)
		}
	case int64:
		if !c.inRange(arg) {
			return fmt.Errorf("%d is out of range", arg)
		}
	}
	return nil
}

func (c *column) inRange(n int64) bool {
	bits := cmp.Or(map[string]int{"tinyint": 8, "smallint": 16, "mediumint": 24, "int": 32}[c.base], 64)
	if strings.Contains(c.kind, "unsigned") {
		return n>>bits == 0
	}
	return n>>(bits-1) == 0 || n>>(bits-1) == -1
}
