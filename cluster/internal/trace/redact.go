package trace

import (
	"strings"
	"unicode/utf8"
)

const (
	// hidden stands for a value that a trace does not show.
	hidden = "(hidden)"
	// maxNameBytes bounds a client ID, a topic or a filter in a record, and maxValueBytes any other text.
	maxNameBytes, maxValueBytes = 1024, 256
)

// text returns a copy of s that has at most about most bytes, and no JWT.
func text[T string | []byte](s T, most int) string {
	if len(s) <= most {
		return withoutJWT(strings.Clone(string(s)))
	}
	return withoutJWT(strings.Clone(string(wholeRunes(s, most)))) + "…"
}

// wholeRunes returns at most n bytes of s. It does not cut a UTF-8 sequence.
func wholeRunes[T string | []byte](s T, n int) T {
	if len(s) <= n {
		return s
	}
	for i := n; i >= 0 && i > n-utf8.UTFMax; i-- {
		if utf8.RuneStart(s[i]) {
			return s[:i]
		}
	}
	return s[:n]
}

// withoutJWT replaces everything in s that has the form of a JWT, or of the beginning of one: the base64url
// encoding of a JSON object, followed by a dot. Clients put tokens into almost any field.
func withoutJWT(s string) string {
	const prefix, shortestHeader = "eyJ", 16
	var b strings.Builder
	done := 0
	for at := 0; ; {
		i := strings.Index(s[at:], prefix)
		if i < 0 {
			break
		}
		start := at + i
		for at = start; at < len(s) && inJWT(s[at]); {
			at++
		}
		if strings.LastIndexByte(s[start:at], '.') >= shortestHeader {
			b.WriteString(s[done:start])
			b.WriteString("(a JWT)")
			done = at
		}
	}
	if done == 0 {
		return s
	}
	return b.String() + s[done:]
}

func inJWT(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.IndexByte("-_.=", c) >= 0
}

// userName returns a user name without the query string in which the SDKs of cloud brokers send credentials.
func userName(name string) string {
	if before, _, found := strings.Cut(name, "?"); found {
		name = before + "?" + hidden
	}
	return text(name, maxValueBytes)
}

// namesSecret reports whether the name of a user property suggests that its value is a credential.
func namesSecret(name string) bool {
	name = strings.ToLower(name)
	for word := range strings.FieldsSeq("auth token secret passw pwd credential signature cookie apikey api-key api_key") {
		if strings.Contains(name, word) {
			return true
		}
	}
	return false
}
