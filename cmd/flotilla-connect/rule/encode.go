package rule

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"
)

// Raw is a payload that nobody has looked into. It reaches its target byte for byte.
type Raw []byte

// IsJSON reports whether the payload is one JSON value.
func (r Raw) IsJSON() bool { return json.Valid(r) && utf8.Valid(r) }

// MarshalJSON embeds JSON as it is, and other text as a string.
func (r Raw) MarshalJSON() ([]byte, error) {
	switch {
	case r.IsJSON():
		return r, nil
	case utf8.Valid(r):
		return JSON(string(r))
	default:
		return nil, errors.New(`the payload is binary: "payload: bytes" writes it as base64`)
	}
}

// Decode reads JSON. Whole numbers become integers, so that 64 bits stay exact.
func (r Raw) Decode() (any, error) {
	var v any
	text := bytes.TrimPrefix(r, []byte("\ufeff"))
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	err := dec.Decode(&v)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the payload is not JSON: %w", err)
	case len(bytes.TrimSpace(text[dec.InputOffset():])) > 0:
		return nil, errors.New("the payload is not JSON: text follows its first value")
	case !utf8.Valid(text):
		return nil, errors.New("the payload is not JSON: it is not UTF-8")
	}
	return withNumbers(v), nil
}

func withNumbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		if n, err := strconv.Atoi(string(v)); err == nil {
			return n
		}
		f, _ := v.Float64() // too large a number is infinite, which JSON and Text refuse
		return f
	case []any:
		for i := range v {
			v[i] = withNumbers(v[i])
		}
	case map[string]any:
		for k := range v {
			v[k] = withNumbers(v[k])
		}
	}
	return v
}

// JSON writes a value in one line.
func JSON(v any) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	err := enc.Encode(v)
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
}

// Text writes text and bytes as they are, a time by RFC 3339, and all else as JSON.
func Text(v any) ([]byte, error) {
	switch v := v.(type) {
	case Raw:
		return v, nil
	case []byte:
		return v, nil
	case string:
		return []byte(v), nil
	case time.Time:
		return v.MarshalText()
	default:
		return JSON(v)
	}
}

// Embed puts a value into a JSON object. Binary data gets the key with _base64 behind it.
func Embed(object map[string]any, key string, v any) map[string]any {
	if r, ok := v.(Raw); ok && !utf8.Valid(r) {
		v = []byte(r)
	}
	if _, ok := v.([]byte); ok {
		key += "_base64"
	}
	object[key] = v
	return object
}
