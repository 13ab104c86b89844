package kafka

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
)

func TestProbeVerifiesTopicsGroupsAndPermissions(t *testing.T) {
	allow := func(kind kmsg.ACLResourceType, name string, operation kmsg.ACLOperation) kfake.ACL {
		return kfake.ACL{
			Resource: kind, Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: operation, Allow: true,
		}
	}
	const topic, group = kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup
	c := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "in", "out"), kfake.AllowAutoTopicCreation(),
		kfake.EnableSASL(), kfake.EnableACLs(), kfake.User("PLAIN", "u", "secret",
			allow(topic, "in", kmsg.ACLOperationRead), allow(topic, "out", kmsg.ACLOperationWrite),
			allow(topic, "new", kmsg.ACLOperationAll), allow(topic, "thin", kmsg.ACLOperationAll),
			allow(group, "g", kmsg.ACLOperationRead)))
	defer c.Close()
	if err := c.CreateTopic("thin", 1, map[string]string{"min.insync.replicas": "2"}); err != nil {
		t.Fatal(err)
	}
	password, addr := t.TempDir()+"/password", c.ListenAddrs()[0]
	connecttest.Write(t, password, "secret")
	login := fmt.Sprintf("sasl: plain, username: u, password_file: %q, ", password)
	for keys, want := range map[string]string{
		"topic: out": "ok", "topic: in": "refused.*WRITE", "topic: other": "refused.*AUTHORIZATION",
		"topic: new": "ok.*does not exist", "topic: thin": "retry.*min.insync.replicas is 2",
		"topic: =topic": "ok.*expression", "topic: out, time: =time.Unix()": "refused: time is int",
	} {
		connecttest.Probe(t, newSink(t, addr, login+keys).Probe, want)
	}
	for keys, want := range map[string]string{
		"topics: [in], group: g": "ok", "topics: [out, new], group: g": "refused.*READ.*new is missing",
		"topics: [in], group: other": "refused.*GROUP_AUTHORIZATION",
	} {
		source := NewSource(connecttest.Load(t, "", "{from: {kafka: {brokers: [%q], %s}}, to: none}", addr, login+keys))
		connecttest.Probe(t, source.Probe, want)
	}
	if c.TopicInfo("new") != nil || c.GroupInfo("g") != nil {
		t.Error("the probe has created a topic or a group")
	}
}

func TestProbeReadsTheSettingsOfTheBrokers(t *testing.T) {
	addr := startKafka(t, kfake.BrokerConfigs(map[string]string{
		"auto.create.topics.enable": "false", "group.min.session.timeout.ms": "200000",
	}))
	connecttest.Probe(t, newSink(t, addr, "topic: new").Probe, "refused.*new is missing")
	source := NewSource(connecttest.Load(t, "", "{from: {kafka: {brokers: [%q], topics: [known]}}, to: none}", addr))
	connecttest.Probe(t, source.Probe, "refused.*session_expiry of 3m20s")
}

func TestProbeOfAServiceThatDescribesNoGroups(t *testing.T) {
	c := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "in"))
	defer c.Close()
	c.ControlKey(int16(kmsg.DescribeGroups), func(request kmsg.Request) (kmsg.Response, error, bool) {
		reply := request.ResponseKind().(*kmsg.DescribeGroupsResponse)
		reply.Groups = []kmsg.DescribeGroupsResponseGroup{{Group: "g", ErrorCode: kerr.InvalidRequest.Code}}
		return reply, nil, true
	})
	const file = "{from: {kafka: {brokers: [%q], topics: [in], group: g}}, to: none}"
	connecttest.Probe(t, NewSource(connecttest.Load(t, "", file, c.ListenAddrs()[0])).Probe, "ok.*INVALID_REQUEST")
}

func TestProbeWarnsOfOneUnavailablePartition(t *testing.T) {
	all := []kmsg.MetadataResponseTopicPartition{{Leader: -1}, {Partition: 1, ISR: []int32{0}}}
	for least, want := range map[int]string{1: "ok.*warning: 1 of 2", 2: "retry.*no leader"} {
		connecttest.Probe(t, func(ctx context.Context) error { return probePartitions(ctx, "t", all, least) }, want)
	}
}
