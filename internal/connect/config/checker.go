package config

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

// checker collects what is wrong with one document, and reads the secrets that the document names.
type checker struct {
	loader   *Loader
	file     string
	instance string
	digest   string
	problems []error
}

func (k *checker) need(ok bool, format string, args ...any) bool {
	if !ok {
		k.problems = append(k.problems, fmt.Errorf("%s: %s", k.file, fmt.Sprintf(format, args...)))
	}
	return ok
}

func (k *checker) add(key string, err error) { k.need(err == nil, "%s: %v", key, err) }

func (k *checker) oneOf(key, value string, words ...string) {
	k.need(slices.Contains(words, value), "%s: %q is not one of %s", key, value, strings.Join(words, ", "))
}

func (k *checker) seconds(key string, d Duration) {
	t := time.Duration(d)
	k.need(t >= time.Second && t <= 3650*day && t%time.Second == 0, "%s: give whole seconds, 1s to 3650d", key)
}

// path resolves a name against the folder of the document.
func (k *checker) path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(filepath.Dir(k.file), name)
}

// note makes content a part of the digest.
func (k *checker) note(content []byte) {
	sum := sha256.Sum256(append([]byte(k.digest), content...))
	k.digest = string(sum[:])
}

// secret returns the bytes of a file. It returns nil if the key is not set or the file is not read.
func (k *checker) secret(key, name string) []byte {
	if name == "" || k.loader.SkipSecrets {
		return nil
	}
	saved, err := textfile.Bytes(k.loader.watch(k.path(name)), maxFileBytes)
	if k.add(key, err); err != nil || !k.need(len(textfile.Secret(saved)) > 0, "%s: %s is empty", key, name) {
		return nil
	}
	k.note(saved)
	return saved
}

// word is secret for a token or a URL: one line, without blanks around it.
func (k *checker) word(key, name string) string {
	saved := k.secret(key, name)
	text := strings.TrimSpace(string(textfile.Secret(saved)))
	ok := saved == nil || text != "" && !strings.ContainsFunc(text, unicode.IsControl)
	k.need(ok, "%s: %s must hold one line of text", key, name)
	return text
}

// url returns what the keys url and url_file say.
func (k *checker) url(key, direct, file string) string {
	k.need((direct == "") != (file == ""), "%s: give either url or url_file", key)
	k.need(!strings.HasPrefix(direct, "="), "%s.url: an expression cannot choose a host", key)
	return cmp.Or(direct, k.word(key+".url_file", file))
}
