package state_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestOfflineSince(t *testing.T) {
	for _, c := range []struct {
		options state.Options
		expiry  uint32
		known   bool
	}{
		{optionsAt(24), 3600, true}, {optionsAt(24), command.NeverExpires, false},
		{optionsAt(25), 3600, true}, {optionsAt(25), command.NeverExpires, true},
	} {
		r := newRig(t, c.options)
		set := r.s.Settings()
		set.MaxSessionExpiryS = 0
		r.one(command.OK, configureCmd(set))
		expiry := func(cmd *command.Connect) { cmd.ExpiryS = c.expiry }
		ref := r.connect("a", expiry)
		r.after(60_000)
		r.one(command.OK, disc(ref, command.DisconnectNormal, 0))
		want, _, _ := r.s.Times()
		if !c.known {
			want = 0
		}
		r.after(60_000)
		r.writeBack()
		r.restart()
		if in, _ := r.s.Session(ref.SessionKey); !in.Offline() || in.OfflineSince() != want {
			t.Errorf("level %d: %+v, want offline since %d", set.FeatureLevel, in, want)
		}
		for _, ref := range []command.SessionRef{r.connect("a", expiry), r.sleeper("b")} {
			if in, _ := r.s.Session(ref.SessionKey); in.Offline() || in.OfflineSince() != 0 {
				t.Errorf("level %d: %+v counts as offline", set.FeatureLevel, in)
			}
		}
	}
}
