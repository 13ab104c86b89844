package released

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// kafkaNode starts a node with a Kafka listener, and returns a connection to that.
func kafkaNode(t *testing.T) (*operator, *kgo.Broker) {
	t.Helper()
	port, err := harness.FreePort()
	check(t, err)
	addr := fmt.Sprint("127.0.0.1:", port)
	o := &operator{c: harness.Start(t, harness.Options{Flags: []string{
		"--set", "settings.shards=1", "--set", fmt.Sprintf("listeners=[{name: kafka, protocol: kafka, addr: %q}]", addr),
	}})}
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr))
	check(t, err)
	t.Cleanup(cl.Close)
	return o, cl.SeedBrokers()[0]
}

func reusedPartition(t *testing.T, o *operator) view.StreamPartition {
	t.Helper()
	var s view.Stream
	check(t, json.Unmarshal([]byte(o.run(t, "stream", "show", "reused", "-o", "json")), &s))
	return s.PartitionList[0]
}

// TestPositionsSampleIsWritten writes into the folder that FLOTILLA_RELEASED names: see doc.go.
func TestPositionsSampleIsWritten(t *testing.T) {
	dir := writes(t)
	o, broker := kafkaNode(t)
	create := []string{"stream", "create", "reused", "--filter", "reused/#", "--max-age", "36500d", "--partitions", "1"}
	o.run(t, create...)
	o.run(t, "stream", "rm", "reused", "--yes")
	o.run(t, create...)
	d := connect(t, o.c.Nodes[0], "publisher")
	for _, payload := range []string{"read", "unread"} {
		d.publish(t, message("reused/1", payload, 1))
	}
	resp, err := broker.Request(t.Context(), &kmsg.OffsetCommitRequest{Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "reused", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: int64(reusedPartition(t, o).FirstPosition) + 1}}},
	}})
	check(t, err)
	check(t, kerr.ErrorForCode(resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode))
	o.run(t, "cluster", "backup", absolute(t, dir, "positions.backup"))
}

func TestRestoredStreamKeepsItsJumpAndItsKafkaGroup(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	o, broker := kafkaNode(t)
	o.run(t, "cluster", "restore", absolute(t, messageTimeSample, "positions.backup"))
	o.c.Nodes[0].WaitReady(t)
	p := reusedPartition(t, o)
	if p.FirstPosition < 1e15 || p.Messages != 2 || p.NextPosition <= p.FirstPosition+2 {
		t.Errorf("got %+v, want two messages between two jumps", p)
	}
	resp, err := broker.Request(t.Context(), &kmsg.OffsetFetchRequest{Group: "g"})
	check(t, err)
	if got := resp.(*kmsg.OffsetFetchResponse).Topics; len(got) != 1 || got[0].Partitions[0].Offset != int64(p.FirstPosition)+1 {
		t.Errorf("got the offsets %+v, want %d", got, p.FirstPosition+1)
	}
}
