package kafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// ordinaryBytes is Kafka's default limit for a record. A larger one may be the cause of its own timeout.
const ordinaryBytes = 1 << 20

// unavailable classifies a timeout or a retriable error. The library retries a partition without a leader, or
// with too few replicas, until the timeout. failedDial is nil unless a broker was unreachable meanwhile.
func unavailable(r *kgo.Record, err, failedDial error) error {
	switch {
	case failedDial != nil:
		return sink.Outage(classify(fmt.Errorf("%w: %w", err, failedDial)))
	case is(err, kerr.CorruptMessage) || len(r.Value) > ordinaryBytes:
		return &sink.BusyError{Err: classify(err)}
	default:
		return sink.Outage(classify(err))
	}
}

// probeAdvertised sends a request to each broker. Clients use the bootstrap address only to find the others.
func probeAdvertised(ctx context.Context, client *kgo.Client) error {
	request := func(to kmsg.Requestor) (*kmsg.MetadataResponse, error) {
		noTopics := kmsg.NewPtrMetadataRequest()
		noTopics.Topics = []kmsg.MetadataRequestTopic{} // nil asks for all
		return noTopics.RequestWith(ctx, to)
	}
	cluster, err := request(client.SeedBrokers()[0])
	for _, seed := range client.SeedBrokers()[1:] {
		if err != nil {
			cluster, err = request(seed)
		}
	}
	if err != nil {
		return classify(err)
	}
	failures := make([]error, len(cluster.Brokers))
	var probes sync.WaitGroup
	for i, b := range cluster.Brokers {
		probes.Go(func() {
			if _, err := request(client.Broker(int(b.NodeID))); err != nil {
				addr := net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
				failures[i] = classify(fmt.Errorf("broker %d advertises %s: %w", b.NodeID, addr, err))
			}
		})
	}
	probes.Wait()
	return errors.Join(failures...)
}
