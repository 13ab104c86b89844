package rule

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/expr-lang/expr"
	"go.yaml.in/yaml/v3"
)

// Value is what a key of a target holds. A text that begins with = is an expression, and == stands for a
// plain = at the start. A nil Value is null.
type Value struct {
	constant any
	// written is a single constant as the file has it, where YAML would read 010 as 8 and 2.10 as 2.1.
	written string
	line    int
	code    *expression
	members map[string]*Value
	items   []*Value
}

// UnmarshalYAML compiles the expressions of a value.
func (v *Value) UnmarshalYAML(n *yaml.Node) (err error) {
	// This also refuses aliases that contain themselves, which the recursion below would follow for ever.
	if err := n.Decode(&v.constant); err != nil {
		return err
	}
	v.written, v.line = n.Value, n.Line
	switch {
	case n.Kind == yaml.MappingNode:
		return n.Decode(&v.members)
	case n.Kind == yaml.SequenceNode:
		return n.Decode(&v.items)
	case n.Tag == "!!timestamp": // a version such as 2024-01-01 stays as it is written
		v.constant = n.Value
	case strings.HasPrefix(n.Value, "=="):
		v.constant, v.written = n.Value[1:], n.Value[1:]
	case strings.HasPrefix(n.Value, "="):
		v.code, err = compile(n.Value[1:], n.Line)
	case n.Tag == "!!binary":
		v.written = fmt.Sprint(v.constant)
	case n.Tag == "!!float" && json.Valid([]byte(n.Value)):
		if exact, ok := number(json.Number(n.Value)).(json.Number); ok {
			v.constant = exact
		}
	}
	return err
}

// Eval returns the value for a message.
func (v *Value) Eval(in *Input) (result any, err error) {
	switch {
	case v == nil:
		return nil, nil
	case v.code != nil && v.code.source == "payload":
		return in.whole()
	case v.code != nil:
		return v.code.eval(in)
	case v.members != nil:
		object := make(map[string]any, len(v.members))
		for _, k := range slices.Sorted(maps.Keys(v.members)) {
			if object[k], err = v.members[k].Eval(in); err != nil {
				return nil, err
			}
		}
		return object, nil
	case v.items != nil:
		list := make([]any, len(v.items))
		for i, item := range v.items {
			if list[i], err = item.Eval(in); err != nil {
				return nil, err
			}
		}
		return list, nil
	default:
		return v.constant, nil
	}
}

// Body is Eval for the key body, whose default is the payload, or the item of Each.
func (v *Value) Body(in *Input) (any, error) {
	switch {
	case v != nil:
		return v.present(in)
	case in.item != nil:
		return in.scope.Item, nil
	default:
		return in.whole()
	}
}

// Bytes is Body as Text writes it. A single constant stays as it is written.
func (v *Value) Bytes(in *Input) ([]byte, error) {
	if text, constant := v.Constant(); constant {
		return []byte(text), nil
	}
	body, err := v.Body(in)
	if err != nil {
		return nil, err
	}
	return Text(body)
}

// Name is Eval for a topic, a table or a path. A key that is not set has the fallback.
func (v *Value) Name(in *Input, fallback string) (string, error) {
	if v == nil {
		return fallback, nil
	}
	text, err := v.Bytes(in)
	return string(text), err
}

// present refuses nil, which is what a missing field gives.
func (v *Value) present(in *Input) (any, error) {
	result, err := v.Eval(in)
	if err == nil && result == nil && v.code != nil {
		err = fmt.Errorf("line %d: %s is nil", v.code.line, v.code.source)
	}
	return result, err
}

// Constant returns the text of a single value that is the same for all messages.
func (v *Value) Constant() (string, bool) {
	if v == nil || v.code != nil || v.members != nil || v.items != nil {
		return "", false
	}
	return v.written, true
}

// expressionLike finds the names of an expression, and the placeholders of other rule engines.
var expressionLike = regexp.MustCompile(`^(payload|topic|id|time|client)$|` +
	`^(payload|user|item|properties)\??\.\w|` +
	`^(payload|user|levels)\[|^\w+\((payload|topic|levels|time)\b|\$\{.+\}`)

// Warnings describes the constants of a value that look like an expression whose = was forgotten.
func (v *Value) Warnings() (all []string) {
	if v == nil {
		return nil
	}
	if text, constant := v.Constant(); constant && expressionLike.MatchString(text) {
		all = append(all, fmt.Sprintf("line %d: %s is sent as that text: an expression begins with =",
			v.line, text))
	}
	for _, inner := range slices.AppendSeq(slices.Clone(v.items), maps.Values(v.members)) {
		all = append(all, inner.Warnings()...)
	}
	return all
}

// Uses reports whether an expression of the value has a name.
func (v *Value) Uses(name string) bool {
	if v == nil {
		return false
	}
	inner := slices.AppendSeq(slices.Clone(v.items), maps.Values(v.members))
	return v.code != nil && v.code.names[name] ||
		slices.ContainsFunc(inner, func(v *Value) bool { return v.Uses(name) })
}

// Condition is the key where. A nil Condition holds for every message.
type Condition struct{ code *expression }

// UnmarshalYAML compiles the condition. A leading = is allowed.
func (c *Condition) UnmarshalYAML(n *yaml.Node) (err error) {
	// YAML takes a leading ! for a tag, and would hand over the opposite condition.
	if n.Kind != yaml.ScalarNode || n.Style&yaml.TaggedStyle != 0 {
		return fmt.Errorf("line %d: where is one expression: put it in quotes", n.Line)
	}
	source := strings.TrimPrefix(n.Value, "=")
	c.code, err = compile(source, n.Line, expr.AsBool())
	return err
}

// Holds evaluates the condition. An error is never false.
func (c *Condition) Holds(in *Input) (bool, error) {
	if c == nil {
		return true, nil
	}
	v, err := c.code.eval(in)
	holds, ok := v.(bool)
	if err == nil && !ok {
		err = fmt.Errorf("line %d: %s is %T, not true or false", c.code.line, c.code.source, v)
	}
	return holds, err
}

// Uses reports whether the condition has a name.
func (c *Condition) Uses(name string) bool { return c != nil && c.code.names[name] }
