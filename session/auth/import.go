package auth

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/session/internal/dynsec"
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
	// WithoutPassword counts those among Bad that cannot log in with a password in their own broker either.
	WithoutPassword int
	// Superusers counts the users for which EMQX asks no rules. Here they need a rule.
	Superusers int
	// Groups and Disabled hold what the file says of its users, by user name.
	Groups   map[string][]string
	Disabled map[string]bool
	// Warnings name the columns, fields and options that were not used.
	Warnings []string

	opt  ImportOptions
	seen map[string]bool
	used map[string]bool // options that had an effect, by the name of their flag
}

// ImportOptions supply what a file does not say.
type ImportOptions struct {
	Scheme EMQXScheme
	// Namespace selects the users of one namespace of EMQX; "" selects those without one. If it is nil, a file
	// with namespaces is refused.
	Namespace *string
	// SaltEncoding is base64 or utf-8, for the PBKDF2 hashes of mosquitto-go-auth.
	SaltEncoding string
	// AnyClientID accepts clients that a dynamic-security.json binds to one client id, and drops the binding.
	AnyClientID bool
	// GroupsColumn imports the column groups of a CSV file or a JSON list.
	GroupsColumn bool
}

// errFormat lists what Import reads.
var errFormat = errors.New("unknown format. Supported formats are lines of name:hash, dynamic-security.json, a JSON list, or " +
	"CSV whose first line names the columns: user_id, and password or password_hash with salt")

// ImportedUser is a name with a hash that CheckHash accepts.
type ImportedUser struct{ Name, Hash string }

// ImportWith reads a users file, a password_file or dynamic-security.json of mosquitto, or the CSV or JSON of
// EMQX. It detects the format from the text. An error means that nothing of the file can be used.
func ImportWith(text []byte, opt ImportOptions) (*Imported, error) {
	im := &Imported{opt: opt, seen: map[string]bool{}, used: map[string]bool{}}
	err := im.opt.normalize()
	if err != nil {
		return im, err
	}
	body := skipLines(text, isFiller)
	first := firstLine(body)
	csvText, titles, hasHeader := findHeader(text)
	inside, list := bytes.CutPrefix(bytes.TrimSpace(body), []byte("["))
	inside = bytes.TrimSpace(inside)
	switch {
	case list && (len(inside) == 0 || inside[0] == '{' || inside[0] == ']'):
		err = im.readTable(jsonRows(body))
	case dynsec.IsObject(body):
		err = im.readDynamicSecurity(body)
	case hasHeader:
		for _, n := range titles {
			im.warn("line %d is above the header, so it is read as a title and not imported", n)
		}
		err = im.readTable(csvRows(csvText, len(titles) > 0))
	case isHeader(string(first)):
		err = im.readTable(csvRows(body, false))
	case !bytes.Contains(body, []byte(":")) && len(first) > 0:
		err = errFormat
	default:
		im.readLines(text)
	}
	if err == nil && opt.Namespace != nil && *opt.Namespace != "" && !im.used["namespace"] {
		err = fmt.Errorf("it has no users in the namespace %.80q", *opt.Namespace)
	}
	if err == nil && len(im.Users)+im.Bad == 0 {
		err = errors.New("it has no users")
	}
	im.warnOfUnusedOptions()
	return im, err
}

func firstLine(text []byte) []byte {
	first, _, _ := bytes.Cut(bytes.TrimSpace(text), []byte("\n"))
	return first
}

func (o *ImportOptions) normalize() error {
	o.SaltEncoding = strings.ToLower(o.SaltEncoding)
	if !slices.Contains([]string{"", "base64", "utf-8"}, o.SaltEncoding) {
		return fmt.Errorf("unknown salt encoding %.40q: use base64 or utf-8", o.SaltEncoding)
	}
	return o.Scheme.normalize()
}

func (im *Imported) warnOfUnusedOptions() {
	o := &im.opt
	for _, option := range []struct {
		flag string
		set  bool
	}{
		{"hash", o.Scheme.Hash != ""}, {"salt-position", o.Scheme.Salt != ""}, {"iterations", o.Scheme.Iterations != 0},
		{"salt-encoding", o.SaltEncoding != ""}, {"any-client-id", o.AnyClientID}, {"groups-column", o.GroupsColumn},
	} {
		if option.set && !im.used[option.flag] {
			im.warn("--%s has no effect on this file", option.flag)
		}
	}
}

// warn adds a warning, unless it is there already.
func (im *Imported) warn(format string, args ...any) {
	if w := fmt.Sprintf(format, args...); !slices.Contains(im.Warnings, w) {
		im.Warnings = append(im.Warnings, w)
	}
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
	if err := checkEncoding(name, hash); err != nil {
		return err
	}
	hash, err := im.fromGoAuth(hash)
	if err != nil {
		return err
	}
	if err := CheckHash(hash); err != nil {
		return err
	}
	if im.seen[name] {
		return errors.New("duplicate user name")
	}
	im.seen[name] = true
	im.Users = append(im.Users, ImportedUser{name, hash})
	return nil
}

// checkEncoding refuses text that is not UTF-8, or in which a conversion has already replaced such a character. The
// device would send other bytes, and a guess of the encoding could be wrong.
func checkEncoding(values ...string) error {
	if slices.ContainsFunc(values, func(v string) bool { return strings.ContainsRune(v, utf8.RuneError) }) {
		return errors.New("it has a character that is not UTF-8: save the file again as UTF-8, in Excel as CSV UTF-8")
	}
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
