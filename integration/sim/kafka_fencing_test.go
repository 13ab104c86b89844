package sim

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// commit sends one OffsetCommit for all partitions, without the client's retries.
func (r *kafkaRig) commit(cl *kgo.Client, group, member string, generation int32, offset int64) error {
	req := &kmsg.OffsetCommitRequest{
		Group: group, MemberID: member, Generation: generation, Topics: []kmsg.OffsetCommitRequestTopic{{Topic: kafkaStream}},
	}
	for p := range int32(kafkaPartitions) {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions,
			kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: offset, LeaderEpoch: -1})
	}
	res, err := req.RequestWith(r.running, cl.SeedBrokers()[0])
	if err != nil {
		return err
	}
	for _, p := range res.Topics[0].Partitions {
		err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
	}
	return err
}

// wantOffsets fails the test unless all partitions have this committed offset.
func (r *kafkaRig) wantOffsets(cl *kgo.Client, group string, want int64) {
	r.t.Helper()
	var got [kafkaPartitions]int64
	r.await("fetch the offsets", func() (err error) { got, err = r.offsets(cl, group); return err })
	if slices.ContainsFunc(got[:], func(offset int64) bool { return offset != want }) {
		r.t.Errorf("group %s has the offsets %v, want %d", group, got, want)
	}
}

// handMember is a member whose requests the test sends one by one.
type handMember struct {
	r          *kafkaRig
	cl         *kgo.Client
	id         string
	generation int32
}

// joinByHand repeats JoinGroup and SyncGroup until the member is in a generation.
func (r *kafkaRig) joinByHand(name string, at *machine) *handMember {
	m := &handMember{r: r, cl: r.client(name, at)}
	r.await(name+" joins", m.join)
	return m
}

func (m *handMember) join() error {
	join := &kmsg.JoinGroupRequest{
		Group: kafkaGroup, MemberID: m.id, SessionTimeoutMillis: 60_000, RebalanceTimeoutMillis: 5000,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
	}
	joined, err := join.RequestWith(m.r.running, m.cl.SeedBrokers()[0])
	if err != nil {
		return err
	}
	if m.id, m.generation = joined.MemberID, joined.Generation; joined.ErrorCode == kerr.UnknownMemberID.Code {
		m.id = ""
	}
	if err := kerr.ErrorForCode(joined.ErrorCode); err != nil {
		return err
	}
	sync := &kmsg.SyncGroupRequest{Group: kafkaGroup, MemberID: m.id, Generation: m.generation}
	synced, err := sync.RequestWith(m.r.running, m.cl.SeedBrokers()[0])
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(synced.ErrorCode)
}

func (m *handMember) commit(offset int64) error {
	return m.r.commit(m.cl, kafkaGroup, m.id, m.generation, offset)
}

func (m *handMember) mustCommit(offset int64) {
	m.r.t.Helper()
	m.r.await("commit", func() error {
		err := m.commit(offset)
		if errors.Is(err, kerr.UnknownMemberID) {
			err = errors.Join(err, m.join())
		}
		return err
	})
}

func TestKafkaOldGenerationCannotCommit(t *testing.T) {
	bubble(t, 854, func(t *testing.T, o Options) {
		r := newKafkaRig(t, o)
		r.publish(r.running, 10*kafkaTopics, time.Millisecond)
		a := r.joinByHand("a", nil)
		a.mustCommit(2)
		old := *a
		b := r.joinByHand("b", nil) // a misses this rebalance
		b.mustCommit(5)
		for name, stale := range map[string]handMember{
			"a member that was removed":         old,
			"that member in this generation":    {r, a.cl, old.id, b.generation},
			"a member in an older generation":   {r, b.cl, b.id, old.generation},
			"a client that is not in the group": {r, a.cl, "", -1},
		} {
			if err := stale.commit(3); !errors.Is(err, kerr.UnknownMemberID) && !errors.Is(err, kerr.IllegalGeneration) {
				t.Errorf("the commit of %s: %v, want UNKNOWN_MEMBER_ID or ILLEGAL_GENERATION", name, err)
			}
			r.wantOffsets(b.cl, kafkaGroup, 5)
		}
	})
}

// TestKafkaFormerCoordinatorCannotCommit cuts the coordinator off from its peers. Its member goes on committing,
// during the cut and afterwards, and the network delivers what it has held back.
func TestKafkaFormerCoordinatorCannotCommit(t *testing.T) {
	bubble(t, 855, func(t *testing.T, o Options) {
		r := newKafkaRig(t, o)
		w, operator := r.w(), r.client("operator", nil)
		r.publish(r.running, 10*kafkaTopics, time.Millisecond)
		r.await("create the group", func() error { return r.commit(operator, kafkaGroup, "", -1, 1) })
		former := r.coordinator(kafkaGroup)
		a := r.joinByHand("a", former)
		a.mustCommit(2)
		w.cutPeers(former)
		r.clients.Go(func() {
			for ; r.running.Err() == nil; time.Sleep(100 * time.Millisecond) {
				if a.commit(3) == nil {
					w.Failf("the member of the former coordinator has committed")
				}
			}
		})
		b := r.joinByHand("b", w.without(former)[0])
		b.mustCommit(5)
		if got, err := r.offsets(r.client("reader", former), kafkaGroup); err == nil && got[0] != 5 {
			t.Errorf("the former coordinator reports the offsets %v, want 5 or an error", got)
		}
		w.Heal()
		r.await("the former coordinator is back", w.ready)
		time.Sleep(2 * quietFor)
		for _, m := range w.nodes {
			r.wantOffsets(r.client("reader", m), kafkaGroup, 5)
		}
	})
}

// TestKafkaServesPartitionsWithAQuorum stops two of the three replicas of a shard. New consumers of all partitions
// must get those of the other shards, and the rest when the nodes are back.
func TestKafkaServesPartitionsWithAQuorum(t *testing.T) {
	bubble(t, 856, func(t *testing.T, o Options) {
		o.Nodes, o.Shards = 5, 4
		r := newKafkaRig(t, o)
		r.w().disableRemedies()
		r.publish(r.running, 4*kafkaTopics, time.Millisecond)
		all := newKafkaReader()
		r.readOn(all, 0)
		dead, served := r.minorityForOneShard()
		r.w().Crash(false, 0, dead...)
		time.Sleep(2 * leaseLost)

		exact, noReset := map[int32]kgo.Offset{}, kgo.ConsumeResetOffset(kgo.NoResetOffset())
		for p := range int32(kafkaPartitions) {
			exact[p] = kgo.NewOffset().At(1)
		}
		readers := map[*kgo.Client]*kafkaReader{ // one lists the offsets first, and the other fetches at once
			r.client("lister", nil, kgo.ConsumeTopics(kafkaStream), kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), noReset): newKafkaReader(),
			r.client("keeper", nil, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{kafkaStream: exact}), noReset):        newKafkaReader(),
		}
		poll := func(partitions []int) {
			t.Helper()
			began := time.Now()
			ctx, cancel := context.WithTimeout(r.running, kafkaPatience)
			defer cancel()
			for cl, reader := range readers {
				for slices.ContainsFunc(partitions, func(p int) bool { return reader.next[p] < all.next[p] }) {
					if r.take(reader, cl.PollFetches(ctx)); ctx.Err() != nil {
						t.Fatalf("a consumer is at %v, want the partitions %v at %v", reader.next, partitions, all.next)
					}
				}
			}
			t.Logf("the partitions %v took %v", partitions, time.Since(began))
		}
		poll(served)
		r.w().Heal()
		poll([]int{0, 1, 2, 3})
		for _, reader := range readers {
			if err := r.missing(reader, 0); err != nil {
				t.Error(err)
			}
		}
	})
}

// minorityForOneShard returns two nodes without which the control group and some partitions have a quorum, but
// not all.
func (r *kafkaRig) minorityForOneShard() (dead []*machine, served []int) {
	w := r.w()
	n := w.runningNodes()[0]
	stream, err := n.StreamOf(r.running, kafkaStream)
	if err != nil {
		r.t.Fatal(err)
	}
	replicas := map[uint32][]string{}
	for _, g := range n.Status(r.running).Groups {
		replicas[g.ID] = g.Replicas
	}
	for i, a := range w.nodes {
		for _, b := range w.nodes[:i] {
			survives := func(group uint32) bool {
				ids := replicas[group]
				return len(ids) > 3 || !slices.Contains(ids, a.id) || !slices.Contains(ids, b.id)
			}
			served = nil
			for _, p := range stream.PartitionList {
				if survives(p.Shard) {
					served = append(served, p.Partition)
				}
			}
			if survives(0) && len(served) > 0 && len(served) < kafkaPartitions {
				return []*machine{a, b}, served
			}
		}
	}
	r.t.Fatalf("no two nodes fit the replicas %v", replicas)
	return nil, nil
}

// TestKafkaLateCommitCannotUndoALaterOne holds a commit back on its way to the coordinator. The client gets an error,
// and commits again at another node before the first commit arrives.
func TestKafkaLateCommitCannotUndoALaterOne(t *testing.T) {
	bubble(t, 857, func(t *testing.T, o Options) {
		o.Configure = productionTiming
		r := newKafkaRig(t, o)
		w, operator := r.w(), r.client("operator", nil)
		r.publish(r.running, 10*kafkaTopics, time.Millisecond)
		r.await("create the group", func() error { return r.commit(operator, kafkaGroup, "", -1, 1) })
		coordinator := r.coordinator(kafkaGroup)
		forwarder := w.without(coordinator, w.lead.latest(0))[0]
		(&faults{w: w}).transfer(r.homeShard(), w.without(coordinator, forwarder)[0])
		a := r.joinByHand("a", forwarder)
		atForwarder, atCoordinator := a.cl, r.client("a", coordinator)
		const oneWay = 100 * time.Millisecond
		for _, cutAfter := range []time.Duration{oneWay / 2, 3 * oneWay / 2} { // during the first request, and the second
			a.cl = atForwarder
			a.mustCommit(2)
			w.Hub.SetDelay(forwarder.id, coordinator.id, oneWay, 0)
			time.AfterFunc(cutAfter, func() {
				w.Hub.Cut(forwarder.id, coordinator.id)
				w.Hub.Reset("host-a", forwarder.id)
			})
			_ = a.commit(3) // its outcome is unknown
			a.cl = atCoordinator
			a.mustCommit(5)
			time.Sleep(2 * oneWay)
			w.Heal()
			time.Sleep(quietFor)
			r.wantOffsets(a.cl, kafkaGroup, 5)
		}
	})
}

// homeShard returns the shard of partition 0, which has the stream's configuration.
func (r *kafkaRig) homeShard() uint32 {
	stream, err := r.w().runningNodes()[0].StreamOf(r.running, kafkaStream)
	if err != nil {
		r.t.Fatal(err)
	}
	return stream.PartitionList[0].Shard
}

// TestKafkaStreamWithMorePartitions creates a stream again with more partitions, while nodes remember the old one.
// A load balancer may give such a node only a client's commits, or only its fetches.
func TestKafkaStreamWithMorePartitions(t *testing.T) {
	bubble(t, 858, func(t *testing.T, o Options) {
		r := newKafkaRig(t, o)
		w, n := r.w(), r.w().runningNodes()[0]
		committer, fetcher := r.client("committer", w.nodes[1]), r.client("fetcher", w.nodes[2])
		commitFirst := func(cl *kgo.Client) error {
			res, err := (&kmsg.OffsetCommitRequest{Group: kafkaGroup, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
				{Topic: kafkaStream, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 2}}},
			}}).RequestWith(r.running, cl.SeedBrokers()[0])
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(res.Topics[0].Partitions[0].ErrorCode)
		}
		r.await("create a stream with one partition", func() error {
			_, err := n.CreateStream(r.running, view.NewStream{Name: kafkaStream, Filter: "plant/#"})
			if err != nil {
				_ = n.DeleteStream(r.running, kafkaStream) // the next attempt shows a failure
			}
			return err
		})
		r.await("use the stream", func() error { return errors.Join(commitFirst(committer), commitFirst(fetcher)) })
		r.await("delete the stream", func() error { return n.DeleteStream(r.running, kafkaStream) })
		r.createStream()

		informed := r.client("informed", w.nodes[0])
		r.await("commit all partitions", func() error { return r.commit(informed, kafkaGroup, "", -1, 2) })
		r.await("commit partition 0", func() error { return commitFirst(committer) })
		r.wantOffsets(informed, kafkaGroup, 2)
		r.await("fetch the last partition", func() error {
			res, err := (&kmsg.FetchRequest{ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{
				{Topic: kafkaStream, Partitions: []kmsg.FetchRequestTopicPartition{{Partition: kafkaPartitions - 1}}},
			}}).RequestWith(r.running, fetcher.SeedBrokers()[0])
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(res.Topics[0].Partitions[0].ErrorCode)
		})
	})
}
