package auth

import (
	"bytes"
	"encoding/base64"
	"encoding/csv"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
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

// emqxUser is one entry. It has a password or a hash.
type emqxUser struct {
	Name      string `json:"user_id"`
	Password  string `json:"password"`
	Hash      string `json:"password_hash"`
	Salt      string `json:"salt"`
	Superuser any    `json:"is_superuser"`
}

// hash returns the hash of an entry in a form that parseHash reads.
func (s EMQXScheme) hash(u *emqxUser) (string, error) {
	fn, rounds := strings.CutPrefix(s.Hash, "pbkdf2-")
	how, salt := s.Salt, u.Salt
	switch {
	case u.Hash == "" && u.Password == "":
		return "", errors.New("it has neither password nor password_hash")
	case u.Hash == "":
		return Hash([]byte(u.Password), 0)
	case s.Hash == "bcrypt" || s.Hash != "plain" && strings.HasPrefix(u.Hash, "$2"):
		return u.Hash, nil
	case rounds && s.Iterations > 0:
		how = strconv.Itoa(s.Iterations)
	case !rounds && (how == "disable" || salt == ""):
		how, salt = "suffix", ""
	case rounds || how != "prefix" && how != "suffix":
		return "", ErrScheme
	}
	if s.Hash == "plain" {
		return hashPlain(u.Hash, salt, how)
	}
	if hashFunc(fn) == nil {
		return "", ErrScheme
	}
	sum, err := hex.DecodeString(u.Hash)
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
		return "", errors.New("password_hash is not a password with its salt")
	}
	return Hash([]byte(password), 0)
}

func (im *Imported) addEMQX(u *emqxUser, s EMQXScheme) error {
	hash, err := s.hash(u)
	if err == nil {
		err = im.add(u.Name, hash)
	}
	if err == nil && slices.Contains([]string{"true", "1"}, strings.ToLower(fmt.Sprint(u.Superuser))) {
		im.Superusers++
	}
	return err
}

func (im *Imported) readJSON(text []byte, s EMQXScheme) error {
	d := json.NewDecoder(bytes.NewReader(text))
	broken := func() error { return fmt.Errorf("its JSON is broken behind byte %d", d.InputOffset()) }
	if _, err := d.Token(); err != nil {
		return broken()
	}
	for n := 1; d.More(); n++ {
		var raw json.RawMessage
		if d.Decode(&raw) != nil {
			return broken()
		}
		var u emqxUser
		err := errors.New("it is not an object whose user_id, password_hash and salt are texts")
		if json.Unmarshal(raw, &u) == nil {
			err = im.addEMQX(&u, s)
		}
		if errors.Is(err, ErrScheme) {
			return err
		}
		im.note("entry", n, err)
	}
	if string(bytes.TrimSpace(text[d.InputOffset():])) != "]" {
		return broken()
	}
	return nil
}

func (im *Imported) readCSV(text []byte, s EMQXScheme) error {
	r := csv.NewReader(bytes.NewReader(text))
	titles, err := r.Read()
	for i := range titles {
		titles[i] = strings.TrimSpace(titles[i])
	}
	if err != nil || !slices.Contains(titles, "user_id") {
		return errors.New("its first line must name the columns, with commas between them: user_id,password_hash,salt")
	}
	for {
		row, err := r.Read()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if bad, ok := errors.AsType[*csv.ParseError](err); ok && bad.StartLine == bad.Line {
			im.note("line", bad.Line, bad.Err)
			continue
		} else if err != nil {
			return err // an open quote has swallowed the lines behind it
		}
		cell := func(title string) string {
			if i := slices.Index(titles, title); i >= 0 {
				return row[i]
			}
			return ""
		}
		u := emqxUser{cell("user_id"), cell("password"), cell("password_hash"), cell("salt"), cell("is_superuser")}
		if err = im.addEMQX(&u, s); errors.Is(err, ErrScheme) {
			return err
		}
		line, _ := r.FieldPos(0)
		im.note("line", line, err)
	}
}
