package group

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
)

func TestOnlyAConfirmedLeaderProvesARemoval_I28(t *testing.T) {
	for name, c := range map[string]struct {
		readErr error
		learned []Member // what the leader learns before a majority confirms it
		want    bool
	}{
		"current":       {want: true},
		"deposed":       {readErr: local.ErrNoLeader},
		"elected again": {learned: []Member{{ID: "n4", Voter: true}}},
	} {
		info := Info{Leader: "n1", Members: []Member{{ID: "n1", Voter: true}}}
		send := func(_ context.Context, _ string, q byte, _ []byte) ([]byte, error) {
			if q == wire.AskReadIndex {
				info.Members = append(info.Members, c.learned...)
				return wire.Uint(nil, 7), c.readErr
			}
			return json.Marshal(info)
		}
		if got := confirmRemoval(t.Context(), send, "n1", 1, "n4"); got != c.want {
			t.Errorf("%s: removal confirmed: %v, want %v", name, got, c.want)
		}
	}
}
