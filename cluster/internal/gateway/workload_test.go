package gateway_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// These tests count entries and simulated time, so they do not depend on the speed of the machine.

func appliedEntries(n *cluster.Node) (sum uint64) {
	for _, l := range n.Groups.Lanes() {
		sum += n.Groups.Replica(l.Shard).State.Applied()
	}
	return sum
}

// startWorker joins $share/work/jobs, and reports each message on got.
func startWorker(t *testing.T, n *cluster.Node, receiveMaximum uint16, got chan<- struct{}) {
	c, err := clustertest.Connect(t.Context(), t, mqttc.Options{
		URL: "mqtt://" + n.Addrs().MQTT, ClientID: "worker-" + n.ID(), ReceiveMaximum: receiveMaximum,
		OnMessage: func(*mqttc.Client, *mqtt.Publish) { got <- struct{}{} },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Abort() })
	clustertest.Subscribe(t, c, "$share/work/jobs", 1)
}

func awaitJobs(t *testing.T, got <-chan struct{}, count int) {
	t.Helper()
	for i := range count {
		select {
		case <-got:
		case <-time.After(10 * time.Second):
			t.Fatalf("the workers got %d of %d messages", i, count)
		}
	}
}

// playFleet has each device publish once, and returns the entries per message and the median time to a PUBACK.
func playFleet(t *testing.T, n *cluster.Node, devices []*mqttc.Client, gap time.Duration) (float64, time.Duration) {
	before, waits := appliedEntries(n), make([]time.Duration, len(devices))
	var all sync.WaitGroup
	for i, c := range devices {
		all.Go(func() {
			began := time.Now()
			if _, err := c.Publish(t.Context(), &mqtt.Publish{Topic: []byte("jobs"), QoS: 1}); err != nil {
				t.Error(err)
			}
			waits[i] = time.Since(began)
		})
		time.Sleep(gap)
	}
	all.Wait()
	time.Sleep(time.Second)
	slices.Sort(waits)
	return float64(appliedEntries(n)-before) / float64(len(devices)), waits[len(waits)/2]
}

func TestFleetNeedsFewEntries(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, _ := clustertest.Form(t, 3, nil)
		devices, got := make([]*mqttc.Client, 450), make(chan struct{}, 2000)
		for i := range devices {
			devices[i] = clustertest.Dial(t, nodes[i%3], fmt.Sprint("device", i), true, nil)
			defer devices[i].Abort()
		}
		for _, n := range nodes {
			startWorker(t, n, 0, got)
		}
		_, first := playFleet(t, nodes[0], devices, time.Millisecond) // a first publish never lingers
		if entries, wait := playFleet(t, nodes[0], devices, time.Millisecond); entries > 0.7 || wait > first+15*time.Millisecond {
			t.Errorf("at 1,000/s a message takes %.2f entries and %v, and %v without lingering", entries, wait, first)
		}
		if entries, wait := playFleet(t, nodes[0], devices[:150], 10*time.Millisecond); entries > 2.5 || wait > first {
			t.Errorf("at 100/s a message takes %.2f entries and %v, and %v without lingering", entries, wait, first)
		}
		if _, wait := playFleet(t, nodes[0], slices.Repeat(devices[:1], 150), 2*time.Millisecond); wait > first+time.Millisecond {
			t.Errorf("a message of one fast client takes %v, and %v without lingering", wait, first)
		}
		awaitJobs(t, got, 2*len(devices)+300)

		began := time.Now() // a client that waits for each message is not delayed, on whichever node the worker is
		for range 90 {
			clustertest.Publish(t, devices[0], "jobs", "", 1)
			awaitJobs(t, got, 1)
		}
		if each := time.Since(began) / 90; each > 3*first {
			t.Errorf("a delivery takes %v, and a commit %v", each, first)
		}
	})
}

func TestSmallWindowDoesNotWaitForATimer(t *testing.T) {
	for name, c := range map[string]struct {
		options        view.QueueOptions
		receiveMaximum uint16
		remote         bool
	}{
		"prefetch":          {options: view.QueueOptions{Prefetch: 1}},
		"Receive Maximum":   {receiveMaximum: 1},
		"without a replica": {options: view.QueueOptions{Prefetch: 1}, remote: true},
	} {
		clustertest.SimulateSubtest(t, name, func(t *testing.T) {
			const jobs = 50
			n, gateway := clustertest.WithGateway(t, func(*cluster.Config) {})
			if _, err := n.DeclareQueue(t.Context(), view.NewQueue{Name: "work", Filter: "jobs", QueueOptions: c.options}); err != nil {
				t.Fatal(err)
			}
			publisher, got := clustertest.Dial(t, n, "publisher", true, nil), make(chan struct{}, jobs)
			defer publisher.Abort()
			for range jobs {
				clustertest.Publish(t, publisher, "jobs", "", 1)
			}
			if c.remote {
				n = gateway
			}
			startWorker(t, n, c.receiveMaximum, got)
			began := time.Now()
			awaitJobs(t, got, jobs)
			if each := time.Since(began) / jobs; each >= lane.ShareAckDelay/2 {
				t.Errorf("a job takes %v", each)
			}
		})
	}
}

func TestCommitIndexGoesFirstWhereItIsAwaited(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, _ := clustertest.Form(t, 3, func(cfg *cluster.Config) { cfg.Settings.Shards = 1 })
		time.Sleep(5 * time.Second)
		at := slices.IndexFunc(nodes, func(n *cluster.Node) bool { return n.Groups.Leading(1) != nil })
		leader, reader, other := nodes[at], nodes[(at+1)%3], nodes[(at+2)%3]
		c := clustertest.Dial(t, reader, "c", false, func(*mqttc.Client, *mqtt.Publish) {})
		defer c.Abort()
		clustertest.Subscribe(t, c, "t", 1)
		behind := func(n *cluster.Node, retain bool, then func()) (count int) {
			for range 10 {
				time.Sleep(330 * time.Millisecond)
				index := appliedEntries(leader) + 1
				clustertest.Send(t, c, mqtt.Publish{Topic: []byte("t"), Payload: []byte("x"), QoS: 1, Retain: retain})
				then()
				if time.Sleep(2 * time.Millisecond); appliedEntries(n) < index {
					count++
				}
			}
			return count
		}
		if count := behind(other, false, func() {}); count < 8 { // a heartbeat carries the index too
			t.Errorf("a node on which nobody waits was told %d of 10 times", 10-count)
		}
		behind(reader, false, func() {
			time.Sleep(lane.AckDelay + 5*time.Millisecond)
			index := appliedEntries(leader)
			if time.Sleep(2 * time.Millisecond); appliedEntries(reader) < index {
				t.Error("the subscriber's node has not applied its acknowledgement")
			}
		})
		for name, count := range map[string]int{
			"the subscriber's node": behind(reader, false, func() {}),
			"a retained message":    behind(other, true, func() {}),
			"after 50 ms":           behind(other, false, func() { time.Sleep(50 * time.Millisecond) }),
			"after a read index":    behind(other, false, func() { _, _ = other.Groups.ReadIndex(t.Context(), 1) }),
		} {
			if count > 0 {
				t.Errorf("%s: the replica was behind %d of 10 times", name, count)
			}
		}
	})
}
