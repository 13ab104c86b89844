package textfile

import (
	"bytes"
	"errors"
	"iter"
	"strings"
	"unicode"
)

var (
	// ErrEmpty means that a file holds nothing but blanks.
	ErrEmpty = errors.New("the file is empty")
	// ErrSeveral means that a file holds more than the one word that is wanted.
	ErrSeveral = errors.New("the file holds more than one word")
)

// Lines gives the lines that are not empty, with their numbers and without the blanks at their ends.
func Lines(text []byte) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		n := 0
		for line := range bytes.Lines(text) {
			n++
			if line = bytes.TrimFunc(line, blank); len(line) > 0 && !yield(n, string(line)) {
				return
			}
		}
	}
}

// blank knows the blanks that nobody sees in an editor, too: no-break and zero-width ones.
func blank(r rune) bool { return unicode.IsSpace(r) || r == '\u200B' || r == '\u2060' || r == '\uFEFF' }

// Word returns the one word of a text: a token or a key. Quotes around it, which echo of Windows writes, are
// gone.
func Word(text []byte) (string, error) {
	w := strings.TrimFunc(string(text), blank)
	if n := len(w); n > 1 && w[0] == w[n-1] && (w[0] == '"' || w[0] == '\'') {
		w = strings.TrimFunc(w[1:n-1], blank)
	}
	switch {
	case w == "":
		return "", ErrEmpty
	case strings.ContainsFunc(w, blank):
		return "", ErrSeveral
	}
	return w, nil
}

// Secret returns the password that was saved: without a byte order mark, and without the line ends behind it.
// All other bytes count. It takes what Bytes returns, because a password need not be text.
func Secret(saved []byte) []byte {
	if text, err := decode16(saved); err == nil {
		saved = text
	}
	return bytes.TrimRight(bytes.TrimPrefix(saved, []byte(bom)), "\r\n")
}
