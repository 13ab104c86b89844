package setting

import (
	"strings"
	"testing"
)

func TestClientListValues(t *testing.T) {
	for value, want := range map[string]string{"": "-", "-": "-", "007": "007", " user:b , a*,a*": "a*,user:b"} {
		if d, stored, err := Judge(keyNoAliases, value); err != nil || d.Format(stored) != want {
			t.Errorf("%q is shown as %q (%v), want %q", value, d.Format(stored), err, want)
		}
	}
	for _, value := range []string{"a,,b", "*a", "user:", "a,-", "a\nb", "\xff", strings.Repeat("a", maxClientsBytes+1)} {
		if _, _, err := Judge(keyNoAliases, value); err == nil {
			t.Errorf("%.20q was accepted", value)
		}
	}
}
