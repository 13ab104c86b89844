package acl

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/session"
)

// ErrRulesFile means that a rules file cannot be used. The text names the line.
var ErrRulesFile = errors.New("rules file")

// MaxFileBytes bounds a rules file.
const MaxFileBytes = 64 << 20

// File is a rules file. All methods are safe for concurrent use.
type File struct {
	path  string
	allow bool
	rules atomic.Pointer[rules]
}

var _ session.Authorizer = (*File)(nil)

// Open reads a rules file. allow decides where no rule fits. Errors wrap ErrRulesFile.
func Open(path string, allow bool) (*File, error) {
	f := &File{path: path, allow: allow}
	if err := f.Reload(); err != nil {
		return nil, err
	}
	return f, nil
}

// Reload reads the file again. On an error the rules stay as they were.
func (f *File) Reload() error {
	text, err := textfile.Read(f.path, MaxFileBytes)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRulesFile, err)
	}
	rs, err := parse(text)
	if err != nil {
		return fmt.Errorf("%w %s: %w", ErrRulesFile, f.path, err)
	}
	f.rules.Store(rs)
	return nil
}

// Len returns the number of rules.
func (f *File) Len() int { return len(f.rules.Load().all) }

// Judge reports whether a client may do something with a topic, or with a filter, and the line of the rule that says
// so: 0 if none does. subject must not be empty.
func (f *File) Judge(id *session.Identity, a Action, subject []byte) (allowed bool, line int) {
	if r := f.rules.Load().first(id, a, subject); r != nil {
		return r.src.Allow, r.line
	}
	return f.allow && subject[0] != '$', 0
}

// MayPublish implements session.Authorizer.
func (f *File) MayPublish(id *session.Identity, topic []byte, _ byte, _ bool) bool {
	if id.Grant != nil { // a will fires on any node, also on one that takes no tokens itself
		return NewPolicy(f).Judge(id, Publish, topic).Allowed
	}
	ok, _ := f.Judge(id, Publish, topic)
	return ok
}

// MaySubscribe implements session.Authorizer.
func (f *File) MaySubscribe(id *session.Identity, filter string, _ byte) bool {
	ok, _ := f.Judge(id, Subscribe, []byte(filter))
	return ok
}

// MayReceive implements session.Authorizer.
func (f *File) MayReceive(id *session.Identity, topic []byte) bool {
	ok, _ := f.Judge(id, Subscribe, topic)
	return ok
}

// Listeners implements session.ListenerAuthorizer.
func (f *File) Listeners(id *session.Identity) []string { return NewPolicy(f).Listeners(id) }
