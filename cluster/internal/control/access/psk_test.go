package access

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	keyA    = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	keyB    = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
	oneHash = "$md5$suffix$$Xr4ilOzQ4PCOq3aQ0qbuaQ=="
)

func TestKeysAndPasswordsChangeIndependently(t *testing.T) {
	onPaper(t, func(t *testing.T, _ *paperHost, k *Keeper) {
		ctx := t.Context()
		want := func(step string, out view.ImportedUsers, err error, text string) {
			t.Helper()
			got := fmt.Sprint(out.Added, out.Replaced, out.Kept)
			for u := range k.Roster().Users("", "") {
				got += fmt.Sprintf(" %s:%s", u.Name, userView(u).Scheme)
				if u.PSK != nil {
					got += fmt.Sprintf(":%x", u.PSK.Key[0])
				}
			}
			if err != nil || got != text {
				t.Fatalf("%s: %s, %v, want %s", step, got, err, text)
			}
		}
		_, err := k.AddUser(ctx, newUser("ann"))
		want("add", view.ImportedUsers{}, err, "0 0 0 ann:generated")
		out, err := k.ImportPSKs(ctx, view.PSKImport{Keys: []view.UserPSK{{Name: "ann", PSK: keyA}, {Name: "pump", PSK: keyA}}})
		want("keys", out, err, "2 0 0 ann:generated:aa pump:none:aa")
		next := view.PSKImport{Keys: []view.UserPSK{{Name: "ann", PSK: keyB}, {Name: "pump", PSK: strings.ToUpper(keyA)}}}
		out, err = k.ImportPSKs(ctx, next)
		want("other keys", out, err, "0 0 2 ann:generated:aa pump:none:aa")
		next.Replace = true
		out, err = k.ImportPSKs(ctx, next)
		want("replaced keys", out, err, "0 1 1 ann:generated:bb pump:none:aa")
		hashes := view.UserImport{Users: []view.HashedUser{{Name: "ann", Hash: oneHash}, {Name: "pump", Hash: oneHash}}}
		out, err = k.ImportUsers(ctx, hashes)
		want("passwords", out, err, "1 0 1 ann:generated:bb pump:imported:aa")
		hashes.Replace = true
		out, err = k.ImportUsers(ctx, hashes)
		want("replaced passwords", out, err, "0 1 1 ann:imported:bb pump:imported:aa")

		changed, err := k.ChangeUser(ctx, "ann", view.UserChange{Generate: true})
		want("new password", view.ImportedUsers{}, err, "0 0 0 ann:generated:bb pump:imported:aa")
		if !strings.Contains(fmt.Sprint(changed.Warnings), "key stays valid") {
			t.Errorf("a new password does not mention the key: %q", changed.Warnings)
		}
		_, err = k.ChangeUser(ctx, "ann", view.UserChange{RemovePSK: true})
		want("removed key", view.ImportedUsers{}, err, "0 0 0 ann:generated pump:imported:aa")
	})
}

// A page ends after exportScan users, also if none of them has a key.
func TestExportOfFewKeysAmongManyUsers(t *testing.T) {
	onPaper(t, func(t *testing.T, h *paperHost, k *Keeper) {
		key := &command.PSK{Key: []byte{1}}
		users := []command.User{{Name: "x", PSK: key}, {Name: "y", PSK: key, Disabled: true}, {Name: "z", PSK: key}}
		for i := range exportScan {
			users = append(users, command.User{Name: fmt.Sprint(i)})
		}
		if _, err := h.CommitRoster(t.Context(), putUsers(users...)[0]); err != nil {
			t.Fatal(err)
		}
		var pages []string
		for q := (view.Query{Limit: 1}); len(pages) == 0 || q.After != ""; {
			page, err := k.ExportPSKs(t.Context(), q)
			if err != nil {
				t.Fatal(err)
			}
			pages, q.After = append(pages, fmt.Sprint(page.Items)), page.Next
		}
		if got := strings.Join(pages, " "); got != "[] [{x 01}] [{z 01}]" {
			t.Errorf("the pages are %s", got)
		}
	})
}

func TestPredefinedTopicsAreCheckedAndBounded(t *testing.T) {
	onPaper(t, func(t *testing.T, _ *paperHost, k *Keeper) {
		made, err := k.AddTenant(t.Context(), view.NewTenant{Name: "acme"})
		if err != nil {
			t.Fatal(err)
		}
		ctx := view.WithTenant(t.Context(), made.Tenant.ID)
		set := func(id int, topic string) string {
			return codeOf(k.SetPredefinedTopic(ctx, view.PredefinedTopic{ID: id, Topic: topic}))
		}
		for _, topic := range []string{
			"", "a/+", "a/#", "$share/g/a", "$queue/a", "a/x${clientid}", "${clientid}/${clientid}", "a/${username}",
			strings.Repeat("a", maxTopicBytes+1),
		} {
			if code := set(1, topic); code != view.CodeInvalid {
				t.Errorf("%.40q: %q", topic, code)
			}
		}
		for id := 1; id <= maxTenantTopics; id++ {
			if code := set(id, "a/${clientid}"); code != "" {
				t.Fatal(id, code)
			}
		}
		got := []string{
			set(0, "a"), set(65535, "a"), set(65537, "a"), set(5000, "a"), set(1, "b"),
			codeOf(k.RemovePredefinedTopic(ctx, 2)), codeOf(k.RemovePredefinedTopic(ctx, 2)), set(5000, "a"),
			codeOf(k.RemovePredefinedTopic(t.Context(), 1)),
		}
		want := []string{
			view.CodeInvalid, view.CodeInvalid, view.CodeInvalid, view.CodeLimitExceeded, "", "", view.CodeNotFound, "",
			view.CodeNotFound,
		}
		if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", want) {
			t.Errorf("%q, want %q", got, want)
		}
	})
}
