package setting

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// TestSettingsAreWhatTheFileHas: every key that a cluster is formed with is in the table,
// and its value round-trips in the units that people write.
func TestSettingsAreWhatTheFileHas(t *testing.T) {
	cfg := local.DefaultConfig()
	byKey := map[string]Def{}
	for _, d := range Defs() {
		byKey[d.Key] = d
	}
	for _, s := range Configured(&cfg) {
		d, ok := byKey[s.Key]
		if !ok {
			t.Errorf("%s is not in the table", s.Key)
			continue
		}
		if d.Changes == ChangesNever {
			continue
		}
		if back, err := d.parse(d.Format(s.Value)); err != nil || back != s.Value {
			t.Errorf("%s: %s reads %s, then %s, %v", d.Name, s.Value, d.Format(s.Value), back, err)
		}
	}
	for name, want := range map[string]string{"mqtt.max_packet_size": "16MiB", "mqtt.max_session_expiry": "4294967295s", "mqtt.max_keepalive": "0", "retained.expiry": "0"} {
		d, _ := named(name)
		for _, s := range Configured(&cfg) {
			if s.Key == d.Key && d.Format(s.Value) != want {
				t.Errorf("%s is %s, want %s", name, d.Format(s.Value), want)
			}
		}
	}
}

func TestSettingsRefuse(t *testing.T) {
	for name, values := range map[string][]string{
		"mqtt.max_qos":            {"3", "-1", "x", "", "1.5"},
		"mqtt.max_packet_size":    {"1", "512", "257MiB", "1MB", "18446744073709551615GiB"},
		"mqtt.max_keepalive":      {"1d", "1500ms", "-1s", "soon", "65536s"},
		"mqtt.retain_available":   {"yes", "1", ""},
		"inbox.overflow":          {"drop", ""},
		"mqtt.receive_maximum":    {"0", "65536"},
		"mqtt.max_session_expiry": {"200000d"},
		"replicas":                {"0", "8", ""},
		"sites":                   {"a", "a,A", "a,b,c", "a b,c"},
		"sites.promotions":        {"-"},
		"placement.leader_zones":  {"a,", "a,-", "a\x1b"},
		"nothing":                 {"1"},
		"shards":                  {"9"},
		"lease.lost_after":        {"1s500us", "999ms", "2h"},
		"lease.routing":           {"0", "99ms", "500"},
	} {
		for _, v := range values {
			if _, _, err := Judge(name, v); err == nil {
				t.Errorf("%s=%s was taken", name, v)
			}
		}
	}
	if _, stored, err := Judge("settings.mqtt.max_keepalive", "2m"); err != nil || stored != "120" {
		t.Errorf("with its section: %s, %v", stored, err)
	}
}

// TestShardsBeginWithWhatTheClusterWasFormedWith: a replica that is made after a change
// replays the log from its beginning, and must decide as the others did then.
func TestShardsBeginWithWhatTheClusterWasFormedWith(t *testing.T) {
	v := &state.ControlView{Settings: map[string]string{KeyInboxMessages: "100", KeyInboxOverflow: "refuse", KeyShareStrategy: "sticky"}}
	formed := Formed(v)
	if formed.InboxMaxMessages != 100 || formed.ShareStrategy != command.ShareSticky {
		t.Fatalf("unchanged: %+v", formed)
	}
	changed := &state.ControlView{Settings: map[string]string{
		KeyInboxMessages: "7", FormedPrefix + KeyInboxMessages: "100", KeyInboxOverflow: "drop_oldest", FormedPrefix + KeyInboxOverflow: "refuse", KeyShareStrategy: "sticky",
		KeyMaxSubscriptions: "5", FormedPrefix + KeyMaxSubscriptions: FormedAbsent,
	}}
	if got := Formed(changed); got != formed {
		t.Errorf("a shard would begin with %+v instead of %+v", got, formed)
	}
	if got := Current(changed); got.InboxMaxMessages != 7 || got.InboxOverflow != command.OverflowDropOldest || got.MaxSubscriptions != 5 {
		t.Errorf("now: %+v", got)
	}
}

// Sessions count what they lose, and members of shares give back. A shard never begins with either.
func TestDropsAndReturnsComeWithConfigure(t *testing.T) {
	for stored, want := range map[string]uint32{"7": 7, "0": 0, "": 30} { // a cluster of an older program has no value
		v := &state.ControlView{Settings: map[string]string{keyShareReturnS: stored}}
		if got := Current(v); !got.CountDrops || got.ShareReturnS != want {
			t.Errorf("%q: %+v", stored, got)
		}
		if got := Formed(v); got.CountDrops || got.ShareReturnS != 0 {
			t.Errorf("%q: a shard begins with %+v", stored, got)
		}
	}
}

func TestShareLimitsComeWithConfigure(t *testing.T) {
	absent := &state.ControlView{}
	set := &state.ControlView{Settings: map[string]string{keyShareMessages: "5", keyShareBytes: "4096", keyKeptOverflow: "drop_oldest"}}
	if Formed(set) != Formed(absent) {
		t.Errorf("a shard begins with %+v", Formed(set))
	}
	want := Current(absent)
	want.ShareMaxMessages, want.ShareMaxBytes, want.KeptOverflow = 5, 4096, command.OverflowDropOldest
	if got := Current(set); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestTheBoundOfKeptResultsComesWithConfigure(t *testing.T) {
	if v := new(state.ControlView); Current(v).MaxKeptResults != 32<<20 || Formed(v).MaxKeptResults != 0 {
		t.Errorf("current %+v, formed %+v", Current(v), Formed(v))
	}
}
