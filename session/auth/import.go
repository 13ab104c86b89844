package auth

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/flotilla-mqtt/flotilla/transport/textfile"
)

// maxProblems is how many bad entries an import names.
const maxProblems = 20

// Imported is what a file of users holds.
type Imported struct {
	Users []ImportedUser
	// Bad counts the entries that cannot be used. Problems names the places of the first ones, and never
	// shows what stands there.
	Bad      int
	Problems []error
	// Superusers counts the users for which EMQX asks no rules. Here they need a rule.
	Superusers int

	seen map[string]bool
}

// ImportedUser is a name with a hash that CheckHash accepts.
type ImportedUser struct{ Name, Hash string }

// Import reads a users file, a password_file of mosquitto, or the CSV or JSON of EMQX. The text tells which
// one it is. An error means that nothing of it can be used.
func Import(text []byte, scheme EMQXScheme) (*Imported, error) {
	im := &Imported{seen: make(map[string]bool)}
	first, _, _ := bytes.Cut(bytes.TrimSpace(text), []byte("\n"))
	inside, list := bytes.CutPrefix(bytes.TrimSpace(text), []byte("["))
	inside = bytes.TrimSpace(inside)
	var err error
	switch {
	case list && (len(inside) == 0 || inside[0] == '{' || inside[0] == ']'):
		err = im.readJSON(text, scheme)
	case bytes.Contains(first, []byte("user_id")) && !bytes.ContainsAny(first, ":#"):
		err = im.readCSV(text, scheme)
	default:
		im.readLines(text)
	}
	if err == nil && len(im.Users)+im.Bad == 0 {
		err = errors.New("it has no users")
	}
	return im, err
}

// readLines reads lines of name:hash.
func (im *Imported) readLines(text []byte) {
	for n, line := range textfile.Lines(text) {
		for line != "" && line[0] != '#' {
			name, hash, ok := strings.Cut(line, ":")
			hash, line = strings.TrimSpace(hash), ""
			if v, behind, err := parseVerifier(hash); err == nil { // a users file may have more in a line
				hash, line = v.String(), strings.TrimSpace(behind)
			}
			err := errors.New("it is not name:hash")
			if ok {
				err = im.add(strings.TrimSpace(name), hash)
			}
			im.note("line", n, err)
		}
	}
}

func (im *Imported) add(name, hash string) error {
	if err := CheckBuiltinName(name); err != nil {
		return err
	}
	if err := CheckHash(hash); err != nil {
		return err
	}
	if im.seen[name] {
		return errors.New("the name stands in an earlier place, too")
	}
	im.seen[name] = true
	im.Users = append(im.Users, ImportedUser{name, hash})
	return nil
}

// note counts the problem of an entry, if it has one.
func (im *Imported) note(place string, n int, err error) {
	if err == nil {
		return
	}
	if im.Bad++; im.Bad <= maxProblems {
		im.Problems = append(im.Problems, fmt.Errorf("%s %d: %w", place, n, err))
	}
}
