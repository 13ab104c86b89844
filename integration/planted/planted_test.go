package planted

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// bug is one that a build with the tag planted has on purpose, if FLOTILLA_PLANTED names it.
type bug struct {
	name string
	// what it does.
	does string
	// by are the tests, mostly of integration/sim, that must notice it, the likeliest first.
	by []simRun
}

// simRun is one test of the simulation, with the seeds of TestSeeds, or of another package. .ci/tests finds
// the packages to build by searching this folder for the field room.
type simRun struct {
	test        string
	first, last int
	room        string
	// operated selects the second run of each seed instead of the first.
	operated bool
}

func (s simRun) String() string {
	switch {
	case s.room != "":
		return s.test + " of " + s.room
	case s.first == 0:
		return s.test
	case s.operated:
		return fmt.Sprintf("%s, operated runs of seeds %d to %d", s.test, s.first, s.last)
	}
	return fmt.Sprintf("%s, seeds %d to %d", s.test, s.first, s.last)
}

func (s simRun) pkg() string { return cmp.Or(s.room, "integration/sim") }

func directed(test string) simRun { return simRun{test: test} }

// seeds are what a bug is given when no directed test is made for it. Those of the unplanted build pass (see
// TestPlanted).
func seeds() simRun { return simRun{test: "TestSeeds", first: 1, last: 20} }

// operated returns the runs of some seeds in which an operator works.
func operated(first, last int) simRun {
	return simRun{test: "TestSeeds", first: first, last: last, operated: true}
}

// bugs lists all injected bugs. TestReliabilityTable writes them to integration/FAULTS.md.
func bugs() []bug {
	return slices.Concat([]bug{
		{name: "ack-before-commit", does: "PUBACK when the message is in the lane", by: []simRun{directed("TestPowerLossAfterAck")}},
		{name: "log-unsynced", does: "no fsync of the shared log", by: []simRun{directed("TestPowerLossAfterAck")}},
		{name: "vote-unsynced", does: "no fsync of votes", by: []simRun{directed("TestPowerLossAfterAck"), directed("TestCrashAfterVote")}},
		{name: "ahead-unanswered", does: "what is sent ahead of the leader's own disk counts before the follower has answered",
			by: []simRun{{test: "TestNoAckBeforeQuorumFsync", room: "raftfsm"}, seeds()}},
		{name: "leader-counts-unsynced", does: "the leader counts its own copy of an entry before its fsync",
			by: []simRun{{test: "TestNoAckBeforeQuorumFsync", room: "raftfsm"}}},
		{name: "follower-replies-unsynced", does: "a follower confirms entries before its fsync",
			by: []simRun{{test: "TestNoAckBeforeQuorumFsync", room: "raftfsm"}}},
		{name: "election-without-agreement", does: "a node that is cut off from a healthy leader deposes it",
			by: []simRun{{test: "TestCutOffFollowerDeposesNoLeader", room: "raftfsm"}}},
		{name: "epoch-unchecked", does: "commands with an older epoch change a session", by: []simRun{{test: "TestOldEpochChangesNothing_I9", room: "raftfsm/state"}, seeds()}},
		{name: "lane-repeat-applied", does: "a lane's batch that comes again is applied again", by: []simRun{{test: "TestLaneRepeat", room: "raftfsm/state"}, seeds()}},
		{name: "lane-forgotten-without-fence", does: "a shard deletes the lane of a forgotten gateway, and applies its delayed batch again",
			by: []simRun{{test: "TestForgottenLaneIsFenced_I38", room: "raftfsm/state"}}},
		{name: "gateway-votes", does: "gateway nodes get votes in the control group", by: []simRun{{test: "TestGatewaysGetNoVote_I35", room: "cluster/internal/local/placement"}}},
		{name: "resend-unordered", does: "a lane sends again from the end, and the shard takes it", by: []simRun{seeds()}},
		{name: "origin-key-forgotten", does: "released messages and wills are applied as often as they come", by: []simRun{directed("TestPowerLossAfterAck"), seeds()}},
		{name: "released-twice", does: "PUBREL releases a QoS 2 message twice", by: []simRun{directed("TestWithoutFaults")}},
		{name: "stale-ack-counts", does: "an acknowledgement that was refused counts as recorded", by: []simRun{{test: "TestRefusedAckIsNoSuccess_I2", room: "cluster/internal/group/lane"}}},
		{name: "will-twice", does: "a will fires twice", by: []simRun{directed("TestWithoutFaults"), seeds()}},
		{name: "frozen-parent-reads", does: "a shard answers reads while it is frozen for a split",
			by: []simRun{{test: "TestFrozenParentAnswersNoRead_I13", room: "raftfsm/state"}}},
		{name: "cut-fires-wills", does: "a split publishes the wills of the sessions that move",
			by: []simRun{{test: "TestCutEndsNothing_I37", room: "raftfsm/state"}}},
		{name: "inherited-origin-rekeyed", does: "a new shard sends inherited originated messages under its own origin key",
			by: []simRun{{test: "TestInheritedOriginIsAppliedOnce_I2", room: "raftfsm/state"}}},
		{name: "inherited-origin-dropped", does: "a new shard leaves inherited originated messages to its parent",
			by: []simRun{{test: "TestInheritedOriginIsNotOvertaken_I4", room: "raftfsm/state"}}},
		{name: "fork-parent-only", does: "a lane that forks gives its pending batches only to the parent",
			by: []simRun{{test: "TestForkAppliesEachCommandOnceInEveryHalf_I1_I2_I4", room: "cluster/internal/group/lane"}}},
		{name: "fork-renumbers-batches", does: "a lane that forks gives its pending batches new sequence numbers",
			by: []simRun{{test: "TestForkAppliesEachCommandOnceInEveryHalf_I1_I2_I4", room: "cluster/internal/group/lane"}}},
		{name: "parent-dump-before-child", does: "a gateway drops the parent's old routes before it has the child's",
			by: []simRun{{test: "TestParentsNewRoutesWaitForTheChild_I1", room: "cluster/internal/group/route"}}},
		{name: "retained-skips-both-halves", does: "a retained message that one half of a split has stored skips the other",
			by: []simRun{{test: "TestHeldPublishesReachBothHalves_I1_I14", room: "cluster/internal/gateway"}}},
		{name: "over-without-generation", does: "a parent reports a session that has moved as ended",
			by: []simRun{{test: "TestReadsFromBeforeASplit_I37", room: "cluster/internal/gateway"}}},
		{name: "revocation-forgets-wills", does: "a will is sent though its right was taken away", by: []simRun{{test: "TestWillsFollowRights_I30", room: "cluster/internal/control/access"}}},
		{name: "lookup-without-tenant", does: "retained messages are looked up without the tenant", by: []simRun{{test: "TestTenantsShareNothing", room: "cluster/internal/control/access"}}},
		{name: "place-never-freed", does: "a connection that has ended keeps its place in the quota", by: []simRun{{test: "TestQuotaOfConnections", room: "cluster/internal/control/access"}}},
		{name: "share-dead-member", does: "what a member of a share had when its session ended is lost", by: []simRun{seeds()}},
		{name: "share-map-order", does: "a share picks its member by the order of a map", by: []simRun{directed("TestWithoutFaults")}},
		{name: "suback-before-gateways", does: "SUBACK does not wait for the gateways", by: []simRun{directed("TestSubackWaitsForGateways"), seeds()}},
		{name: "route-update-dropped", does: "one route change in four reaches no gateway", by: []simRun{directed("TestWithoutFaults"), seeds()}},
		{name: "lookup-joins-sent-request", does: "a publish uses a route lookup that was sent before it was read",
			by: []simRun{{test: "TestPublishDoesNotJoinASentRequest_I5", room: "cluster/internal/group/lookup"}}},
		{name: "holder-answers-uncovered", does: "a node answers a route lookup although it lacks the routes of the topic",
			by: []simRun{{test: "TestHolderRefusesWhatItDoesNotCover_I5", room: "cluster/internal/group/lookup"}}},
		{name: "lease-ignored", does: "a gateway goes on without a lease", by: []simRun{directed("TestIsolatedGateway"), seeds()}},
		{name: "routing-lease-ignored", does: "a gateway routes after its routing lease has expired", by: []simRun{directed("TestRoutingLeaseIsCheapToLose_I5")}},
		{name: "retained-read-stale", does: "retained messages are read from a replica that has nothing yet", by: []simRun{directed("TestStillRegister")}},
		{name: "session-present-always", does: "CONNACK always says session present", by: []simRun{directed("TestWithoutFaults")}},
		{name: "regack-before-commit", does: "an MQTT-SN client gets its REGACK before the topic ID is committed",
			by: []simRun{directed("TestSNTopicIDSurvivesItsNode_I39")}},
		{name: "sleep-before-commit", does: "an MQTT-SN client's sleep is confirmed before it is committed",
			by: []simRun{directed("TestSNSleepSurvivesItsNode_I40")}},
		{name: "packet-id-moved", does: "a message has another packet id after each takeover", by: []simRun{directed("TestWithoutFaults"), seeds()}},
		{name: "overflow-silent", does: "an inbox drops what is beyond its limit, and says nothing", by: []simRun{seeds(), directed("TestSnapshots")}},
		{name: "broadcast-span-short", does: "a session that returns loses its newest message in a broadcast log",
			by: []simRun{directed("TestBroadcastLogs")}},
		{name: "restore-into-a-copy", does: "a snapshot that was installed does not reach the machine", by: []simRun{directed("TestSnapshots")}},
		{name: "snapshot-without-tail", does: "a snapshot lacks what was still in memory", by: []simRun{directed("TestSnapshots")}},
		{name: "log-cut-before-flush", does: "the log is cut before the state is on disk", by: []simRun{directed("TestSnapshots")}},
		{name: "clock-ahead", does: "a replica keeps its own time when that of its leader is behind", by: []simRun{directed("TestTimeOfTheMinority")}},
		{name: "clock-wall", does: "leaders stamp entries by their own wall clocks", by: []simRun{directed("TestTimeOfAWrongClock"), seeds()}},
		{name: "follow-skips-entry", does: "the child of a split misses an entry of its parent, and nobody compares their digests",
			by: []simRun{directed("TestChildFollowsItsParent")}},
		{name: "thaw-without-abort", does: "a frozen parent serves again when it gets no answer from the control group",
			by: []simRun{directed("TestFrozenParentMissesTheCommit")}},
		{name: "child-clock-wall", does: "the child of a split takes its time from the wall clock",
			by: []simRun{directed("TestTimeOfAChild")}},
		{name: "peer-forgets", does: "a node does not remember what another one has confirmed, whose disk is older when it comes back", by: []simRun{directed("TestOlderDisk"), seeds()}},
		{name: "run-unchecked", does: "nobody looks whether a node runs already when a copy of it asks to be let in", by: []simRun{directed("TestCopyBesideOriginal"), seeds()}},
		{name: "replay-applied-again", does: "entries that were applied are applied again after a restart", by: []simRun{directed("TestSnapshots"), seeds()}},
	}, guaranteeBugs(), streamBugs(), commandBugs(), siteBugs())
}

// pauseBug needs real processes, so it is not in the list above.
const pauseBug = "lease-unchecked-after-pause"

// chosen returns the bugs of this run: those that FLOTILLA_PLANTED_ONLY names, all with FLOTILLA_PLANTED_ALL=1
// (make planted), or else those whose turn it is.
func chosen(t *testing.T) []string {
	t.Helper()
	names := []string{pauseBug}
	for _, b := range bugs() {
		names = append(names, b.name)
	}
	if list := os.Getenv("FLOTILLA_PLANTED_ONLY"); list != "" {
		only := strings.Split(list, ",")
		for _, name := range only {
			if !slices.Contains(names, name) {
				t.Fatalf("FLOTILLA_PLANTED_ONLY: no planted bug is called %q", name)
			}
		}
		return only
	}
	if os.Getenv("FLOTILLA_PLANTED_ALL") != "" {
		return names
	}
	// CI always plants the bug that breaks the main promise.
	return append(harness.Rotate(t, "planted bugs", names), "ack-before-commit")
}

// TestPlanted runs tests that were built with the tag planted with each chosen bug. One of the tests that the bug
// names must fail, and that test must pass without the bug. FLOTILLA_PLANTED_RANDOM=1 leaves out the hand-written
// tests.
func TestPlanted(t *testing.T) {
	harness.Long(t)
	names := chosen(t)
	p := &player{binaries: map[string]string{}}
	for _, b := range bugs() {
		if !slices.Contains(names, b.name) {
			continue
		}
		if os.Getenv("FLOTILLA_PLANTED_RANDOM") != "" {
			b.by = slices.DeleteFunc(b.by, func(r simRun) bool { return r.first == 0 })
		}
		for _, run := range b.by {
			p.build(t, run.pkg())
		}
		t.Run(b.name, func(t *testing.T) {
			t.Parallel() // continues when TestPlanted has returned, and so after all builds
			p.expectCaught(t, b)
		})
	}
	if slices.Contains(names, pauseBug) {
		t.Run(pauseBug, plantedPause)
	}
}

// rules are the rules that an output names as broken.
func rules(out []byte) []string {
	var list []string
	for _, m := range regexp.MustCompile(`\b(I\d+): `).FindAllSubmatch(out, -1) {
		list = append(list, string(m[1]))
	}
	if len(list) == 0 {
		lines := strings.SplitN(strings.TrimSpace(string(out)), "\n", 4)
		return lines[:min(3, len(lines))]
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// TestPausedGateway is I5 with a gateway that sleeps for longer than its lease, with publishes in its sockets
// that were sent after a SUBACK elsewhere (case 3 of what a lease is for). It must not acknowledge them by
// its old routes.
func TestPausedGateway(t *testing.T) {
	harness.Long(t)
	c := harness.Start(t, harness.Options{Nodes: 3})
	if lost := wakeLate(t, c); len(lost) > 0 {
		t.Errorf("I5: acknowledged and never delivered: %v", lost)
	}
}

// plantedPause checks that the test above notices a gateway that does not check its lease after a pause.
func plantedPause(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Bin: harness.PlantedBinary(t), Env: []string{"FLOTILLA_PLANTED=" + pauseBug}})
	// The bug acts only if a reader runs before the woken gateway learns what it has missed.
	for range 40 {
		if lost := wakeLate(t, c); len(lost) > 0 {
			t.Logf("lease-unchecked-after-pause: caught by TestPausedGateway as I5: %d acknowledged and never delivered", len(lost))
			return
		}
	}
	t.Errorf("%s: not noticed", pauseBug)
}

// wakeLate pauses a gateway, subscribes elsewhere, publishes into the sleeping gateway's sockets, and wakes
// it. It returns the topics whose message was acknowledged and never came.
func wakeLate(t *testing.T, c *harness.Cluster) (lost []string) {
	t.Helper()
	const publishers = 24
	leader := c.Leader(t.Context(), 0)
	at := slices.IndexFunc(c.Nodes, func(n *harness.Node) bool { return n != leader })
	sleeper, other := c.Nodes[at], c.Nodes[(at+1)%len(c.Nodes)]
	round := fmt.Sprint(time.Now().UnixNano())
	var pubs []*device.Raw
	for i := range publishers {
		p := device.OpenRaw(t, sleeper, &mqtt.Connect{Version: mqtt.V5, ClientID: fmt.Sprintf("late-%s-%d", round, i), CleanStart: true}, false)
		defer p.Close()
		pubs = append(pubs, p)
	}
	sub := device.Connect(t, other, "early-"+round)
	if err := sleeper.Pause(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = sleeper.Resume() }()
	sub.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "late/" + round + "/#", QoS: 1})
	for i, p := range pubs {
		topic := fmt.Sprintf("late/%s/%d", round, i)
		if err := p.Send(&mqtt.Publish{Topic: []byte(topic), Payload: []byte(topic), QoS: 1, PacketID: 1}); err != nil {
			t.Fatal(err)
		}
	}
	if err := sleeper.Resume(); err != nil {
		t.Fatal(err)
	}
	var acked []string
	for i, p := range pubs {
		answer, err := p.Next(10 * time.Second)
		if ack, ok := answer.(*mqtt.Puback); err == nil && ok && ack.Code < 0x80 {
			acked = append(acked, fmt.Sprintf("late/%s/%d", round, i))
		}
	}
	missing := func() []string {
		return slices.DeleteFunc(slices.Clone(acked), func(topic string) bool { return slices.Contains(sub.Payloads(), topic) })
	}
	_ = harness.Until(t.Context(), 10*time.Second, "what was acknowledged", func(context.Context) error {
		if len(missing()) > 0 {
			return errors.New("not all is there")
		}
		return nil
	})
	t.Logf("%d publishes to a gateway that slept: %d acknowledged, %d missing", publishers, len(acked), len(missing()))
	return missing()
}
