package access

import (
	"cmp"
	"context"
	"slices"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

const (
	// importPart is how many users of an import are looked at for one command.
	importPart = 512
	// maxRehashes bounds the verifiers that wait for their commit, 4 KiB each at most. One more is dropped:
	// the next login of its user offers another one.
	maxRehashes = 1024
)

// ImportUsers stores users with their hashes. It checks all of them first, and commits them in parts. If it
// fails after that check, the error is a *view.ImportError, and the import can be repeated.
// Existing users keep their pre-shared keys.
func (k *Keeper) ImportUsers(ctx context.Context, in view.UserImport) (view.ImportedUsers, error) {
	return k.importUsers(ctx, in, credential{
		field: "users", check: auth.CheckHash,
		has: func(u *command.User) bool { return u.Hash != "" },
		set: func(u *command.User, hash string) (changed bool) {
			changed = u.Hash != hash
			u.Hash, u.Digest = hash, nil
			return changed
		},
	})
}

// credential is what an import stores: a password hash or a pre-shared key. HashedUser.Hash has its text.
type credential struct {
	field string // the list in the request, for errors
	check func(text string) error
	has   func(*command.User) bool
	set   func(u *command.User, text string) (changed bool)
}

func (k *Keeper) importUsers(ctx context.Context, in view.UserImport, c credential) (out view.ImportedUsers, err error) {
	if err := checkImport(&in, c); err != nil {
		return out, err
	}
	for rest := in.Users; len(rest) > 0; {
		var part view.ImportedUsers
		proposed := 0
		_, err := k.change(ctx, func(r *revision) (cmds [][]byte, err error) {
			proposed = 0
			if len(rest) == len(in.Users) { // a request that exceeds a limit stores nobody
				if err := k.roomForImport(&r.roster, view.TenantOf(ctx), &in, c); err != nil {
					return nil, err
				}
			}
			if cmds, part, err = k.planImport(&r.roster, view.TenantOf(ctx), &in, c, rest); err != nil || in.DryRun {
				return nil, err
			}
			if len(cmds) > 0 {
				proposed = part.Added + part.Replaced + part.Kept
			}
			return cmds, nil
		})
		if err != nil && in.DryRun {
			return out, err
		} else if err != nil {
			progress := view.ImportProgress{Added: out.Added, Replaced: out.Replaced, Kept: out.Kept, Unknown: proposed}
			return out, &view.ImportError{Progress: progress, Err: err}
		}
		out.Added, out.Replaced, out.Kept = out.Added+part.Added, out.Replaced+part.Replaced, out.Kept+part.Kept
		rest = rest[part.Added+part.Replaced+part.Kept:]
	}
	if !in.DryRun {
		k.tell(ctx, "user.changed", "imported", zap.Int("added", out.Added), zap.Int("replaced", out.Replaced))
	}
	out.Rollout = k.spread(ctx, k.Revision())
	return out, nil
}

// roomForImport says why the tenant cannot have the new ones among the users of an import.
func (k *Keeper) roomForImport(r *roster.Roster, tenant string, in *view.UserImport, c credential) error {
	added, bytes, now, version := 0, int64(0), k.node.Now(), r.Revision+uint64(len(in.Users))
	for _, h := range in.Users {
		if r.User(tenant, h.Name) == nil {
			u := command.User{Tenant: tenant, Name: h.Name, Groups: in.Groups, CreatedAt: now, UpdatedAt: now, Serial: version, Version: version}
			c.set(&u, h.Hash)
			added, bytes = added+1, bytes+roster.UserFootprint(&u)
		}
	}
	return k.roomForUsers(r, tenant, added, bytes)
}

// checkImport checks an import, and sorts its groups.
func checkImport(in *view.UserImport, c credential) (err error) {
	if in.Groups, err = groupSet(in.Groups); err != nil {
		return invalid(err)
	}
	seen := make(map[string]bool, len(in.Users))
	for i, u := range in.Users {
		if err := cmp.Or(auth.CheckBuiltinName(u.Name), c.check(u.Hash)); err != nil {
			return view.Refuse(view.CodeInvalid, "%s[%d]: %v", c.field, i, err)
		}
		if seen[u.Name] {
			return view.Refuse(view.CodeInvalid, "%s[%d]: duplicate user name", c.field, i)
		}
		seen[u.Name] = true
	}
	return nil
}

// planImport makes one command of the first users of rest, and counts them. A user that exists without this
// kind of credential gets it, and counts as added.
func (k *Keeper) planImport(r *roster.Roster, tenant string, in *view.UserImport, c credential, rest []view.HashedUser,
) (cmds [][]byte, n view.ImportedUsers, err error) {
	var users []command.User
	var encoded []byte
	now, created := k.node.Now(), 0
	for _, h := range rest[:min(len(rest), importPart)] {
		u := command.User{Tenant: tenant, Name: h.Name, Groups: in.Groups, CreatedAt: now}
		if old := r.User(tenant, h.Name); old != nil {
			u = *old
		} else {
			created++
		}
		had := c.has(&u)
		switch changed := c.set(&u, h.Hash); {
		case u.Removing:
			return nil, n, beingRemoved(h.Name)
		case !had:
			n.Added++
		case !in.Replace || !changed:
			n.Kept++
			continue
		default:
			n.Replaced++
		}
		u.UpdatedAt = now
		users, encoded = append(users, u), u.Append(encoded)
		if len(encoded) >= roster.PartBytes {
			break
		}
	}
	return putUsers(users...), n, k.roomForUsers(r, tenant, created, 0)
}

// Rehash implements auth.Directory.
func (k *Keeper) Rehash(u *command.User, hash string) {
	next := *u
	next.Hash = hash
	select {
	case k.rehashes <- next:
	default: // see maxRehashes
	}
}

// rehash commits the verifiers that logins have made.
func (k *Keeper) rehash() {
	for {
		var users []command.User
		select {
		case u := <-k.rehashes:
			users = append(users, u)
		case <-k.node.Ctx.Done():
			return
		}
		for range len(k.rehashes) {
			users = append(users, <-k.rehashes)
		}
		for len(users) > 0 {
			n := roster.Part(users, (*command.User).Append)
			if err := k.commitRehashed(users[:n]); err != nil {
				k.node.Log.Debug("could not replace imported password hashes, retrying at the next login", zap.Error(err))
			}
			users = users[n:]
		}
	}
}

// commitRehashed leaves out the users that were changed after their login.
func (k *Keeper) commitRehashed(users []command.User) error {
	ctx, cancel := context.WithTimeout(k.node.Ctx, stepLimit)
	defer cancel()
	_, err := k.change(ctx, func(r *revision) ([][]byte, error) {
		users = slices.DeleteFunc(users, func(u command.User) bool {
			now := r.roster.User(u.Tenant, u.Name)
			return now == nil || now.Version != u.Version
		})
		return putUsers(users...), nil
	})
	return err
}
