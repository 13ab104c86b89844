package web

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

// The limits of all_fields.
const (
	maxFields         = 10_000
	maxFieldNameBytes = 256
)

// fieldsOf returns the fields of a point: those of all_fields, and then those that the file lists.
func (x *Influx) fieldsOf(in *rule.Input) (fields map[string]any, err error) {
	fields = map[string]any{}
	if x.point.AllFields != nil {
		v, err := x.point.AllFields.Eval(in)
		if raw, ok := v.(rule.Raw); ok {
			v, err = raw.Decode()
		}
		if err != nil {
			return nil, err
		}
		if _, ok := v.(map[string]any); !ok {
			return nil, fmt.Errorf("all_fields needs a map, not %T", v)
		}
		if err := x.flatten(fields, "", v); err != nil {
			return nil, fmt.Errorf("all_fields: %w", err)
		}
	}
	for _, name := range x.fields {
		if fields[name], err = x.point.Fields[name].Eval(in); err != nil {
			return nil, err
		}
	}
	return fields, nil
}

// flatten joins the keys of nested maps, and the indexes of lists, with underscores.
func (x *Influx) flatten(fields map[string]any, name string, v any) error {
	switch {
	case v == nil || slices.Contains(x.point.Except, name):
		return nil
	case len(name) > maxFieldNameBytes:
		return fmt.Errorf("the name %.40q exceeds the limit of %d bytes", name, maxFieldNameBytes)
	}
	prefix := name
	if prefix != "" {
		prefix += "_"
	}
	switch v := v.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			if err := x.flatten(fields, prefix+key, v[key]); err != nil {
				return err
			}
		}
		return nil
	case []any:
		for i, item := range v {
			if err := x.flatten(fields, prefix+strconv.Itoa(i), item); err != nil {
				return err
			}
		}
		return nil
	}
	switch {
	case name == "time":
		return errors.New("InfluxDB does not allow a field named time: list it in except")
	case fields[name] != nil:
		return fmt.Errorf("two values have the name %s", name)
	case len(fields) == maxFields:
		return fmt.Errorf("the point exceeds the limit of %d fields", maxFields)
	}
	fields[name] = v
	return nil
}
