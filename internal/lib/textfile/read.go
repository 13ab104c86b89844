package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var (
	// ErrLong means that a file has more bytes than its reader allows.
	ErrLong = errors.New("the file is too large")
	// ErrEncoding means that a file is no text, or not in an encoding that is read.
	ErrEncoding = errors.New("the file is not UTF-8 text")
)

const (
	bom     = "\uFEFF"
	bomLE   = "\xFF\xFE"
	bomBE   = "\xFE\xFF"
	bom32LE = "\xFF\xFE\x00\x00"
	bom32BE = "\x00\x00\xFE\xFF"
)

// Read returns the text of a file of at most most bytes: see Decode. Errors name the file.
func Read(path string, most int) ([]byte, error) {
	saved, err := Bytes(path, most)
	if err != nil {
		return nil, err
	}
	text, err := Decode(saved)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// Bytes returns a file as it was saved, if it has at most most bytes. Errors name the file.
func Bytes(path string, most int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	b, err := io.ReadAll(io.LimitReader(f, int64(most)+1))
	if err == nil && len(b) > most {
		err = fmt.Errorf("%s: %w: more than %d bytes", path, ErrLong, most)
	}
	if err != nil {
		return nil, err
	}
	return b, nil
}

// Decode makes text of what was saved: in UTF-8, without byte order marks, with \n at the end of each line.
// Bytes that are not UTF-8 stay, because they may stand where nobody looks, in a comment; see Valid.
func Decode(saved []byte) ([]byte, error) {
	b, err := decode16(saved)
	if err != nil {
		return nil, err
	}
	if bytes.IndexByte(b, 0) >= 0 {
		return nil, fmt.Errorf("%w: it contains NUL bytes. If an editor wrote it, save it again as UTF-8", ErrEncoding)
	}
	// A mark that is not the first one comes from a file that was put behind another.
	b = bytes.ReplaceAll(b, []byte(bom), nil)
	b = bytes.ReplaceAll(b, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(b, []byte("\r"), []byte("\n")), nil
}

// decode16 decodes UTF-16, which its byte order mark tells from other text. Other bytes stay, except for the mark.
func decode16(b []byte) ([]byte, error) {
	switch {
	case bytes.HasPrefix(b, []byte(bom32LE)), bytes.HasPrefix(b, []byte(bom32BE)):
		return nil, fmt.Errorf("%w but UTF-32: save it again as UTF-8", ErrEncoding)
	case len(b)%2 != 0 && (bytes.HasPrefix(b, []byte(bomLE)) || bytes.HasPrefix(b, []byte(bomBE))):
		return nil, fmt.Errorf("%w but UTF-16 with a truncated last character: save it again as UTF-8", ErrEncoding)
	}
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), b)
	return text, err
}

// Valid returns an error that names the first line with bytes that are not UTF-8.
func Valid(text []byte) error {
	if utf8.Valid(text) {
		return nil
	}
	n := 1
	for line := range bytes.Lines(text) {
		if !utf8.Valid(line) {
			break
		}
		n++
	}
	return fmt.Errorf("line %d: %w: it contains a character in another encoding. Save it again as UTF-8", n, ErrEncoding)
}
