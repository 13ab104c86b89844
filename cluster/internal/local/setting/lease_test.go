package setting

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestLeaseChangesAreCheckedTogether(t *testing.T) {
	cfg := local.DefaultConfig()
	v := &state.ControlView{Settings: map[string]string{KeyLeaseRenew: "1000", KeyLeaseLost: "5000"}}
	for _, c := range []struct {
		changes map[string]string
		valid   bool
	}{
		{map[string]string{KeyLeaseLost: "4000"}, false}, // an election could take longer
		{map[string]string{KeyLeaseRenew: "2000"}, false},
		{map[string]string{KeyLeaseRouting: "6000"}, false},
		{map[string]string{KeyLeaseRenew: "2000", KeyLeaseRouting: "6000", KeyLeaseLost: "6000"}, true},
	} {
		if err := CheckLeases(&cfg, v, c.changes); (err == nil) != c.valid {
			t.Errorf("%v: %v", c.changes, err)
		}
	}
}

func TestLeaseLengthsAreStoredInMilliseconds(t *testing.T) {
	for _, name := range []string{"lease.renew", "lease.lost_after", "lease.routing"} {
		_, stored, err := Judge(name, "4500ms")
		if err != nil || stored != "4500" {
			t.Fatalf("%s: %q, %v", name, stored, err)
		}
	}
}
