package gateway_test

import (
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A SUBACK confirms that earlier acknowledgements are committed, even if the SUBSCRIBE changes nothing.
func TestRepeatedSubscribeCommitsAcknowledgements_I8(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		n := clustertest.Start(t, clustertest.Config(t, t.TempDir()))
		defer clustertest.Stop(t, n)
		clustertest.WaitReady(t, n)
		var in clustertest.Inbox
		c, key := clustertest.Dial(t, n, "c", false, in.OnMessage), command.SessionKey{ClientID: "c"}
		clustertest.Subscribe(t, c, "cmd", 1)
		time.Sleep(time.Second) // the replay ends
		clustertest.Publish(t, c, "cmd", "on", 1)
		in.WaitFor(t, "cmd=on")
		time.Sleep(time.Millisecond) // the client sends its PUBACK

		clustertest.Subscribe(t, c, "cmd", 1)
		if info, _ := n.Groups.Replica(n.Groups.SessionShard(key)).State.Session(key); info.InboxMessages != 0 {
			t.Error("the acknowledged message is still queued after the SUBACK")
		}
	})
}
