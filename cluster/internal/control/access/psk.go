package access

import (
	"context"
	"encoding/hex"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

// exportScan bounds the users that one page of an export examines, since few of them may have a key.
const exportScan = 50_000

// ImportPSKs is ImportUsers for pre-shared keys. It keeps passwords, and creates users without one.
func (k *Keeper) ImportPSKs(ctx context.Context, in view.PSKImport) (view.ImportedUsers, error) {
	users := view.UserImport{Groups: in.Groups, Replace: in.Replace, DryRun: in.DryRun}
	for _, u := range in.Keys {
		users.Users = append(users.Users, view.HashedUser{Name: u.Name, Hash: u.PSK})
	}
	return k.importUsers(ctx, users, credential{
		field: "keys",
		check: func(text string) error { _, err := auth.ParsePSK(text); return err },
		has:   func(u *command.User) bool { return u.PSK != nil },
		set: func(u *command.User, text string) bool {
			old := u.PSK
			key, _ := auth.ParsePSK(text) // check has accepted it
			u.PSK = &command.PSK{Key: key}
			return !u.PSK.Equal(old)
		},
	})
}

// ExportPSKs returns a page of the keys that are valid, in the order of their users' names.
func (k *Keeper) ExportPSKs(ctx context.Context, q view.Query) (page view.Page[view.UserPSK], err error) {
	r, err := k.read(ctx, q.Stale)
	if err != nil {
		return page, err
	}
	page.Count = -1
	scanned, last := 0, ""
	for u := range r.roster.Users(view.TenantOf(ctx), q.After) {
		if scanned == exportScan || len(page.Items) >= max(q.Limit, 1) {
			page.Next = last
			break
		}
		if scanned, last = scanned+1, u.Name; u.PSK != nil && !u.Barred() {
			page.Items = append(page.Items, view.UserPSK{Name: u.Name, PSK: hex.EncodeToString(u.PSK.Key)})
		}
	}
	return page, nil
}

// ExportCredentials returns a page of the password hashes and keys of all users, including disabled ones.
func (k *Keeper) ExportCredentials(ctx context.Context, q view.Query) (page view.Page[view.UserCredentials], err error) {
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
		c := view.UserCredentials{Name: u.Name, Hash: u.Hash}
		if u.PSK != nil {
			c.PSK = hex.EncodeToString(u.PSK.Key)
		}
		page.Items = append(page.Items, c)
	}
	return page, nil
}

// keyWarnings says what an operator may not expect of a user after an edit. u may be nil.
func (e *userEdit) keyWarnings(u *command.User) []string {
	switch {
	case u == nil:
	case e.key != nil && len(e.key.Key) < auth.StrongPSKBytes:
		return []string{fmt.Sprintf("the pre-shared key is shorter than %d bytes: one recorded handshake is enough "+
			"to guess a short key, and stunnel refuses it", auth.StrongPSKBytes)}
	case e.Hash != "" && e.key == nil && u.PSK != nil:
		return []string{"the user's pre-shared key stays valid: replace it with --generate-psk, or remove it " +
			"with --remove-psk"}
	case e.RemovePSK && u.Hash == "":
		return []string{"the user now has neither a password nor a pre-shared key"}
	}
	return nil
}
