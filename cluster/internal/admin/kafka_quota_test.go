package admin_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

func TestKafkaGroupsKeepTheQuotasOfTheirTenant(t *testing.T) {
	clustertest.Simulate(t, testKafkaQuotas)
}

func testKafkaQuotas(t *testing.T) {
	k, network := newKafkaSite(t), clustertest.Network(t)
	c, err := kgo.NewClient(kgo.SeedBrokers(k.addrs[0]), kgo.Dialer(func(ctx context.Context, _, addr string) (net.Conn, error) {
		return network.Dial(ctx, addr)
	}))
	k.must(nil, err)
	defer c.Close()
	commit := func(group string) error {
		resp, err := c.SeedBrokers()[0].Request(t.Context(), &kmsg.OffsetCommitRequest{Group: group, Generation: -1,
			Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "s", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}},
		})
		k.must(nil, err)
		return kerr.ErrorForCode(resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
	}
	k.must(nil, commit("old"))
	for quota, want := range map[string]error{"quota.sessions": kerr.CoordinatorLoadInProgress, "quota.subscriptions": kerr.InvalidCommitOffsetSize} {
		k.must(k.api.Access.ChangeTenant(t.Context(), "default", view.TenantChange{Limits: map[string]uint64{quota: 1}}))
		time.Sleep(2 * time.Second) // of simulated time, for every node to count
		if got := commit(quota); !errors.Is(got, want) {
			t.Errorf("a new group beyond %s got %v, want %v", quota, got, want)
		}
		k.must(nil, commit("old"))
		k.must(k.api.Access.ChangeTenant(t.Context(), "default", view.TenantChange{Limits: map[string]uint64{quota: 0}}))
	}
}
