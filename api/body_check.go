package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/validation"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// valueBytes and objectBytes estimate the memory of a decoded value and of a decoded object, without their text.
const valueBytes, objectBytes = 48, 320

// bodyCheck compares JSON with its schema without decoding it. It follows lists and objects itself, and leaves all
// other values to huma. It stops at maxProblemErrors, and at the first item that a list must not have.
type bodyCheck struct {
	types huma.Registry
	rest  []byte // the part of the text that is not checked yet
	path  *huma.PathBuffer

	errors  []view.ProblemDetail
	stopped bool
	decoded int // the estimated memory of the values so far
}

// checkBody returns what is wrong with a body, which must be valid JSON. If nothing is, decoded is the memory that its
// values take in addition to their text.
func checkBody(types huma.Registry, schema *huma.Schema, body []byte) (decoded int, _ []view.ProblemDetail) {
	c := bodyCheck{types: types, rest: body, path: huma.NewPathBuffer([]byte("body"), len("body"))}
	c.value(schema)
	return c.decoded, c.errors
}

func (c *bodyCheck) fail(message string, value any) {
	if !c.stopped {
		c.errors = append(c.errors, view.ProblemDetail{Location: c.path.String(), Message: message, Value: value})
		c.stopped = len(c.errors) == maxProblemErrors
	}
}

// next moves to the next value, name or closing bracket, and returns its first byte.
func (c *bodyCheck) next() byte {
	for c.rest[0] <= ' ' || c.rest[0] == ',' || c.rest[0] == ':' {
		c.rest = c.rest[1:]
	}
	return c.rest[0]
}

// more reports whether the current list or object has a further element, and leaves it otherwise.
func (c *bodyCheck) more() bool {
	if c.stopped {
		return false
	}
	if b := c.next(); b != ']' && b != '}' {
		return true
	}
	c.rest = c.rest[1:]
	return false
}

// token consumes a string, a number, a boolean or null.
func (c *bodyCheck) token() []byte {
	n := 1
	if c.next() == '"' {
		for ; c.rest[n] != '"'; n++ {
			if c.rest[n] == '\\' {
				n++
			}
		}
		n++
	} else if n = bytes.IndexAny(c.rest, ",]} \t\r\n"); n < 0 {
		n = len(c.rest)
	}
	token := c.rest[:n]
	c.rest = c.rest[n:]
	return token
}

// skip consumes a value that needs no check.
func (c *bodyCheck) skip() {
	for depth := 0; ; {
		switch c.next() {
		case '{', '[':
			c.rest, c.decoded, depth = c.rest[1:], c.decoded+objectBytes, depth+1
		case '}', ']':
			c.rest, depth = c.rest[1:], depth-1
		default:
			c.token()
			c.decoded += valueBytes
		}
		if depth == 0 {
			return
		}
	}
}

func (c *bodyCheck) value(s *huma.Schema) {
	first := c.next()
	switch s = c.resolve(s, first); {
	case s.Type == "", first == '"' && anyString(s):
		c.skip()
	case first == '{' && s.Type == huma.TypeObject:
		c.object(s)
	case first == '[' && s.Type == huma.TypeArray:
		c.list(s)
	case first == '{' || first == '[':
		c.skip()
		c.validate(s, struct{}{}) // has no type of JSON, so huma names the expected one
	default:
		c.scalar(s)
	}
}

func (c *bodyCheck) scalar(s *huma.Schema) {
	c.decoded += valueBytes
	token := c.token()
	var v any
	if s.Type == huma.TypeString && token[0] == '"' && len(token) > maxProblemText && len(s.Enum) == 0 && bytes.IndexByte(token, '\\') < 0 {
		v = token[1 : len(token)-1] // huma takes bytes for a string, so a payload is not copied
	} else if json.Unmarshal(token, &v) != nil {
		c.fail("the number is out of range", nil)
		return
	}
	c.validate(s, v)
}

// resolve follows a reference. The only choice that a body may offer is between an object and a list, in this order.
func (c *bodyCheck) resolve(s *huma.Schema, first byte) *huma.Schema {
	if len(s.OneOf) > 0 && first == '[' {
		s = s.OneOf[1]
	} else if len(s.OneOf) > 0 {
		s = s.OneOf[0]
	}
	for s.Ref != "" {
		s = c.types.SchemaFromRef(s.Ref)
	}
	return s
}

// anyString reports whether every string fits a schema.
func anyString(s *huma.Schema) bool {
	return s.Type == huma.TypeString && s.MinLength == nil && s.MaxLength == nil && len(s.Enum) == 0 &&
		s.Pattern == "" && s.Format == "" && s.ContentEncoding == ""
}

func (c *bodyCheck) validate(s *huma.Schema, v any) {
	var result huma.ValidateResult
	huma.Validate(c.types, s, c.path, huma.ModeWriteToServer, v, &result)
	for _, err := range result.Errors {
		if d, ok := errors.AsType[*huma.ErrorDetail](err); ok {
			c.fail(d.Message, shortValue(v))
		}
	}
}

func (c *bodyCheck) list(s *huma.Schema) {
	c.rest, c.decoded = c.rest[1:], c.decoded+valueBytes
	n := 0
	for ; c.more(); n++ {
		if s.MaxItems != nil && n == *s.MaxItems {
			c.fail(fmt.Sprintf(validation.MsgExpectedMaxItems, n), nil)
			c.stopped = true
			return
		}
		c.path.PushIndex(n)
		c.value(s.Items)
		c.path.Pop()
	}
	if s.MinItems != nil && n < *s.MinItems {
		c.fail(fmt.Sprintf(validation.MsgExpectedMinItems, *s.MinItems), nil)
	}
}

func (c *bodyCheck) object(s *huma.Schema) {
	c.rest, c.decoded = c.rest[1:], c.decoded+objectBytes
	missing := slices.Clone(s.Required)
	for c.more() {
		written := c.name()
		name, member := propertyOf(s, written)
		missing = slices.DeleteFunc(missing, func(m string) bool { return m == name })
		c.path.Push(shortText(name))
		other, isMap := s.AdditionalProperties.(*huma.Schema)
		switch {
		case member != nil && c.next() == 'n' && (s.Nullable || !slices.Contains(s.Required, name)):
			c.skip() // null is the same as an omitted member
		case member != nil:
			c.value(member)
		case isMap:
			c.decoded += valueBytes // for the name
			c.value(other)
		default:
			if allowed, stated := s.AdditionalProperties.(bool); stated && !allowed {
				c.fail(validation.MsgUnexpectedProperty, nil)
			}
			c.skip()
		}
		c.path.Pop()
	}
	for _, name := range missing {
		c.fail(fmt.Sprintf(validation.MsgExpectedRequiredProperty, name), nil)
	}
}

// name consumes the name of a member.
func (c *bodyCheck) name() string {
	token := c.token()
	if bytes.IndexByte(token, '\\') < 0 {
		return string(token[1 : len(token)-1])
	}
	var name string
	_ = json.Unmarshal(token, &name) // the text is valid
	return name
}

// propertyOf finds a member as encoding/json does, which ignores case. The schema is nil if there is none.
func propertyOf(s *huma.Schema, written string) (name string, _ *huma.Schema) {
	if member := s.Properties[written]; member != nil {
		return written, member
	}
	for name, member := range s.Properties {
		if strings.EqualFold(name, written) {
			return name, member
		}
	}
	return written, nil
}
