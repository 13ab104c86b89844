package setting

import "testing"

func TestOnlyADashTurnsSitesOff(t *testing.T) {
	for value, want := range map[string]string{"-": "-", "B, a": "a,b", "": "", "a": "", "a,A": ""} {
		if _, stored, err := Judge("sites", value); stored != want || (err == nil) != (want != "") {
			t.Errorf("%q is stored as %q: %v", value, stored, err)
		}
	}
}
