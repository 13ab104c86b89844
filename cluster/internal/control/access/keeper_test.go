package access

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/statetest"
	"github.com/flotilla-mqtt/flotilla/session"
)

// paperHost is a control machine without Raft. Its other node, n2, may be silent.
type paperHost struct {
	Host
	k       *Keeper
	mu      sync.Mutex
	machine *state.Control
	silent  atomic.Bool
}

func (h *paperHost) View() *state.ControlView      { return h.machine.View() }
func (h *paperHost) Barrier(context.Context) error { return nil }
func (h *paperHost) AdmitStored(int64) error       { return nil }
func (h *paperHost) Leads() bool                   { return true }
func (h *paperHost) Enforce(session.Rights)        {}
func (h *paperHost) Review()                       {}

func (h *paperHost) IdentityOf(command.SessionKey) *session.Identity { return nil }
func (h *paperHost) LedShards() []*group.Lead                        { return nil }

func (h *paperHost) CommitRoster(_ context.Context, cmd []byte) (command.ResultCode, error) {
	time.Sleep(time.Millisecond)
	h.mu.Lock()
	defer h.mu.Unlock()
	entry := command.BuildEntry(nil, &command.Header{}, command.AppendBatch(nil, &command.BatchHeader{}, cmd))
	batches, err := h.machine.Apply(h.machine.Applied()+1, entry)
	if err != nil {
		return 0, err
	}
	h.k.Changed()
	results, err := command.DecodeResults(batches[0].Results, 1)
	return results[0].Code, err
}

func (h *paperHost) Ask(ctx context.Context, _ string, _ byte, body []byte) ([]byte, error) {
	if h.silent.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return h.k.answerInForce(ctx, &wire.Dec{B: body})
}

func onPaper(t *testing.T, fn func(t *testing.T, h *paperHost, k *Keeper)) {
	synctest.Test(t, func(t *testing.T) {
		node, h := local.New("n1", local.Config{Clock: time.Now}, zap.NewNop(), nil), &paperHost{machine: state.NewControl()}
		defer node.Wait()
		defer node.End(nil)
		h.k = New(node, h, &session.Config{})
		h.k.Start(h)
		loadErr := h.machine.Load(statetest.NewMemStore())
		up := command.NodeUp{Node: command.Node{ID: "n2", FeatureLevel: local.KnownFeatureLevel}}
		if _, err := h.CommitRoster(t.Context(), command.AppendNodeUp(nil, &up)); err != nil {
			t.Fatal(loadErr, err)
		}
		fn(t, h, h.k)
	})
}

func newUser(name string) view.NewUser {
	return view.NewUser{Name: name, UserChange: view.UserChange{Generate: true}}
}

// codeOf is the code of a refusal, or "" without an error.
func codeOf(_ any, err error) string {
	if r, ok := errors.AsType[*view.Refusal](err); ok {
		return r.Code
	} else if err != nil {
		return err.Error()
	}
	return ""
}

func TestALaggingNodeGetsNoLease_I30(t *testing.T) {
	onPaper(t, func(t *testing.T, _ *paperHost, k *Keeper) {
		renew := func(incarnation, revision uint64, wantSent, wantLease bool) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			sent := false
			_, err := k.RenewLease(ctx, incarnation, func() (uint64, uint64, error) { sent = true; return 5, revision, nil })
			if sent != wantSent || (err == nil) != wantLease {
				t.Errorf("sent %v, %v", sent, err)
			}
		}
		renew(0, 1, true, false)
		_, _ = k.AddUser(t.Context(), newUser("ann"))
		renew(0, 1, true, true)
		renew(5, 2, true, true)
		renew(5, 2, false, false)
	})
}

func TestASilentNodeIsNamedAndHoldsARemoval(t *testing.T) {
	onPaper(t, func(t *testing.T, h *paperHost, k *Keeper) {
		_, _ = k.AddUser(t.Context(), newUser("ann"))
		h.silent.Store(true)
		began := time.Now()
		out, err := k.RemoveUser(t.Context(), "ann")
		if took := time.Since(began).Round(time.Second); !slices.Equal(out.Pending, []string{"n2"}) || took != time.Second {
			t.Errorf("%+v, %v after %v", out, err, took)
		}
		for _, want := range []string{view.CodeConflict, ""} {
			time.Sleep(10 * time.Second)
			if code := codeOf(k.AddUser(t.Context(), newUser("ann"))); code != want {
				t.Errorf("the name again: %q, want %q", code, want)
			}
			h.silent.Store(false)
		}
	})
}

func TestALoginDoesNotUndoAChange(t *testing.T) {
	onPaper(t, func(t *testing.T, _ *paperHost, k *Keeper) {
		_, _ = k.AddUser(t.Context(), newUser("ann"))
		atLogin := k.Roster().User("", "ann")
		_, _ = k.ChangeUser(t.Context(), "ann", view.UserChange{Disabled: new(true)})
		k.Rehash(atLogin, "stale")
		time.Sleep(time.Minute)
		if u := k.Roster().User("", "ann"); !u.Disabled || u.Hash == "stale" {
			t.Errorf("%+v", u)
		}
	})
}

func TestChangesOfRules(t *testing.T) {
	onPaper(t, func(t *testing.T, _ *paperHost, k *Keeper) {
		ctx, rule, deny := t.Context(), view.Rule{Allow: "all", Topics: []string{"a"}}, view.RuleOptions{Default: "deny"}
		nobody := view.Rule{Allow: "all", Users: []string{}, Topics: rule.Topics}
		tooMany := view.RuleList{RuleOptions: deny, Rules: slices.Repeat([]view.Rule{rule}, maxRules+1)}
		for want, got := range map[string]string{
			view.CodeConflict:        codeOf(k.AddRule(ctx, view.NewRule{Rule: rule}, nil)),
			view.CodeInvalid:         codeOf(k.AddRule(ctx, view.NewRule{Rule: nobody, RuleOptions: deny}, nil)),
			view.CodeNotFound:        codeOf(k.RemoveRule(ctx, 1, nil)),
			view.CodeLimitExceeded:   codeOf(k.ReplaceRules(ctx, tooMany, nil)),
			view.CodeVersionMismatch: codeOf(k.SetRuleOptions(ctx, deny, func(uint64) bool { return false })),
		} {
			if got != want {
				t.Errorf("%q, want %q", got, want)
			}
		}
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(func() { _, _ = k.AddRule(ctx, view.NewRule{Rule: rule, RuleOptions: deny}, nil) })
		}
		wg.Wait()
		list, _ := k.Rules(ctx, false)
		if out, err := k.ReplaceRules(ctx, list, nil); out.Count != 10 || out.Revision != list.Revision {
			t.Errorf("ten rules at once, and the same list again: %+v, %v", out, err)
		}
	})
}

func TestClearingTheAuthorizerNamesASilentNode(t *testing.T) {
	onPaper(t, func(t *testing.T, h *paperHost, k *Keeper) {
		h.silent.Store(true)
		out, err := k.ClearAuthorizer(t.Context(), "", "")
		if codeOf(out, err) != view.CodeNodeUnreachable || !strings.Contains(err.Error(), "n2") {
			t.Errorf("%+v, %v", out, err)
		}
	})
}
