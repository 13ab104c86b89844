package auth

import (
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// EMQXScheme says how EMQX has hashed its passwords. Its files do not tell that, and a guess would lock every
// user out. bcrypt and passwords in plain text need no scheme.
type EMQXScheme struct {
	// Hash is md5, sha, sha256, sha512, one of these behind "pbkdf2-", bcrypt or plain.
	Hash string
	// Salt is prefix, suffix or disable. PBKDF2 does not use it.
	Salt string
	// Iterations are the rounds of PBKDF2.
	Iterations int
}

// ErrScheme means that a file of EMQX needs an EMQXScheme, or another one.
var ErrScheme = errors.New("the file does not say how its passwords were hashed")

// normalize accepts the names in any case, and refuses unknown ones.
func (s *EMQXScheme) normalize() error {
	given := s.Hash
	s.Hash = strings.NewReplacer("sha-1", "sha", "sha1", "sha", "sha-", "sha", "_", "-").Replace(strings.ToLower(s.Hash))
	s.Salt = strings.ToLower(s.Salt)
	fn, pbkdf2 := strings.CutPrefix(s.Hash, "pbkdf2-")
	switch {
	case s.Hash == "pbkdf2":
		return errors.New("--hash pbkdf2 also needs EMQX's mac_fun, for example pbkdf2-sha256")
	case hashFunc(fn) == nil && !slices.Contains([]string{"", "plain", "bcrypt"}, s.Hash):
		return fmt.Errorf("--hash %.40q is not supported: use plain, bcrypt, md5, sha, sha256, sha512, or one of the last "+
			"four after pbkdf2-", given)
	case pbkdf2 && s.Iterations <= 0:
		return fmt.Errorf("%w: PBKDF2 needs the number of iterations", ErrScheme)
	case !slices.Contains([]string{"", "prefix", "suffix", "disable"}, s.Salt):
		return fmt.Errorf("unknown --salt-position %.40q: use prefix, suffix or disable", s.Salt)
	}
	return nil
}

// emqxUser is one row of a table. It has a password or a hash.
type emqxUser struct {
	name, password, hash, salt, superuser, namespace, groups string

	place  string // "line" or "entry"
	number int
	err    error // why the row cannot be read
}

// field returns where the value of a column goes, or nil if the column is not used.
func (u *emqxUser) field(column string) *string {
	switch column {
	case "user_id":
		return &u.name
	case "password":
		return &u.password
	case "password_hash":
		return &u.hash
	case "salt":
		return &u.salt
	case "is_superuser":
		return &u.superuser
	case "namespace":
		return &u.namespace
	case "groups":
		return &u.groups
	}
	return nil
}

// readTable imports the rows of a CSV file or a JSON list, unless its parser has failed.
func (im *Imported) readTable(t table, err error) error {
	if err != nil {
		return err
	}
	if len(t.unused) > 0 {
		im.warn("these columns are not imported: %.60q", slices.Sorted(maps.Keys(t.unused)))
	}
	if len(t.missing) > 0 {
		im.warn(`stand-ins such as NULL, None and #N/A are read as empty cells in the columns %q. Put such a value in quotes `+
			"if it is meant as text", slices.Sorted(maps.Keys(t.missing)))
	}
	hasHashes := slices.ContainsFunc(t.rows, func(u emqxUser) bool { return u.hash != "" })
	if h := im.opt.Scheme.Hash; h != "" && h != "plain" && !hasHashes &&
		slices.ContainsFunc(t.rows, func(u emqxUser) bool { return u.password != "" }) {
		return errors.New("--hash is given, but the column password is for plain text. If it holds hashes, rename it to " +
			"password_hash; otherwise omit --hash")
	}
	rows, err := im.selectNamespace(t.rows)
	if err != nil {
		return err
	}
	for _, u := range rows {
		if u.err == nil {
			u.err = im.addEMQX(&u)
		}
		if errors.Is(u.err, ErrScheme) {
			return u.err
		}
		im.note(u.place, u.number, u.err)
	}
	return nil
}

// selectNamespace keeps the users of different namespaces from ending up in one tenant.
func (im *Imported) selectNamespace(rows []emqxUser) ([]emqxUser, error) {
	want, others := "", map[string]bool{}
	if im.opt.Namespace != nil {
		want = *im.opt.Namespace
	}
	rows = slices.DeleteFunc(rows, func(u emqxUser) bool {
		if u.err == nil && u.namespace != want {
			others[u.namespace] = true
			return true
		}
		return false
	})
	im.used["namespace"] = len(rows) > 0
	switch names := slices.Sorted(maps.Keys(others)); {
	case len(names) == 0:
	case im.opt.Namespace == nil:
		return nil, fmt.Errorf("it has users in the namespaces %.80q. Import each namespace into its own tenant with "+
			"--namespace NAME --tenant NAME, and the users without one with --namespace ''", names)
	default:
		im.warn("the users of the namespaces %.80q are skipped", names)
	}
	return rows, nil
}

func (im *Imported) addEMQX(u *emqxUser) error {
	if err := cmp.Or(CheckBuiltinName(u.name), checkEncoding(u.password, u.hash, u.salt, u.groups)); err != nil {
		return err
	}
	read := im.emqxHash
	if u.hash == "" {
		read = im.emqxPassword
	}
	hash, err := read(u)
	if err == nil {
		err = im.add(u.name, hash)
	}
	if err == nil && u.groups != "" {
		im.addGroups(u)
	}
	if err == nil && slices.Contains([]string{"true", "t", "yes", "1"}, strings.ToLower(u.superuser)) {
		im.Superusers++
	}
	return err
}

// addGroups reads the column groups. It grants permissions, so it counts only on request.
func (im *Imported) addGroups(u *emqxUser) {
	if !im.opt.GroupsColumn {
		im.warn("the column groups is not imported: pass --groups-column to import it")
		return
	}
	if im.used["groups-column"] = true; im.Groups == nil {
		im.Groups = map[string][]string{}
	}
	for g := range strings.FieldsFuncSeq(u.groups, func(r rune) bool { return r == ',' || r == ';' }) {
		if g = strings.TrimSpace(g); g != "" {
			im.Groups[u.name] = append(im.Groups[u.name], g)
		}
	}
}

// emqxPassword hashes a password in plain text. A hash must never become a password: everybody who has seen
// the table could log in, and the user could not.
func (im *Imported) emqxPassword(u *emqxUser) (string, error) {
	switch {
	case u.password == "":
		return "", errors.New("it has neither password nor password_hash")
	case u.salt != "" || isKnownHash(u.password):
		return "", errors.New("the column password is for plain text, but this one has a salt or is a hash: " +
			"rename the column to password_hash")
	case looksLikeDigest(u.password):
		im.warn("some values of the column password look like hashes, and are imported as plain text. " +
			"If they are hashes, rename the column to password_hash and import with --hash and --replace")
	}
	return Hash([]byte(u.password), 0)
}

// isKnownHash reports whether a value is a hash that names its function.
func isKnownHash(value string) bool {
	return CheckHash(value) == nil || strings.HasPrefix(value, goAuthPrefix) || strings.HasPrefix(value, "$argon2")
}

// looksLikeDigest reports whether a value could be a hexadecimal digest. A generated password can look the same.
func looksLikeDigest(value string) bool {
	_, err := hex.DecodeString(value)
	return err == nil && slices.Contains([]int{32, 40, 64, 128}, len(value))
}

// emqxHash returns the hash of a row in a form that Imported.add reads.
func (im *Imported) emqxHash(u *emqxUser) (string, error) {
	if u.password != "" {
		im.warn("the column password is not used where password_hash has a value")
	}
	s := im.opt.Scheme
	if s.Hash == "bcrypt" || s.Hash != "plain" && (strings.HasPrefix(u.hash, "$") || strings.HasPrefix(u.hash, goAuthPrefix)) {
		im.used["hash"] = im.used["hash"] || s.Hash == "bcrypt"
		return u.hash, nil // it names its function, and contains its salt
	}
	fn, pbkdf2 := strings.CutPrefix(s.Hash, "pbkdf2-")
	how, salt := cmp.Or(s.Salt, "suffix"), u.salt
	switch {
	case s.Hash == "" || !pbkdf2 && s.Salt == "" && salt != "":
		return "", ErrScheme
	case pbkdf2:
		how = strconv.Itoa(s.Iterations)
	case how == "disable":
		if salt != "" {
			im.warn("the column salt is not used, because --salt-position is disable")
		}
		how, salt = "suffix", ""
	case s.Salt != "" && salt == "":
		im.warn("--salt-position is %s, but some users have no salt: their hashes are read as unsalted", s.Salt)
	}
	im.used["hash"], im.used["iterations"], im.used["salt-position"] = true, pbkdf2, !pbkdf2
	if s.Hash == "plain" {
		if isKnownHash(u.hash) {
			return "", errors.New("--hash is plain, but password_hash is a hash: omit --hash")
		} else if salt == "" && looksLikeDigest(u.hash) {
			im.warn("some values of the column password_hash look like hashes, and --hash plain imports them as plain " +
				"text. If they are hashes, import again with their function and --replace")
		}
		return hashPlain(u.hash, salt, how)
	}
	sum, err := hex.DecodeString(u.hash)
	if err != nil {
		return "", errors.New("password_hash is not hexadecimal")
	}
	b := base64.StdEncoding.EncodeToString
	return "$" + fn + "$" + how + "$" + b([]byte(salt)) + "$" + b(sum), nil
}

// hashPlain makes a verifier of a password that stands beside its salt.
func hashPlain(salted, salt, how string) (string, error) {
	cut := strings.CutSuffix
	if how == "prefix" {
		cut = strings.CutPrefix
	}
	password, ok := cut(salted, salt)
	if !ok || password == "" {
		return "", errors.New("password_hash is not a plain-text password combined with its salt")
	}
	return Hash([]byte(password), 0)
}
