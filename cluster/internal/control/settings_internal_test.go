package control

import (
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestSettingsDiffer: every kind of cluster setting is reported by its name in the file.
func TestSettingsDiffer(t *testing.T) {
	cfg := local.DefaultConfig()
	cfg.Settings.Shards, cfg.Settings.Replicas = 1, 1
	c := follower(t, grouptest.Formed(t, setting.FormedWith(&cfg)...))
	c.Cfg = cfg
	if got := c.SettingsDiffer(); len(got) > 0 {
		t.Errorf("%v differ from themselves", got)
	}
	cfg.Settings.Shards, cfg.Settings.Replicas, cfg.Settings.MaxSubscriptions, cfg.Lease.Renew = 2, 2, 2, time.Millisecond
	c.Cfg = cfg
	if got, want := c.SettingsDiffer(), []string{"lease.renew", "mqtt.max_subscriptions", "shards", "replicas"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestNoMaximumThatNobodyChose: clusters were formed with a maximum keep alive of 1 h. It counts only if an
// operator has asked for it.
func TestNoMaximumThatNobodyChose(t *testing.T) {
	formed := func(d time.Duration) map[string]string {
		cfg, out := local.DefaultConfig(), map[string]string{}
		cfg.Session.MaxKeepAlive = d
		for _, s := range setting.FormedWith(&cfg) {
			out[s.Key] = s.Value
		}
		return out
	}
	restored := func(set ...command.Setting) map[string]string {
		v := &state.ControlView{Settings: formed(0)}
		var cmds [][]byte
		for _, s := range set {
			cmds = append(cmds, command.AppendSet(nil, &command.Set{Setting: s}))
		}
		for _, cmd := range settingsHere(v, cmds) {
			s, _ := asSetting(cmd)
			v.Settings[s.Key] = s.Value
		}
		return v.Settings
	}
	old, chosen := command.Setting{Key: setting.KeyKeepAliveS, Value: "3600"}, command.Setting{Key: setting.FormedPrefix + setting.KeyKeepAliveS, Value: setting.FormedAbsent}
	for name, c := range map[string]struct {
		settings map[string]string
		want     time.Duration
	}{
		"a new cluster":                   {formed(local.DefaultConfig().Session.MaxKeepAlive), 0},
		"a new one with 1 h in its file":  {formed(time.Hour), time.Hour},
		"a new one with 2 h in its file":  {formed(2 * time.Hour), 2 * time.Hour},
		"an old one":                      {map[string]string{setting.KeyKeepAliveS: "3600"}, 0},
		"an old one with another maximum": {map[string]string{setting.KeyKeepAliveS: "600"}, 10 * time.Minute},
		"a backup of an old one":          {restored(old), 0},
		"a backup of one that has chosen": {restored(old, chosen), time.Hour},
	} {
		cfg := local.DefaultConfig()
		if got := setting.Limits(&cfg, &state.ControlView{Settings: c.settings}).MaxKeepAlive; got != c.want {
			t.Errorf("%s: the maximum is %v, want %v", name, got, c.want)
		}
	}
}

func TestRestoreSkipsTheLayout(t *testing.T) {
	for _, key := range []string{setting.KeyReplicas, setting.KeySites, setting.KeyPendingSites, setting.KeyPromotions, setting.KeyLeaderZones} {
		cmd := command.AppendSet(nil, &command.Set{Setting: command.Setting{Key: key, Value: "-"}})
		if len(settingsHere(&state.ControlView{}, [][]byte{cmd})) > 0 {
			t.Errorf("%s is restored", key)
		}
	}
}

// A backup of 0.6.0 stores that version's defaults, which must not come back as an operator's limits.
func TestRestoreBringsOnlyChosenLimits(t *testing.T) {
	var cmds [][]byte
	for key, value := range map[string]string{
		setting.KeyInboxMessages: "10000000", setting.KeyInboxBytes: "4294967296", setting.FormedPrefix + setting.KeyInboxBytes: "1024",
	} {
		cmds = append(cmds, command.AppendSet(nil, &command.Set{Setting: command.Setting{Key: key, Value: value}}))
	}
	v := &state.ControlView{FeatureLevel: 26, Settings: map[string]string{setting.KeyInboxMessages: "7", setting.KeyInboxBytes: "0"}}
	for _, cmd := range settingsHere(v, cmds) {
		s, _ := asSetting(cmd)
		v.Settings[s.Key] = s.Value
	}
	if got := setting.Current(v); got.InboxMaxMessages != 0 || got.InboxMaxBytes != 4<<30 {
		t.Errorf("got %+v, want only the limit of bytes", got)
	}
}

func TestSettingAnOldDefaultKeepsIt(t *testing.T) {
	c, v := follower(t, grouptest.Formed(t)), &state.ControlView{FeatureLevel: 25, Settings: map[string]string{setting.KeyInboxBytes: "4294967296"}}
	if values, err := c.changedValues(v, map[string]string{"inbox.max_bytes": "4GiB"}); err != nil || len(values) != 1 {
		t.Errorf("the request stores %v, error %v", values, err)
	}
}
