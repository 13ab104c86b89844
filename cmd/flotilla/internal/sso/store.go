package sso

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/durable"
)

// renewPause is how long commands use a valid token after its renewal has failed, so that a provider that hangs
// does not delay each of them.
const renewPause = time.Minute

// Login is the tokens for some admin endpoints. No endpoint belongs to two logins.
type Login struct {
	Endpoints []string `json:"endpoints"`
	Provider  Provider `json:"provider"`
	Tokens    Tokens   `json:"tokens"`
}

// Store is the path of the file with a user's logins. Several processes may use it at once.
type Store string

// Find returns the login that covers all of the endpoints, or nil.
func (s Store) Find(endpoints []string) (*Login, error) {
	all, err := s.read()
	return covering(all, endpoints), err
}

// Save adds a login, and takes its endpoints away from older ones.
func (s Store) Save(ctx context.Context, l Login) error {
	return s.edit(ctx, func(all []Login) []Login {
		for i := range all {
			all[i].Endpoints = slices.DeleteFunc(all[i].Endpoints, func(e string) bool { return slices.Contains(l.Endpoints, e) })
		}
		return append(slices.DeleteFunc(all, func(old Login) bool { return len(old.Endpoints) == 0 }), l)
	})
}

// Delete removes each login that has one of the endpoints, and returns all endpoints of those logins.
func (s Store) Delete(ctx context.Context, endpoints []string) (deleted []string, err error) {
	err = s.edit(ctx, func(all []Login) (kept []Login) {
		for _, l := range all {
			if slices.ContainsFunc(endpoints, func(e string) bool { return slices.Contains(l.Endpoints, e) }) {
				deleted = append(deleted, l.Endpoints...)
			} else {
				kept = append(kept, l)
			}
		}
		return kept
	})
	return deleted, err
}

// Token returns an unexpired access token of the login that covers all of the endpoints, and renews it if that is
// due. Unless the error is ErrEnded, a later call may succeed.
func (s Store) Token(ctx context.Context, endpoints []string) (string, error) {
	l, err := s.Find(endpoints)
	if err != nil {
		return "", err
	}
	if l.due() {
		// A provider ends the login if a refresh token is used twice. So look again under the lock: another process
		// may just have renewed it.
		var failure error
		err = s.edit(ctx, func(all []Login) []Login {
			if l = covering(all, endpoints); l.due() {
				failure = l.renew(ctx)
			}
			return all
		})
		err = errors.Join(failure, err)
	}
	switch {
	case l == nil:
		return "", fmt.Errorf("%w: it was deleted", ErrEnded)
	case l.Tokens.Valid():
		return l.Tokens.Access, nil
	case err == nil:
		return "", fmt.Errorf("%w: its token has expired", ErrEnded)
	case errors.Is(err, ErrEnded):
		return "", err
	default:
		return "", fmt.Errorf("the login's token has expired, and cannot be renewed: %w", err)
	}
}

// covering returns the login that has all of the endpoints, or nil.
func covering(all []Login, endpoints []string) *Login {
	for i, l := range all {
		if len(endpoints) > 0 && !slices.ContainsFunc(endpoints, func(e string) bool { return !slices.Contains(l.Endpoints, e) }) {
			return &all[i]
		}
	}
	return nil
}

// due reports whether there is a login, and it is time to renew it.
func (l *Login) due() bool {
	return l != nil && l.Tokens.Refresh != "" && (!time.Now().Before(l.Tokens.RenewAt) || !l.Tokens.Valid())
}

func (l *Login) renew(ctx context.Context) error {
	tokens, err := l.Provider.renew(ctx, l.Tokens.Refresh)
	switch {
	case err == nil:
		l.Tokens = tokens
	case errors.Is(err, ErrEnded):
		l.Tokens.Refresh = ""
	default:
		l.Tokens.RenewAt = time.Now().Add(renewPause)
	}
	return err
}

// content is the format of the file.
type content struct {
	Logins []Login `json:"logins"`
}

// read needs no lock, because the file is replaced atomically.
func (s Store) read() ([]Login, error) {
	text, err := os.ReadFile(string(s))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) {
		return nil, nil // HOME may be that of another user, or /dev/null
	} else if err != nil {
		return nil, err
	}
	var c content
	if json.Unmarshal(text, &c) != nil { // the decoder's error could quote a token
		return nil, fmt.Errorf("%s is damaged: delete it, and run flotilla login", s)
	}
	return c.Logins, nil
}

// edit changes the logins under the lock. The file has mode 0600.
func (s Store) edit(ctx context.Context, change func([]Login) []Login) error {
	if err := os.MkdirAll(filepath.Dir(string(s)), 0o700); err != nil {
		return err
	}
	held, err := lock(ctx, string(s)+".lock")
	if err != nil {
		return err
	}
	defer held.Close()
	all, err := s.read()
	if err != nil {
		return err
	}
	text, err := json.MarshalIndent(content{change(all)}, "", "  ")
	if err != nil {
		return err
	}
	// The temporary file has a fixed name, so that the next change removes the tokens that a crash has left in it.
	next := string(s) + ".new"
	_ = os.Remove(next)
	if err := durable.Create(next, append(text, '\n')); err != nil {
		return err
	}
	return durable.Rename(next, string(s))
}
