package setting

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// upgraded is the view of a cluster that 0.6.0 has formed with its defaults.
func upgraded(level uint32) *state.ControlView {
	return &state.ControlView{FeatureLevel: level, Settings: map[string]string{
		KeyInboxMessages: "10000000", KeyInboxBytes: "4294967296", KeyInboxOverflow: "drop_oldest",
		keyShareMessages: "10000000", keyShareBytes: "17179869184", keySessionExpiryS: "2592000",
	}}
}

// change stores a value as the control leader does.
func change(t *testing.T, v *state.ControlView, key, value string) {
	t.Helper()
	d := ByKey(key)
	cmds := command.AppendSet(d.KeepFormed(nil, v), &command.Set{Setting: command.Setting{Key: key, Value: value}})
	batch, err := command.DecodeBatch(command.AppendBatch(nil, &command.BatchHeader{}, cmds))
	if err != nil {
		t.Fatal(err)
	}
	for it, c := batch.Commands(), new(command.Command); ; {
		var set command.Set
		if ok, _ := it.Next(c); !ok || set.Decode(c.Payload) != nil {
			return
		}
		v.Settings[set.Setting.Key] = set.Setting.Value
	}
}

func limitsOf(v *state.ControlView) string {
	s := Current(v)
	text := fmt.Sprint(s.InboxMaxMessages, s.InboxMaxBytes, s.InboxOverflow, s.ShareMaxMessages, s.ShareMaxBytes, s.MaxSessionExpiryS)
	return strings.ReplaceAll(text, fmt.Sprint(uint64(command.Unlimited)), "none")
}

const noLimits = "0 0 refuse none none 4294967295"

func TestDefaultsChangeWithTheLevel(t *testing.T) {
	if got := limitsOf(upgraded(25)); got != "10000000 4294967296 drop_oldest 10000000 17179869184 2592000" {
		t.Errorf("level 25 has %s", got)
	}
	for _, c := range []struct {
		level            uint32
		key, value, want string
	}{
		{25, KeyMaxQoS, "1", noLimits},
		{25, keySessionExpiryS, "2592000", "0 0 refuse none none 2592000"},
		{25, keyShareMessages, "10000000", "0 0 drop_oldest 10000000 none 4294967295"},
		{25, KeyInboxOverflow, "drop_oldest", "0 0 drop_oldest none none 4294967295"},
		{25, KeyInboxMessages, "50", "50 0 drop_oldest none none 4294967295"},
		{26, KeyInboxMessages, "50", "50 0 refuse none none 4294967295"},
		{26, KeyInboxOverflow, "drop_oldest", "0 0 drop_oldest none none 4294967295"},
	} {
		v := upgraded(c.level)
		change(t, v, c.key, c.value)
		if v.FeatureLevel = 26; limitsOf(v) != c.want {
			t.Errorf("%s=%s at level %d: got %s, want %s", c.key, c.value, c.level, limitsOf(v), c.want)
		}
		if Formed(v) != Formed(upgraded(25)) {
			t.Errorf("%s: a new replica would begin with %+v", c.key, Formed(v))
		}
	}
}

func TestDelayedMessagesHaveOnlyChosenLimits(t *testing.T) {
	v := upgraded(25)
	if s := Current(v); s.DelayedMaxMessages != 2_000_000 || s.DelayedMaxBytes != 1<<30 {
		t.Errorf("level 25 allows %d messages and %d bytes", s.DelayedMaxMessages, s.DelayedMaxBytes)
	}
	if s := Current(upgraded(26)); s.DelayedMaxMessages != 0 || s.DelayedMaxBytes != 0 {
		t.Errorf("level 26 allows %d messages and %d bytes", s.DelayedMaxMessages, s.DelayedMaxBytes)
	}
	change(t, v, keyDelayedMessages, "2000000")
	if v.FeatureLevel = 26; Current(v).DelayedMaxMessages != 2_000_000 {
		t.Error("the upgrade has removed a limit that the operator has set")
	}
}

func TestNewClusterHasOnlyConfiguredLimits(t *testing.T) {
	formed := func(cfg *local.Config) string {
		v := &state.ControlView{FeatureLevel: 26, Settings: map[string]string{}}
		for _, s := range FormedWith(cfg) {
			v.Settings[s.Key] = s.Value
		}
		return limitsOf(v)
	}
	cfg := local.DefaultConfig()
	if got := formed(&cfg); got != noLimits {
		t.Errorf("the defaults are %s", got)
	}
	cfg.Settings.InboxOverflow, cfg.Settings.ShareMaxMessages = "drop_oldest", 10_000_000
	if got := formed(&cfg); got != "0 0 drop_oldest 10000000 none 4294967295" {
		t.Errorf("with old defaults in the file: %s", got)
	}
}

func TestChangingDefaultsOmitWhatWasChosen(t *testing.T) {
	v := upgraded(25)
	change(t, v, keySessionExpiryS, "2592000")
	got := fmt.Sprint(ChangingDefaults(v))
	for _, want := range []string{"{inbox.max_bytes 4GiB 0}", "{inbox.overflow drop_oldest refuse}", "{share.max_bytes 16GiB 0}", "{mqtt.copy_per_subscription - *}", "{delayed.max_bytes 1GiB 0}"} {
		if !strings.Contains(got, want) || strings.Contains(got, "mqtt.max_session_expiry") {
			t.Errorf("got %s, want %s and not mqtt.max_session_expiry", got, want)
		}
	}
	if list := ChangingDefaults(upgraded(26)); len(list) > 0 {
		t.Errorf("after the upgrade: %v", list)
	}
}

func TestDropOldestForHasTheOldLimits(t *testing.T) {
	v := upgraded(25)
	change(t, v, keyDropOldestFor, "dashboard-*")
	if got := Current(v).DropOldestFor; got != "" {
		t.Errorf("level 25 has the list %q", got)
	}
	v.FeatureLevel = 26
	set := Current(v)
	for id, want := range map[string]string{"dashboard-1": "10000000 4294967296 drop_oldest", "archive": "0 0 refuse"} {
		if got := fmt.Sprint(set.Inbox(command.SessionKey{ClientID: id}, "")); got != want {
			t.Errorf("%s has %s, want %s", id, got, want)
		}
	}
}
