package trace

import (
	"strings"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/internal/journal/recording"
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
		return recording.WithoutJWT(strings.Clone(string(s)))
	}
	return recording.WithoutJWT(strings.Clone(string(wholeRunes(s, most)))) + "…"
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
