package gateway

import (
	"context"
	"encoding/hex"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/peer"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// withLeader returns a gateway without replicas. Its leader handles wire.AskQueueEnds only if there are replies.
func withLeader(t *testing.T, replies ...[]byte) *Gateway {
	t.Helper()
	gw, _ := withOneLane(t)
	gw.peers = &ask.Peers{Node: gw.Node}
	if len(replies) > 0 {
		gw.peers.Questions.Handle(wire.AskQueueEnds, func(context.Context, *wire.Dec) (resp []byte, _ error) {
			resp, replies = replies[0], replies[1:]
			return resp, nil
		})
	}
	gw.peers.Links = peer.NewNode("leader", nil, map[peer.Kind]peer.Handler{peer.KindQuery: gw.peers.Handle}, nil, peer.Options{})
	t.Cleanup(func() { _ = gw.peers.Links.Close() })
	gw.groups.Hint(1, "leader")
	return gw
}

func TestPollWakesAllSessionsOnlyIfTheLeaderCannotListThem(t *testing.T) {
	tooMany := encodeQueueEnds(make([]state.QueueEnd, maxEndsBytes/4))
	for name, c := range map[string]struct {
		replies [][]byte
		wakeAll bool
	}{
		"failed request": {nil, false},
		"idle":           {[][]byte{{endsListed}}, false},
		"no leader":      {[][]byte{{endsNotLeader}}, false},
		"long list":      {[][]byte{tooMany}, true},
		"redirected":     {[][]byte{append([]byte{endsNotLeader}, "leader"...), tooMany}, true},
	} {
		if got := withLeader(t, c.replies...).pollShard(1); got != c.wakeAll {
			t.Errorf("%s: wakes all sessions: %v, want %v", name, got, c.wakeAll)
		}
	}
}

func TestFailedFetchIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gw := withLeader(t)
		_, _ = gw.Fetch(t.Context(), command.SessionRef{Epoch: 1}, 0, 1, 1) // the request fails
		_, _ = gw.Fetch(t.Context(), command.SessionRef{Epoch: 2}, 0, 1, 1) // no leader is known
		_, _ = gw.decodeFetched(1, command.SessionRef{Epoch: 3}, 0, []byte{fetchRetry})
		if due := gw.refetch.refs[refetchFailed]; len(due) != 3 {
			t.Errorf("fetches to repeat: %v, want 3", due)
		}
	})
}

func FuzzQueueEnds(f *testing.F) {
	ref := command.SessionRef{SessionKey: command.SessionKey{Tenant: "t", ClientID: "c"}, Epoch: 7}
	golden := encodeQueueEnds([]state.QueueEnd{{Ref: ref, End: 9}})
	if got := hex.EncodeToString(golden); got != "01017401630709" {
		f.Errorf("the encoding has changed to %s", got)
	}
	f.Add(golden)
	f.Add(golden[:4])
	f.Fuzz(func(t *testing.T, resp []byte) {
		ends, _ := decodeQueueEnds(resp)
		if again, complete := decodeQueueEnds(encodeQueueEnds(ends)); complete && !slices.Equal(again, ends) {
			t.Errorf("%v decodes as %v", ends, again)
		}
	})
}
