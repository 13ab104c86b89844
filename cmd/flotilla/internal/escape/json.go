package escape

import (
	"fmt"
	"strings"
	"unicode"
)

// Needed reports whether a character can move the cursor, reverse the text or begin a new line.
func Needed(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// JSON escapes the characters that JSON allows in a string, but that a terminal acts on or YAML
// forbids. The values stay the same.
func JSON(raw []byte) string {
	plain := 0 // most responses have only ASCII, and those with payloads are large
	for plain < len(raw) && raw[plain] < 0x7f {
		plain++
	}
	var b strings.Builder
	b.Grow(len(raw))
	b.Write(raw[:plain])
	for _, r := range string(raw[plain:]) {
		if r >= 0x7f && (Needed(r) || r == 0xfffe || r == 0xffff) {
			_, _ = fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
