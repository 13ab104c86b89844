package auth

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/session"
)

// MaxFileBytes bounds a users file.
const MaxFileBytes = 64 << 20

// users is one reading of a file.
type users struct {
	m map[string]*verifier
	// prepared are the names whose clients send another form of them with SCRAM, by that form.
	prepared map[string]string
	// secret makes the salts that unknown names are answered with. It follows
	// from the users' salts, so they are the same on all nodes and after a restart. It must not follow from
	// their hashes: a stranger could then try passwords against it.
	secret     []byte
	iterations int // that most users have
}

// File is a users file. All methods are safe for concurrent use.
type File struct {
	path  string
	mu    sync.Mutex // held while users is replaced
	users atomic.Pointer[users]
}

var (
	_ session.Authenticator = (*File)(nil)
	_ session.EnhancedAuth  = (*File)(nil)
)

// Open reads a users file. Errors wrap ErrUsersFile.
func Open(path string) (*File, error) {
	f := &File{path: path}
	if err := f.Reload(); err != nil {
		return nil, err
	}
	return f, nil
}

// Reload reads the file again. On an error the users stay as they were. It removes the
// session.Account of each user that the file no longer has.
func (f *File) Reload() error {
	text, err := textfile.Read(f.path, MaxFileBytes)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUsersFile, err)
	}
	if old := f.users.Load(); old != nil && len(old.m) > 0 && len(bytes.TrimSpace(text)) == 0 {
		return fmt.Errorf("%w %s: the file is empty, so the previous users are kept (%d). To remove all users, leave only a comment in it", ErrUsersFile, f.path, len(old.m))
	}
	u, err := parse(text)
	if err != nil {
		return fmt.Errorf("%w %s: %w", ErrUsersFile, f.path, err)
	}
	f.replace(u)
	return nil
}

// replace puts a reading in force. A user that stays keeps its account, even with a new password.
func (f *File) replace(u *users) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if old := f.users.Load(); old != nil {
		for name, v := range old.m {
			if next := u.m[name]; next != nil {
				next.account = v.account
			} else {
				v.account.Remove()
			}
		}
	}
	f.users.Store(u)
}

// Len returns the number of users.
func (f *File) Len() int { return len(f.users.Load().m) }

// parse reads a whole file. Its errors name the line, and nothing that stands
// in it: it may be a password in the wrong place.
func parse(text []byte) (*users, error) {
	u := &users{m: make(map[string]*verifier), prepared: make(map[string]string), iterations: DefaultIterations}
	counts := make(map[int]int)
	for n, line := range textfile.Lines(text) {
		// Several users stand in a line where two files were joined that had no last line end.
		for line != "" && line[0] != '#' {
			name, v, rest, err := parseUser(line)
			if err != nil {
				return nil, fmt.Errorf("line %d: %w", n, err)
			}
			if u.m[name] != nil {
				return nil, fmt.Errorf("line %d: duplicate user name", n)
			}
			u.m[name], v.account = v, new(session.Account)
			counts[v.iterations]++
			line = rest
		}
	}
	for it, k := range counts {
		if best := counts[u.iterations]; k > best || k == best && it > u.iterations {
			u.iterations = it
		}
	}
	for name := range u.m {
		if p := prepare(name); p != name && u.m[p] == nil {
			if other := u.prepared[p]; other == "" || name < other {
				u.prepared[p] = name
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(u.m)) {
		u.secret = sum(u.secret, u.m[name].salt)
	}
	return u, nil
}

// parseUser takes one user from the begin of a line, and returns what follows.
func parseUser(line string) (name string, v *verifier, rest string, err error) {
	name, verifier, ok := strings.Cut(line, ":")
	if !ok {
		return "", nil, "", errors.New("expected name:verifier. Generate the line with flotilla user hash NAME")
	}
	name = strings.TrimSpace(name)
	if err := CheckName(name); err != nil {
		return "", nil, "", err
	}
	v, rest, err = parseVerifier(strings.TrimSpace(verifier))
	return name, v, strings.TrimSpace(rest), err
}

// find returns the verifier of a name. That of an unknown one fits no password.
func (u *users) find(name string) (v *verifier, known bool) {
	if v := u.m[name]; v != nil {
		return v, true
	}
	seed := sum(u.secret, []byte(name))
	v = &verifier{iterations: u.iterations, salt: seed[:saltBytes]}
	copy(v.storedKey[:], sum(u.secret, seed))
	return v, false
}

// findPrepared is find for a name as SCRAM sends it. It returns the name of the file, too.
func (u *users) findPrepared(name string) (who string, v *verifier, known bool) {
	if own := u.prepared[name]; own != "" {
		name = own
	}
	v, known = u.find(name)
	return name, v, known
}

// Authenticate implements session.Authenticator.
func (f *File) Authenticate(ctx context.Context, c *session.Credentials) (session.Principal, error) {
	if !c.HasUsername {
		return session.Principal{}, session.ErrNotAuthorized
	}
	v, known := f.users.Load().find(c.Username)
	var ok bool
	var err error
	if known {
		ok, err = attemptOf(ctx).Check(ctx, v.String(), c.Password, v.fits)
	} else {
		err = attemptOf(ctx).Feign(ctx, v.String(), c.Password, v.fits)
	}
	if err != nil {
		return session.Principal{}, err
	}
	if !ok || !c.HasPassword {
		return session.Principal{}, declinePassword(known, c)
	}
	return session.Principal{Username: c.Username, Account: v.account}, nil
}

// Begin implements session.EnhancedAuth.
func (f *File) Begin(_ context.Context, method string, _ *session.Credentials) (session.AuthExchange, error) {
	if method != Method {
		return nil, session.ErrBadAuthMethod
	}
	return newScram(f.users.Load().findPrepared), nil
}
