package message

import (
	"encoding/base64"
	"math"
	"strings"
	"unicode"
	"unicode/utf8"
)

// AddHeader appends a header of another protocol as a user property, with a binary value as base64. It omits a
// value that is too long for MQTT, and a header that would pass for the message's ID or publisher.
func (m *Message) AddHeader(name string, value []byte) {
	name, text := Line(name), string(value)
	if name == PropID || name == PropClient {
		return
	}
	if !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		name, text = name+"_base64", base64.StdEncoding.EncodeToString(value)
	}
	if len(text) <= math.MaxUint16 {
		m.Add(name, text)
	}
}
