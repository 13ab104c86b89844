package kafka

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// probe logs in, connects to each address that the brokers advertise, and calls more with the client.
func probe(ctx context.Context, keys *config.Kafka, more func(*kgo.Client) error) error {
	client, err := dial(ctx, keys)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := probeAdvertised(ctx, client); err != nil {
		return err
	}
	return more(client)
}

// Probe verifies the brokers, the topic, its replicas and the permission to write. It creates no topic.
func (s *Sink) Probe(ctx context.Context) error {
	return probe(ctx, &s.keys.Kafka, func(client *kgo.Client) error {
		if err := s.probeTopic(ctx, client); err != nil {
			return err
		}
		if _, _, err := client.ProducerID(ctx); err != nil {
			return classify(fmt.Errorf("start an idempotent producer: %w", err))
		}
		if v, known := s.keys.Time.Example(); known {
			if _, err := asTimestamp(v); err != nil {
				return sink.Refuse(err)
			}
		}
		sink.Unverified(ctx, "whether Kafka accepts the compression, size and timestamp of a record")
		return nil
	})
}

func (s *Sink) probeTopic(ctx context.Context, client *kgo.Client) error {
	name, constant := s.keys.Topic.Constant()
	if !constant {
		sink.Unverified(ctx, "the topic, because its name is an expression")
		return nil
	}
	topic, err := describeTopic(ctx, client, name, kmsg.ACLOperationWrite)
	if is(err, kerr.UnknownTopicOrPartition) {
		if brokerSetting(ctx, client, "auto.create.topics.enable") == "false" {
			return sink.Refuse(fmt.Errorf("kafka: the topic %s is missing, and auto.create.topics.enable is false", name))
		}
		sink.Unverified(ctx, "whether Kafka will create the topic %s, which does not exist", name)
		return nil
	}
	if err != nil {
		return err
	}
	least, err := strconv.Atoi(setting(ctx, client, kmsg.ConfigResourceTypeTopic, name, "min.insync.replicas"))
	if err != nil {
		sink.Unverified(ctx, "min.insync.replicas of %s, which Kafka does not show to this user", name)
	}
	return probePartitions(ctx, name, topic.Partitions, least)
}

// probePartitions fails only if no partition is available, because the connector's keys may avoid the others.
func probePartitions(ctx context.Context, name string, all []kmsg.MetadataResponseTopicPartition, least int) error {
	var down []error
	for _, p := range all {
		if p.Leader < 0 {
			down = append(down, fmt.Errorf("kafka: partition %d of %s has no leader", p.Partition, name))
		} else if len(p.ISR) < least && len(p.ISR) > 0 { // a service without replicas may list none
			down = append(down, fmt.Errorf("kafka: partition %d of %s has %d in-sync replicas, and min.insync.replicas is %d",
				p.Partition, name, len(p.ISR), least))
		}
	}
	switch len(down) {
	case 0:
	case len(all):
		return down[0]
	default:
		sink.Advise(ctx, "%d of %d partitions are unavailable: %v", len(down), len(all), down[0])
	}
	return nil
}

// Probe verifies the brokers, the topics and the group. It does not join the group, which would rebalance it.
func (s Source) Probe(ctx context.Context) error {
	keys := s.connector.From.Kafka
	return probe(ctx, &keys.Kafka, func(client *kgo.Client) (problems error) {
		for _, name := range keys.Topics {
			topic, err := describeTopic(ctx, client, name, kmsg.ACLOperationRead)
			if err == nil {
				err = probePartitions(ctx, name, topic.Partitions, 0)
			} else if is(err, kerr.UnknownTopicOrPartition) {
				err = sink.Refuse(fmt.Errorf("kafka: the topic %s is missing", name))
			}
			problems = errors.Join(problems, err)
		}
		return errors.Join(problems, probeGroup(ctx, client, keys.Group), s.probeSession(ctx, client))
	})
}

func probeGroup(ctx context.Context, client *kgo.Client, name string) error {
	request := kmsg.NewPtrDescribeGroupsRequest()
	request.Groups, request.IncludeAuthorizedOperations = []string{name}, true
	reply, err := request.RequestWith(ctx, client)
	var operations int32
	if err == nil && len(reply.Groups) == 1 {
		operations, err = reply.Groups[0].AuthorizedOperations, kerr.ErrorForCode(reply.Groups[0].ErrorCode)
	}
	if is(err, kerr.GroupAuthorizationFailed) {
		return classify(fmt.Errorf("group %s: %w", name, err))
	}
	if err != nil && !is(err, kerr.GroupIDNotFound) { // a consumer never sends this request
		sink.Unverified(ctx, "the group %s: %v", name, err)
		return nil
	}
	return permitted(ctx, operations, kmsg.ACLOperationRead, "the group "+name)
}

func (s Source) probeSession(ctx context.Context, client *kgo.Client) error {
	least, noLeast := time.ParseDuration(brokerSetting(ctx, client, "group.min.session.timeout.ms") + "ms")
	most, noMost := time.ParseDuration(brokerSetting(ctx, client, "group.max.session.timeout.ms") + "ms")
	if noLeast != nil || noMost != nil {
		sink.Unverified(ctx, "session_expiry, because Kafka does not show its limits to this user")
	} else if s.groupSession() < least || s.groupSession() > most {
		return sink.Refuse(fmt.Errorf("kafka: the brokers need a session_expiry of %s to %s", least, most))
	}
	return nil
}

// describeTopic fails unless the topic exists and permits an operation.
func describeTopic(
	ctx context.Context, client *kgo.Client, name string, needed kmsg.ACLOperation,
) (*kmsg.MetadataResponseTopic, error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
	request.AllowAutoTopicCreation, request.IncludeTopicAuthorizedOperations = false, true
	reply, err := request.RequestWith(ctx, client)
	if err != nil {
		return nil, classify(err)
	}
	if len(reply.Topics) != 1 {
		return nil, fmt.Errorf("kafka: the broker did not describe the topic %s", name)
	}
	topic := &reply.Topics[0]
	if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
		return nil, classify(fmt.Errorf("topic %s: %w", name, err))
	}
	return topic, permitted(ctx, topic.AuthorizedOperations, needed, "the topic "+name)
}

// permitted reads the bit field of KIP-430. A broker that fills it in sets at least the bit of DESCRIBE.
func permitted(ctx context.Context, operations int32, needed kmsg.ACLOperation, resource string) error {
	if operations <= 0 {
		sink.Unverified(ctx, "the permission %s on %s, which Kafka does not report", needed, resource)
	} else if operations&(1<<needed|1<<kmsg.ACLOperationAll) == 0 {
		return sink.Refuse(fmt.Errorf("kafka: the user lacks the permission %s on %s", needed, resource))
	}
	return nil
}

// brokerSetting is setting for any one broker.
func brokerSetting(ctx context.Context, client *kgo.Client, key string) string {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // nil asks for all
	reply, err := request.RequestWith(ctx, client)
	if err != nil || len(reply.Brokers) == 0 {
		return ""
	}
	return setting(ctx, client, kmsg.ConfigResourceTypeBroker, fmt.Sprint(reply.Brokers[0].NodeID), key)
}

// setting is empty if Kafka does not show the value. That needs a permission which a connector can do without.
func setting(ctx context.Context, client *kgo.Client, kind kmsg.ConfigResourceType, name, key string) string {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kind, ResourceName: name, ConfigNames: []string{key}},
	}
	reply, err := request.RequestWith(ctx, client)
	if err != nil || len(reply.Resources) != 1 {
		return ""
	}
	for _, c := range reply.Resources[0].Configs {
		if c.Name == key && c.Value != nil {
			return *c.Value
		}
	}
	return ""
}
