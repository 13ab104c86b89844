package rule

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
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

// notANumber finds a JSON string, or what printf makes of a float that is not finite.
var notANumber = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[-+]?\b(?i:nan|inf|infinity)\b`)

// Repaired returns the payload without the mistakes that are common in the JSON of devices: a byte order mark
// and the NUL of a C string are removed, and nan and inf become null. It returns the payload as it is if that
// is valid JSON, or if the result is not.
func (r Raw) Repaired() Raw {
	if json.Valid(r) {
		return r
	}
	text := notANumber.ReplaceAllFunc(r.trimmed(), func(found []byte) []byte {
		if found[0] == '"' {
			return found
		}
		return []byte("null")
	})
	if !json.Valid(text) {
		return r
	}
	return text
}

func (r Raw) trimmed() Raw { return bytes.TrimRight(bytes.TrimPrefix(r, []byte("\ufeff")), "\x00") }

// Decode reads JSON, Repaired if need be. A number is an int or a float64, or a json.Number if neither of
// them would keep its value.
func (r Raw) Decode() (any, error) {
	v, err := r.trimmed().decode()
	if err != nil {
		if repaired := r.Repaired(); !bytes.Equal(repaired, r) {
			v, err = repaired.decode()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("the payload is not JSON: %w", err)
	}
	return v, nil
}

func (r Raw) decode() (any, error) {
	var v any
	dec := json.NewDecoder(bytes.NewReader(r))
	dec.UseNumber()
	err := dec.Decode(&v)
	switch {
	case err != nil:
		return nil, err
	case len(bytes.TrimSpace(r[dec.InputOffset():])) > 0:
		return nil, errors.New("unexpected data after the first value")
	case !utf8.Valid(r):
		return nil, errors.New("it is not UTF-8")
	}
	return withNumbers(v), nil
}

func withNumbers(v any) any {
	switch v := v.(type) {
	case json.Number:
		return number(v)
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

var errBinaryText = errors.New("JSON cannot hold text that is not UTF-8: keep such bytes as base64")

// hasBinaryText reports whether a value has a string whose bytes encoding/json would replace.
func hasBinaryText(v any) bool {
	switch v := v.(type) {
	case string:
		return !utf8.ValidString(v)
	case []any:
		return slices.ContainsFunc(v, hasBinaryText)
	case map[string]any:
		for key, item := range v {
			if !utf8.ValidString(key) || hasBinaryText(item) {
				return true
			}
		}
	}
	return false
}

// JSON writes a value in one line.
func JSON(v any) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	err := enc.Encode(v)
	if err == nil && bytes.Contains(b.Bytes(), []byte(`\ufffd`)) && hasBinaryText(v) {
		return nil, errBinaryText
	}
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
	if text, ok := v.(string); ok && !utf8.ValidString(text) {
		v = []byte(text)
	}
	if _, ok := v.([]byte); ok {
		key += "_base64"
	}
	object[key] = v
	return object
}
