package access

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
	"github.com/flotilla-mqtt/flotilla/session/acl"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

const (
	// maxUsers bounds what every node holds in memory.
	maxUsers = 2_000_000
	// maxGroups bounds the groups of a user. A publish looks at the rules of each.
	maxGroups = 32
)

// Users returns a page of users, in the order of their names.
func (k *Keeper) Users(ctx context.Context, q view.Query) (page view.Page[view.User], err error) {
	r, err := k.read(ctx, q.Stale)
	if err != nil {
		return page, err
	}
	page.Count = int64(r.roster.UserCountOf(view.TenantOf(ctx)))
	for u := range r.roster.Users(view.TenantOf(ctx), q.After) {
		if n := len(page.Items); n >= max(q.Limit, 1) {
			page.Next = page.Items[n-1].Name
			break
		}
		page.Items = append(page.Items, *userView(u))
	}
	return page, nil
}

// User returns one user.
func (k *Keeper) User(ctx context.Context, name string, stale bool) (view.User, error) {
	r, err := k.read(ctx, stale)
	if err != nil {
		return view.User{}, err
	}
	if u := r.roster.User(view.TenantOf(ctx), name); u != nil {
		return *userView(u), nil
	}
	return view.User{}, noUser(name)
}

// userView returns nil for nil.
func userView(u *command.User) *view.User {
	if u == nil {
		return nil
	}
	v := &view.User{
		Name: u.Name, State: view.UserActive, Groups: append([]string{}, u.Groups...), Scheme: "scram", Version: u.Version,
		CreatedAt: time.UnixMilli(u.CreatedAt).UTC(), UpdatedAt: time.UnixMilli(u.UpdatedAt).UTC(), HasPSK: u.PSK != nil,
	}
	if u.Removing {
		v.State = view.UserRemoving
	} else if u.Disabled {
		v.State = view.UserDisabled
	}
	switch {
	case u.Hash == "":
		v.Scheme = "none"
	case len(u.Digest) > 0:
		v.Scheme = "generated"
	case auth.Foreign(u.Hash):
		v.Scheme = "imported"
	}
	return v
}

// AddUser makes a user.
func (k *Keeper) AddUser(ctx context.Context, want view.NewUser) (view.ChangedUser, error) {
	if err := auth.CheckBuiltinName(want.Name); err != nil {
		return view.ChangedUser{}, invalid(err)
	}
	if want.Password == nil && want.Hash == "" && !want.Generate && want.PSK == "" && !want.WithoutCredentials {
		return view.ChangedUser{}, view.Refuse(view.CodeInvalid, "a new user needs password, password_hash, generate or psk")
	}
	return k.putUser(ctx, want.Name, want.UserChange, true)
}

// ChangeUser changes a user.
func (k *Keeper) ChangeUser(ctx context.Context, name string, c view.UserChange) (view.ChangedUser, error) {
	return k.putUser(ctx, name, c, false)
}

func (k *Keeper) putUser(ctx context.Context, name string, c view.UserChange, add bool) (view.ChangedUser, error) {
	tenant := view.TenantOf(ctx)
	edit, err := newUserEdit(c)
	if err != nil {
		return view.ChangedUser{}, invalid(err)
	}
	r, err := k.change(ctx, func(r *revision) ([][]byte, error) {
		u := command.User{Tenant: tenant, Name: name, CreatedAt: k.node.Now()}
		switch old := r.roster.User(tenant, name); {
		case old == nil && !add:
			return nil, noUser(name)
		case old == nil:
			if err := k.roomForUsers(&r.roster, tenant, 1, roster.UserFootprint(&u)); err != nil {
				return nil, err
			}
		case old.Removing:
			return nil, beingRemoved(name)
		case add:
			return nil, view.Refuse(view.CodeConflict, "user %q already exists: change it with flotilla user set", name)
		default:
			u = *old
		}
		if c.RemovePSK {
			if err := checkRemovable(&r.roster, tenant); err != nil {
				return nil, err
			}
		}
		edit.apply(&u)
		u.UpdatedAt = k.node.Now()
		return putUsers(u), nil
	})
	if err != nil {
		return view.ChangedUser{}, err
	}
	k.tell(ctx, "user.changed", "set", zap.String("user", name))
	u := r.roster.User(tenant, name)
	out := view.ChangedUser{User: userView(u), Password: edit.generated, Rollout: k.spread(ctx, r.roster.Revision)}
	out.Warnings = append(out.Warnings, edit.keyWarnings(u)...)
	return out, nil
}

// userEdit is a change that is checked, and whose password is hashed.
type userEdit struct {
	view.UserChange
	digest    []byte
	generated string
	key       *command.PSK
}

func newUserEdit(c view.UserChange) (e userEdit, err error) {
	e.UserChange = c
	switch {
	case c.Generate && c.Hash != "", c.Password != nil && (c.Generate || c.Hash != ""):
		err = errors.New("specify only one of password, password_hash and generate")
	case c.PSK != "" && c.RemovePSK:
		err = errors.New("specify only one of psk and remove_psk")
	case c.Generate:
		e.generated, e.Hash, e.digest, err = auth.Generate()
	case c.Password != nil:
		e.Hash, err = auth.Hash([]byte(*c.Password), 0)
	case c.Hash != "":
		err = auth.CheckHash(c.Hash)
	}
	if err == nil && c.PSK != "" {
		e.key = &command.PSK{}
		e.key.Key, err = auth.ParsePSK(c.PSK)
	}
	if err == nil && c.Groups != nil {
		e.Groups = new([]string)
		*e.Groups, err = groupSet(*c.Groups)
	}
	return e, err
}

func (e *userEdit) apply(u *command.User) {
	if e.Hash != "" {
		u.Hash, u.Digest = e.Hash, e.digest
	}
	if e.key != nil || e.RemovePSK {
		u.PSK = e.key
	}
	if e.Groups != nil {
		u.Groups = *e.Groups
	}
	if e.Disabled != nil {
		u.Disabled = *e.Disabled
	}
}

// groupSet checks the groups of a user, and returns each of them once, in order.
func groupSet(groups []string) ([]string, error) {
	groups = slices.Compact(slices.Sorted(slices.Values(groups)))
	if len(groups) > maxGroups {
		return nil, fmt.Errorf("a user can be in at most %d groups, not %d", maxGroups, len(groups))
	}
	return groups, acl.CheckGroups(groups)
}

// putUsers returns the command that stores users, or none if there are none.
func putUsers(users ...command.User) [][]byte {
	if len(users) == 0 {
		return nil
	}
	return [][]byte{command.AppendPutUsers(nil, &command.PutUsers{Users: users})}
}

func noUser(name string) error { return view.Refuse(view.CodeNotFound, "there is no user %q", name) }

func beingRemoved(name string) error {
	return view.Refuse(view.CodeConflict, "user %q is being removed: the name can be reused once its sessions are deleted", name)
}

// roomForUsers says why a tenant cannot have n more users, which take so many bytes.
func (k *Keeper) roomForUsers(r *roster.Roster, tenant string, n int, bytes int64) error {
	switch most := r.Tenant(tenant).Limits[command.QuotaUsers]; {
	case n == 0:
		return nil
	case r.UserCount()+n > maxUsers:
		return view.Refuse(view.CodeLimitExceeded, "a cluster can have at most %d users", maxUsers)
	case most > 0 && uint64(r.UserCountOf(tenant)+n) > most:
		return view.Refuse(view.CodeLimitExceeded, "the tenant has %d users, and %d more would exceed its quota.users "+
			"of %d: raise the quota, or remove users", r.UserCountOf(tenant), n, most)
	}
	return k.host.AdmitStored(bytes)
}
