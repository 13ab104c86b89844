package kafka

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// advertising makes kfake announce another address than the one that it listens on.
type advertising struct {
	net.Listener
	addr net.Addr
}

func (a advertising) Addr() net.Addr { return a.addr }

func TestProbeNamesAnUnreachableAdvertisedAddress(t *testing.T) {
	var listeners [2]net.Listener
	for i := range listeners {
		var err error
		if listeners[i], err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
	}
	open, closed := listeners[0], listeners[1]
	startKafka(t, kfake.ListenFn(func(string, string) (net.Listener, error) {
		return advertising{open, closed.Addr()}, nil
	}))
	if err := newSink(t, startKafka(t), "topic: known").Probe(t.Context()); err != nil {
		t.Errorf("a healthy cluster: %v", err)
	}
	_ = closed.Close()
	err := newSink(t, open.Addr().String(), "topic: known").Probe(t.Context())
	if err == nil || !strings.Contains(err.Error(), "advertises "+closed.Addr().String()) {
		t.Errorf("got %v", err)
	}
}

func TestPartitionThatIsDownIsAnOutage(t *testing.T) {
	t.Parallel()
	for fault, want := range map[*kerr.Error]string{
		kerr.NotEnoughReplicas: "outage", kerr.NotLeaderForPartition: "outage", kerr.InvalidTimestamp: "dead",
		kerr.CorruptMessage: "retry",
	} {
		t.Run(fault.Message, func(t *testing.T) {
			t.Parallel()
			c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "known"))
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: fault, Count: -1})
			limit := time.Minute
			if want == "outage" {
				limit = time.Second // only the timeout ends the retries
			}
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			s := newSink(t, c.ListenAddrs()[0], "topic: known")
			err = s.Store(ctx, connecttest.Records(t, s, "1"))
			got := connecttest.Class(err)
			if sink.IsOutage(err) {
				got = "outage"
			}
			if got != want {
				t.Errorf("%s, want %s: %v", got, want, err)
			}
		})
	}
}

func TestRecordTime(t *testing.T) {
	addr, began := startKafka(t), time.Now().Truncate(time.Millisecond)
	for _, keys := range []string{"time: =time", "time: =payload.absent", "key: k"} {
		if _, err := connecttest.Store(t, newSink(t, addr, "topic: known, "+keys), "{}"); err != nil {
			t.Fatal(err)
		}
	}
	consumer, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics("known"))
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	got := consumer.PollFetches(t.Context()).Records()
	if len(got) != 3 || got[0].Timestamp.Unix() != 1 || got[1].Timestamp.Before(began) ||
		got[2].Timestamp.Before(began) {
		t.Errorf("records %+v", got)
	}
	for _, code := range []string{"payload", "fromUnix(-5)", `date("2999-01-01")`} {
		s := newSink(t, addr, "topic: known, time: '="+code+"'")
		if _, err := s.Render(rule.NewInput(connecttest.Message("1"), rule.FormatJSON)); err == nil {
			t.Errorf("%s passed for a time", code)
		}
	}
}
