package auth

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

const (
	// MaxPSKBytes is the longest pre-shared key that RFC 4279 requires an implementation to support.
	MaxPSKBytes = 64
	// StrongPSKBytes is the shortest key that causes no warning. stunnel refuses shorter ones.
	StrongPSKBytes = 16
)

// ParsePSK decodes a pre-shared key in hexadecimal. Its errors show no part of the key.
func ParsePSK(text string) ([]byte, error) {
	key, err := hex.DecodeString(text)
	switch {
	case errors.Is(err, hex.ErrLength):
		return nil, errors.New("the pre-shared key has an odd number of hexadecimal digits")
	case err != nil:
		return nil, errors.New("the pre-shared key must consist of hexadecimal digits, without 0x or separators")
	case len(key) == 0:
		return nil, errors.New("the pre-shared key is empty")
	case len(key) > MaxPSKBytes:
		return nil, fmt.Errorf("the pre-shared key has %d bytes: at most %d are allowed", len(key), MaxPSKBytes)
	}
	return key, nil
}

// ImportPSKs reads a psk_file of mosquitto, which has lines of identity:key. The Hash of each user of the
// result is its key, as ParsePSK takes it. An error means that nothing of the file can be used.
func ImportPSKs(text []byte) (*Imported, error) {
	im := &Imported{seen: map[string]bool{}}
	short, firstShort := 0, 0
	for n, line := range textfile.Lines(text) {
		if line[0] == '#' {
			continue
		}
		key, err := im.addPSK(line)
		if im.note("line", n, err); err == nil && len(key) < StrongPSKBytes {
			if short++; short == 1 {
				firstShort = n
			}
		}
	}
	if short > 0 {
		im.warn("keys shorter than %d bytes: %d, the first in line %d. One recorded handshake is enough to guess "+
			"a short key, and stunnel refuses it", StrongPSKBytes, short, firstShort)
	}
	if len(im.Users)+im.Bad == 0 {
		return im, errors.New("it has no keys")
	}
	return im, nil
}

// addPSK splits a line as mosquitto does: it skips empty fields, trims blanks and reads two fields.
func (im *Imported) addPSK(line string) (key []byte, err error) {
	fields := strings.FieldsFunc(line, func(r rune) bool { return r == ':' })
	if len(fields) < 2 {
		return nil, errors.New("it is not identity:key")
	}
	name, digits := strings.TrimSpace(fields[0]), strings.TrimSpace(fields[1])
	if err := CheckBuiltinName(name); err != nil {
		return nil, err
	}
	if key, err = mosquittoKey(digits); err != nil && len(fields) > 2 {
		return nil, errors.New("an identity cannot contain a colon: select the tenant with --tenant")
	} else if err != nil {
		return nil, err
	}
	if im.seen[name] {
		return nil, errors.New("duplicate identity")
	}
	if len(fields) > 2 {
		im.warn("text after a second colon is ignored, as in mosquitto")
	}
	if len(digits)%2 != 0 {
		im.warn("a key with an odd number of digits is read as a number, as in mosquitto")
	}
	im.seen[name] = true
	im.Users = append(im.Users, ImportedUser{name, hex.EncodeToString(key)})
	return key, nil
}

// mosquittoKey decodes a key as mosquitto does: one zero byte for each leading 00, and the rest as a number.
// That differs from plain hexadecimal only for an odd number of digits.
func mosquittoKey(digits string) ([]byte, error) {
	if len(digits)%2 == 0 {
		return ParsePSK(digits)
	}
	number, err := ParsePSK("0" + digits)
	if err != nil {
		return nil, err
	}
	zeros := (len(digits) - len(strings.TrimLeft(digits, "0"))) / 2
	return ParsePSK(strings.Repeat("00", zeros) + hex.EncodeToString(bytes.TrimLeft(number, "\x00")))
}
