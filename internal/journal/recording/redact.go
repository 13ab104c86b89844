package recording

import "strings"

// WithoutJWT replaces everything in s that has the form of a JWT, or of the beginning of one: the base64url
// encoding of a JSON object, followed by a dot. Clients put tokens into almost any field.
func WithoutJWT(s string) string {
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

// UserName returns a user name without any JWT, and without the query string in which the SDKs of cloud brokers
// send credentials.
func UserName(name string) string {
	if before, _, found := strings.Cut(name, "?"); found {
		name = before + "?(hidden)"
	}
	return WithoutJWT(name)
}
