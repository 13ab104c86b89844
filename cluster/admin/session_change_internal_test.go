package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/wire"
)

// Repeating a request cannot help if a node does not know it.
func TestAnOlderNodeEndsAChange(t *testing.T) {
	_, unknown := new(wire.Questions).Answer(t.Context(), wire.AskChangeSession, &wire.Dec{})
	old := fmt.Errorf("request to n2: %w", &peer.RemoteError{Message: unknown.Error()})
	if r := (changeResult{}).with(tooOld(old, "n2", "which leads")); r.Refusal == nil || !strings.Contains(r.Refusal.Detail, "older version") {
		t.Errorf("an unknown question: %+v", r)
	}
	if r := (changeResult{}).with(tooOld(peer.ErrLinkDown, "n2", "which leads")); r.Refusal != nil || r.Retry == "" {
		t.Errorf("a link that is down: %+v", r)
	}
}
