package textfile

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

// utf16Of is a text as some shells of Windows write it.
func utf16Of(text string, big bool) string {
	var b []byte
	for _, u := range utf16.Encode([]rune("\uFEFF" + text)) {
		if big {
			b = append(b, byte(u>>8), byte(u))
		} else {
			b = append(b, byte(u), byte(u>>8))
		}
	}
	return string(b)
}

func TestReadGivesOneTextHoweverItWasSaved(t *testing.T) {
	const want = "größe: 1\nb\n"
	for name, saved := range map[string]string{
		"plain":              want,
		"BOM":                "\xEF\xBB\xBF" + want,
		"a second BOM":       "\xEF\xBB\xBFgröße: 1\n\xEF\xBB\xBFb\n",
		"CRLF":               "größe: 1\r\nb\r\n",
		"CR":                 "größe: 1\rb\r",
		"UTF-16, low first":  utf16Of("größe: 1\r\nb\r\n", false),
		"UTF-16, high first": utf16Of(want, true),
	} {
		path := filepath.Join(t.TempDir(), "f")
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := Read(path, 100); err != nil || string(got) != want {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, want)
		}
	}
}

func TestReadRefusesByName(t *testing.T) {
	for name, c := range map[string]struct {
		saved string
		is    error
		text  string
	}{
		"too long":           {strings.Repeat("x", 101), ErrLong, "more than 100 bytes"},
		"UTF-32":             {"\xFF\xFE\x00\x00a\x00\x00\x00", ErrEncoding, "UTF-32"},
		"UTF-16 without BOM": {"a\x00b\x00", ErrEncoding, "save it again as UTF-8"},
		"half a character":   {"\xFF\xFEa\x00b", ErrEncoding, "UTF-16"},
	} {
		path := filepath.Join(t.TempDir(), "f")
		if err := os.WriteFile(path, []byte(c.saved), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := Read(path, 100)
		if !errors.Is(err, c.is) || !strings.Contains(err.Error(), c.text) || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: got %v; want %v, with %q and the path", name, err, c.is, c.text)
		}
	}
	if _, err := Read(filepath.Join(t.TempDir(), "none"), 100); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("no file: got %v", err)
	}
	if err := Valid([]byte("a\nM\xFCller\nb")); !errors.Is(err, ErrEncoding) || !strings.HasPrefix(err.Error(), "line 2:") {
		t.Errorf("Latin-1: got %v, want line 2", err)
	}
}
