package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

// TestOneNodeKeepsItsWord_I1: what was acknowledged for an offline session
// survives a crash of the only node.
func TestOneNodeKeepsItsWord_I1(t *testing.T) { clustertest.Simulate(t, testOneNodeKeepsItsWord) }

func testOneNodeKeepsItsWord(t *testing.T) {
	cfg := clustertest.Config(t, t.TempDir())
	n := clustertest.Start(t, cfg)
	clustertest.WaitReady(t, n)

	var in clustertest.Inbox
	sub := clustertest.Dial(t, n, "sub", false, in.OnMessage)
	clustertest.Subscribe(t, sub, "a/#", 2)
	pub := clustertest.Dial(t, n, "pub", true, nil)
	clustertest.Publish(t, pub, "a/0", "zero", 0)
	clustertest.Publish(t, pub, "a/1", "one", 1)
	in.WaitFor(t, "a/0=zero", "a/1=one")
	sub.Abort()
	clustertest.Publish(t, pub, "a/2", "two", 1)
	clustertest.Publish(t, pub, "a/3", "three", 2)

	n.Kill()
	pub.Abort()
	n = clustertest.Start(t, cfg)
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	var again clustertest.Inbox
	sub = clustertest.Dial(t, n, "sub", false, again.OnMessage)
	defer sub.Abort()
	if !sub.Connack().SessionPresent {
		t.Error("session present is 0 after the restart")
	}
	clustertest.WaitFor(t, 10*time.Second, "the queued messages", func() string {
		again.Mu.Lock()
		defer again.Mu.Unlock()
		got := again.Got
		if len(got) > 0 && got[0] == "a/1=one" { // its acknowledgement died with the connection
			got = got[1:]
		}
		if fmt.Sprint(got) == "[a/2=two a/3=three]" {
			return ""
		}
		return fmt.Sprint("got ", again.Got)
	})
}

// TestThreeNodesServeEachOther: publisher and subscriber on different nodes,
// all QoS, durable and transient sessions.
func TestThreeNodesServeEachOther(t *testing.T) {
	clustertest.Simulate(t, testThreeNodesServeEachOther)
}

func testThreeNodesServeEachOther(t *testing.T) {
	nodes, _ := clustertest.Form(t, 3, nil)
	for _, clean := range []bool{true, false} {
		var in clustertest.Inbox
		sub := clustertest.Dial(t, nodes[0], fmt.Sprint("sub-", clean), clean, in.OnMessage)
		clustertest.Subscribe(t, sub, "b/+", 2)
		var want []string
		for i, n := range nodes {
			pub := clustertest.Dial(t, n, fmt.Sprint("pub-", i, clean), i != 0, nil)
			for q := byte(0); q <= 2; q++ {
				text := fmt.Sprint(i, "-", q)
				clustertest.Publish(t, pub, "b/"+text, text, q)
				want = append(want, "b/"+text+"="+text)
				in.WaitFor(t, want...)
			}
			pub.Abort()
		}
		sub.Abort()
	}
}
