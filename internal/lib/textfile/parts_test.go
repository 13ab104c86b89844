package textfile

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

func TestLinesHaveNumbersAndNoBlanksAtTheirEnds(t *testing.T) {
	var got []string
	for n, line := range Lines([]byte("a b \t\n\n \u00A0\n\u00A0c\u00A0\nd")) {
		got = append(got, fmt.Sprint(n, line))
	}
	if want := []string{"1a b", "4c", "5d"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWordIsTheOnlyOne(t *testing.T) {
	for saved, want := range map[string]string{
		"tok-en": "tok-en", "tok-en \n\n": "tok-en", "\u00A0tok-en\u200B\n": "tok-en", "\"tok-en\" \n": "tok-en", "\"": "\"",
	} {
		if got, err := Word([]byte(saved)); got != want || err != nil {
			t.Errorf("%q: got %q, %v; want %q", saved, got, err, want)
		}
	}
	for saved, want := range map[string]error{"": ErrEmpty, " \u00A0\n": ErrEmpty, "\"\"": ErrEmpty, "a\nb": ErrSeveral, "a\u00A0b": ErrSeveral} {
		if got, err := Word([]byte(saved)); !errors.Is(err, want) {
			t.Errorf("%q: got %q, %v; want %v", saved, got, err, want)
		}
	}
}

func TestSecretKeepsEveryByteOfThePassword(t *testing.T) {
	for saved, want := range map[string]string{
		" pass word \u00A0\r\n": " pass word \u00A0", "\xEF\xBB\xBFpw\n": "pw", utf16Of("pw\u00B2\r\n", false): "pw\u00B2",
		"\x00\xFFbinary": "\x00\xFFbinary", "": "", "a\rb\n": "a\rb",
	} {
		if got := Secret([]byte(saved)); string(got) != want {
			t.Errorf("%q: got %q, want %q", saved, got, want)
		}
	}
}
