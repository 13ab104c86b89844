package backupstore

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

// ageMagic starts an age file that has no ASCII armor.
const ageMagic = "age-encryption.org/"

// maxArmorIndent is how much white space age accepts before the armor.
const maxArmorIndent = 1024

func isArmored(start []byte) bool {
	return bytes.HasPrefix(bytes.TrimSpace(start), []byte(armor.Header))
}

// Identities are the private keys that may open a backup.
type Identities []age.Identity

// ParseIdentities parses a file that age-keygen wrote. Its errors never quote the text.
func ParseIdentities(saved []byte) (Identities, error) {
	if isArmored(saved) || bytes.HasPrefix(saved, []byte(ageMagic)) {
		return nil, errors.New("the key file is itself encrypted: pipe it through age -d")
	}
	text, err := textfile.Decode(saved)
	if err != nil {
		return nil, err
	}
	var all Identities
	for n, line := range textfile.Lines(text) {
		if line == "" || line[0] == '#' {
			continue
		}
		parsed, err := age.ParseIdentities(strings.NewReader(line))
		if err != nil {
			return nil, fmt.Errorf("line %d is not a private key from age-keygen (AGE-SECRET-KEY-...)", n)
		}
		all = append(all, parsed...)
	}
	if len(all) == 0 {
		return nil, errors.New("it contains no private key")
	}
	return all, nil
}

// Decrypt returns the content of a file, and whether the file is encrypted. The first bytes decide that, not
// the name. The reader of an encrypted file returns io.EOF only if the file is complete and unchanged.
func (ids Identities) Decrypt(file io.Reader) (content io.Reader, encrypted bool, err error) {
	buffered := bufio.NewReader(file)
	start, err := buffered.Peek(maxArmorIndent + len(armor.Header))
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, false, err
	case isArmored(start):
		file = armor.NewReader(buffered)
	case bytes.HasPrefix(start, []byte(ageMagic)):
		file = buffered
	default:
		return buffered, false, nil
	}
	if len(ids) == 0 {
		return nil, true, ErrNoIdentity
	}
	content, err = age.Decrypt(file, ids...)
	if mismatch, wrong := errors.AsType[*age.NoIdentityMatchError](err); wrong {
		if slices.Contains(mismatch.StanzaTypes, "scrypt") {
			return nil, true, errors.New("the backup is encrypted with a passphrase: pipe it through age -d")
		}
		return nil, true, ErrWrongIdentity
	} else if errors.Is(err, ErrDownload) {
		return nil, true, err
	} else if err != nil {
		return nil, true, fmt.Errorf("the file is damaged or truncated: %w", err)
	}
	return content, true, nil
}
