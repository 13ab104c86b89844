package auth

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
	"github.com/flotilla-mqtt/flotilla/session"
)

// Directory has the users of the cluster. No method may block.
type Directory interface {
	// Roster is the revision by which the node decides.
	Roster() *roster.Roster
	// Rehash offers a verifier in place of a user's foreign hash. It may be dropped: the next login offers
	// another one.
	Rehash(u *command.User, hash string)
	// Secret makes the salts of unknown names. It is the same on all nodes, and clients are not told it.
	Secret() []byte
}

// Builtin is the backend for the users of the cluster. It proves passwords only: session.Rights refuse a
// user that is disabled. The zero value holds a place in a Chain until Chain.Bound, and lets nobody in.
type Builtin struct {
	dir Directory
}

var _ Backend = (*Builtin)(nil)

func newBuiltin(d Directory) *Builtin {
	return &Builtin{dir: d}
}

// CheckBuiltinName refuses what CheckName does, and names that no URL can hold: nobody could remove the user.
func CheckBuiltinName(name string) error {
	if name == "." || name == ".." || name == "/" {
		return fmt.Errorf("%w %q cannot be used in an API path", ErrName, name)
	}
	return CheckName(name)
}

// Generate makes a password of 256 random bits. Nobody can guess it, so its digest is enough to check it.
// The verifier serves SCRAM.
func Generate() (password, hash string, digest []byte, err error) {
	var random [32]byte
	_, _ = rand.Read(random[:]) // never fails: it ends the process instead
	password = hex.EncodeToString(random[:])
	sum := sha256.Sum256([]byte(password))
	hash, err = Hash([]byte(password), 0)
	return password, hash, sum[:], err
}

func (b *Builtin) roster() *roster.Roster {
	if b.dir == nil {
		return &roster.Roster{}
	}
	return b.dir.Roster()
}

// knows reports whether the cluster has a password for a name. A user with only a pre-shared key does not hide
// its password in a later backend.
func (b *Builtin) knows(tenant, name string) bool {
	u := b.roster().User(tenant, name)
	return u != nil && u.Hash != ""
}

// Authenticate implements session.Authenticator. An unknown name costs nothing, and Chain hides that.
func (b *Builtin) Authenticate(ctx context.Context, c *session.Credentials) (session.Principal, error) {
	if !c.HasUsername {
		return session.Principal{}, session.ErrNotAuthorized
	}
	u := b.roster().User(c.Tenant, c.Username)
	if u == nil || !c.HasPassword {
		return session.Principal{}, declinePassword(u != nil, c)
	}
	if u.Hash == "" {
		return session.Principal{}, Decline("the user has no password")
	}
	switch ok, err := b.fits(ctx, u, c.Password); {
	case err != nil:
		return session.Principal{}, err
	case !ok:
		return session.Principal{}, declinePassword(true, c)
	}
	return session.Principal{Username: c.Username, Serial: u.Serial}, nil
}

func (b *Builtin) fits(ctx context.Context, u *command.User, password []byte) (bool, error) {
	if len(u.Digest) > 0 {
		sum := sha256.Sum256(password)
		return subtle.ConstantTimeCompare(sum[:], u.Digest) == 1, nil
	}
	fits, err := parseHash(u.Hash)
	if err != nil {
		return false, err
	}
	attempt := attemptOf(ctx)
	if ok, err := attempt.Check(ctx, u.Hash, password, fits); !ok {
		return false, err
	}
	if Foreign(u.Hash) && !u.Barred() && provesWhole(u.Hash, password) {
		_ = attempt.Compute(ctx, func() { // without a processor, the next login does it
			if hash, err := Hash(password, 0); err == nil {
				b.dir.Rehash(u, hash)
			}
		})
	}
	return true, nil
}

// Begin implements session.EnhancedAuth.
func (b *Builtin) Begin(_ context.Context, method string, _ *session.Credentials) (session.AuthExchange, error) {
	if method != Method {
		return nil, session.ErrBadAuthMethod
	}
	return newScram(b.find), nil
}

// find returns the verifier of a name for SCRAM. A user with a foreign hash looks like an unknown one.
func (b *Builtin) find(name string) (who string, v *verifier, known bool) { return b.findIn("", name) }

func (b *Builtin) findIn(tenant, name string) (who string, v *verifier, known bool) {
	if u := b.roster().User(tenant, name); u != nil {
		if v, _, err := parseVerifier(u.Hash); err == nil {
			v.serial = u.Serial
			return name, v, true
		}
	}
	nobody := users{iterations: DefaultIterations}
	if b.dir != nil {
		nobody.secret = slices.Concat(b.dir.Secret(), []byte(tenant))
	}
	return nobody.findPrepared(name)
}
