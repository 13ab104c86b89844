package clickhouse

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

// encoder appends a value as JSON. It fails if the column would hold a different value.
type encoder func(b []byte, v any) ([]byte, error)

type column struct {
	name, kind string
	value      *rule.Value
	encode     encoder
	// unchecked says that the type, or a part of it, is left to the server.
	unchecked bool
}

func newColumn(name, kind string, value *rule.Value) *column {
	c := &column{name: name, kind: kind, value: value}
	c.encode = c.encoderOf(kind)
	return c
}

func (c *column) appendField(b []byte, v any) ([]byte, error) {
	b, err := c.encode(append(appendString(b, c.name), ':'), v)
	if err != nil {
		return nil, fmt.Errorf("column %s (%.60s): %w", c.name, c.kind, err)
	}
	return b, nil
}

var integerType = regexp.MustCompile(`^(U?)Int(8|16|32|64|128|256)$`)

func (c *column) encoderOf(kind string) encoder {
	base, arguments, _ := strings.Cut(strings.TrimSuffix(kind, ")"), "(")
	first, second := cutArgument(arguments)
	size, _ := strconv.Atoi(first) // 0 if the type has no such number
	scale, _ := strconv.Atoi(second)
	if match := integerType.FindStringSubmatch(base); match != nil {
		bits, _ := strconv.Atoi(match[2])
		return fromText(integer(match[1] == "", bits))
	}
	switch base {
	case "LowCardinality":
		return c.encoderOf(arguments)
	case "SimpleAggregateFunction":
		return c.encoderOf(second)
	case "Nullable":
		return nullable(c.encoderOf(arguments))
	case "Array":
		return array(c.encoderOf(arguments))
	case "Map":
		return mapOf(c.encoderOf(first), c.encoderOf(second))
	case "Tuple":
		return c.tupleOf(arguments).encode
	case "Point":
		return c.tupleOf("Float64, Float64").encode
	case "String", "FixedString":
		return c.asWritten(fromText(sizedString(size)))
	case "Enum8", "Enum16":
		return c.asWritten(fromText(enum(arguments)))
	case "UUID":
		return fromText(appendUUID)
	case "Bool":
		return fromText(integer(false, 1))
	case "Float32":
		return float(32)
	case "Float64":
		return float(64)
	case "Decimal":
		return fromText(decimal(size, scale))
	case "Date", "Date32", "DateTime", "DateTime64":
		return fromText(instant(base))
	}
	c.unchecked = true
	return func(b []byte, v any) ([]byte, error) {
		if raw, ok := v.(rule.Raw); ok {
			v = raw.Repaired()
		}
		if v == nil && base != "Dynamic" && base != "Variant" {
			return nil, errNil
		}
		text, err := rule.JSON(v)
		return append(b, text...), err
	}
}

// asWritten keeps a constant such as 2.10 from being stored as 2.1.
func (c *column) asWritten(encode encoder) encoder {
	if text, constant := c.value.Constant(); constant {
		return func(b []byte, _ any) ([]byte, error) { return encode(b, text) }
	}
	return encode
}

func nullable(encode encoder) encoder {
	return func(b []byte, v any) ([]byte, error) {
		if v == nil {
			return append(b, "null"...), nil
		}
		return encode(b, v)
	}
}

// decoded returns a payload, or a value of another Go type such as []string, as a plain list or map.
func decoded[T any](v any) (T, bool) {
	if plain, ok := v.(T); ok {
		return plain, true
	}
	raw, isRaw := v.(rule.Raw)
	if !isRaw {
		raw, _ = rule.JSON(v) // after an error, the result is not a T
	}
	v, _ = raw.Decode()
	plain, ok := v.(T)
	return plain, ok
}

func array(item encoder) encoder {
	return func(b []byte, v any) (_ []byte, err error) {
		list, ok := decoded[[]any](v)
		if !ok {
			return nil, fmt.Errorf("the value is %T, not a list", v)
		}
		b = append(b, '[')
		for i := 0; i < len(list) && err == nil; i++ {
			if i > 0 {
				b = append(b, ',')
			}
			b, err = item(b, list[i])
		}
		return append(b, ']'), err
	}
}

func mapOf(key, value encoder) encoder {
	return func(b []byte, v any) (_ []byte, err error) {
		entries, ok := decoded[map[string]any](v)
		if !ok {
			return nil, fmt.Errorf("the value is %T, not a map", v)
		}
		b = append(b, '{')
		for i, name := range slices.Sorted(maps.Keys(entries)) {
			if i > 0 {
				b = append(b, ',')
			}
			if b, err = key(b, name); err != nil {
				return nil, err
			}
			if b, err = value(append(b, ':'), entries[name]); err != nil {
				return nil, err
			}
		}
		return append(b, '}'), nil
	}
}
