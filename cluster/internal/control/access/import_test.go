package access

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

// failingHost loses its leader after some commits.
type failingHost struct {
	*paperHost
	commits int
}

func (h *failingHost) CommitRoster(ctx context.Context, cmd []byte) (command.ResultCode, error) {
	if h.commits--; h.commits < 0 {
		return 0, local.ErrNoLeader
	}
	return h.paperHost.CommitRoster(ctx, cmd)
}

func TestAFailedImportReportsItsProgress(t *testing.T) {
	hash, err := auth.Hash([]byte("secret"), 0)
	if err != nil {
		t.Fatal(err)
	}
	var in view.UserImport
	for i := range 2000 {
		in.Users = append(in.Users, view.HashedUser{Name: fmt.Sprint("device-", i), Hash: hash})
	}
	onPaper(t, func(t *testing.T, h *paperHost, k *Keeper) {
		failing := New(k.node, &failingHost{paperHost: h, commits: 2}, &session.Config{})
		failing.conns = h
		_, err := failing.ImportUsers(t.Context(), in)
		stopped, ok := errors.AsType[*view.ImportError](err)
		if !ok || !errors.Is(err, local.ErrNoLeader) {
			t.Fatalf("the import ended with %v", err)
		}
		p, stored := stopped.Progress, h.View().Roster
		if p.Added == 0 || p.Added != stored.UserCount() || p.Unknown == 0 || p.Unknown > importPart ||
			stored.User("", in.Users[p.Added-1].Name) == nil {
			t.Fatalf("the progress is %+v, and %d users are stored", p, stored.UserCount())
		}
		if out, err := k.ImportUsers(t.Context(), in); err != nil || out.Kept != p.Added || out.Added != 2000-p.Added {
			t.Errorf("the repeated import: %+v, %v", out, err)
		}
	})
}

func TestTheNumberOfUsersIsLimited(t *testing.T) {
	onPaper(t, func(t *testing.T, _ *paperHost, k *Keeper) {
		if err := k.roomForUsers(&roster.Roster{}, "", maxUsers, 0); err != nil {
			t.Errorf("%d users are refused: %v", maxUsers, err)
		}
		if code := codeOf(nil, k.roomForUsers(&roster.Roster{}, "", maxUsers+1, 0)); code != view.CodeLimitExceeded {
			t.Errorf("%d users: %q", maxUsers+1, code)
		}
	})
}
