package health

import (
	"strings"
	"testing"
)

func TestAuthHints(t *testing.T) {
	answers := map[string]*LocalStatus{"n1": {AuthHash: "a"}, "n3": {AuthHash: "a"}, "older": {}}
	if got := authHints(answers); got != nil {
		t.Errorf("nodes that agree: %q", got)
	}
	answers["n2"] = &LocalStatus{AuthHash: "b"}
	if got := authHints(answers); len(got) != 1 || !strings.HasSuffix(got[0], "nodes (n1, n3) and (n2)") {
		t.Errorf("nodes that differ: %q", got)
	}
}
