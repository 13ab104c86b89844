package manifest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/flotilla-mqtt/flotilla/session/acl"
)

// lineReader gives the YAML decoder at most one line at a time, and so knows how far it has read.
type lineReader struct {
	err   func() error // ends the reading
	rest  []byte
	lines int // that were read completely
}

func (r *lineReader) Read(p []byte) (int, error) {
	if err := r.err(); err != nil {
		return 0, err
	} else if len(r.rest) == 0 {
		return 0, io.EOF
	}
	part := r.rest[:min(len(p), len(r.rest))]
	if i := bytes.IndexByte(part, '\n'); i >= 0 {
		part, r.lines = part[:i+1], r.lines+1
	}
	r.rest = r.rest[len(part):]
	return copy(p, part), nil
}

// locate gives a syntax error the line up to which the text must be read to cause it. The decoder's own number is
// often the start of the enclosing list, which can be thousands of lines earlier. read is how many lines it has read.
func locate(ctx context.Context, text []byte, read int, cause error) error {
	ends := []int{0}
	for line := range bytes.Lines(text) {
		ends = append(ends, ends[len(ends)-1]+len(line))
	}
	number, message := splitLine(cause)
	named, _ := strconv.Atoi(number) // it has only digits
	// The error needs more than good lines, and at most bad ones. Each test parses the text again, so the likely lines
	// come first: the last ones that were read, and the named one, where an open quote begins.
	good, bad := 0, min(read+1, len(ends)-1)
	for likely := []int{bad - 2, bad - 1, bad - 3, named, named - 1, named + 1}; bad-good > 1 && ctx.Err() == nil; {
		n := (good + bad) / 2
		if len(likely) > 0 {
			n, likely = likely[0], likely[1:]
		}
		switch {
		case n <= good || n >= bad:
		case firstError(ctx, text[:ends[n]]).Error() == cause.Error():
			bad = n
		default:
			good = n
		}
	}
	return fmt.Errorf("line %d: %s%s", bad, message, acl.QuoteHint(text[ends[max(bad-1, 0)]:ends[bad]], cause))
}

// firstError returns io.EOF for a text without a syntax error.
func firstError(ctx context.Context, text []byte) error {
	for d := yaml.NewDecoder(&lineReader{err: ctx.Err, rest: text}); ; {
		if err := d.Decode(new(yaml.Node)); err != nil {
			return err
		}
	}
}

// jsonEscape matches a surrogate pair, or the start of any other escape sequence.
var jsonEscape = regexp.MustCompile(`(?i)\\ud[89ab]..\\ud[c-f]..|\\.`)

// convertJSONEscapes rewrites the escape sequences of a JSON text, because the YAML decoder refuses \/ and
// surrogate pairs.
func convertJSONEscapes(text []byte) []byte {
	if !json.Valid(text) {
		return text
	}
	return jsonEscape.ReplaceAllFunc(text, func(escape []byte) []byte {
		var s string
		if json.Unmarshal([]byte(`"`+string(escape)+`"`), &s) != nil {
			return escape // \u without its digits
		}
		return fmt.Appendf(nil, `\U%08x`, []rune(s)[0])
	})
}
