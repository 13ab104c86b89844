package kafka

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func wantRecords(t *testing.T, p kmsg.FetchResponseTopicPartition, want string) {
	t.Helper()
	var got []string
	for _, rec := range records(t, p) {
		got = append(got, fmt.Sprintf("%d=%s", rec.Offset, rec.Value))
	}
	if strings.Join(got, " ") != want {
		t.Fatalf("got the records %q, want %q", got, want)
	}
}

func TestEveryFetchVersionCarriesKeysHeadersAndTimes(t *testing.T) {
	run(t, nil, func(r *rig) {
		props, _ := (&mqtt.MessageProps{UserProperties: []mqtt.UserProperty{{Key: "id", Value: "x"}, {Key: "unit", Value: "C"}}}).Append(nil)
		large := strings.Repeat("0123456789", 500_000)
		r.change(0, func(p *fakePartition) {
			p.messages = []command.Message{
				{Topic: []byte("a/1"), Payload: []byte("one"), PublishedAt: 9000, Publisher: "dev", Props: props, ID: command.MessageID{1}},
				{Topic: []byte("a/2"), PublishedAt: 8000},
				{Topic: []byte("a/3"), Body: command.Body{Size: uint64(len(large))}, Content: strings.NewReader(large)},
			}
		})
		c := r.dial()
		for version := int16(4); version <= 11; version++ {
			req := fetchAt(0, 1)
			req.Version = version
			p := c.fetch(req)[0]
			got := records(r.t, p)
			if len(got) != 2 || p.HighWatermark != 4 {
				r.t.Fatalf("version %d: %d records, and the high watermark %d", version, len(got), p.HighWatermark)
			}
			const want = "1 a/1 one 9000 [{id 01000000-0000-0000-0000-000000000000} {topic a/1} {client dev} {user-id x} {unit C}]"
			if s := fmt.Sprintf("%d %s %s %d %s", got[0].Offset, got[0].Key, got[0].Value, got[0].Timestamp.UnixMilli(), got[0].Headers); s != want {
				r.t.Fatalf("version %d: got %s, want %s", version, s, want)
			}
			if got[1].Value == nil || got[1].Timestamp.UnixMilli() != 8000 {
				r.t.Fatalf("an empty payload with an earlier time became %+v", got[1])
			}
		}
		if got := records(r.t, c.fetch(fetchAt(3))[0]); len(got) != 1 || string(got[0].Value) != large {
			r.t.Fatal("the large payload has not arrived")
		}
	})
}

func TestLongPollEndsWithAMessageAndReadsNothingMeanwhile(t *testing.T) {
	run(t, nil, func(r *rig) {
		c, began := r.dial(), time.Now()
		for range 3 {
			wantRecords(r.t, c.fetch(fetchAt(1, 1))[0], "")
		}
		if took := time.Since(began); took != 15*time.Second || r.polls != 2 {
			r.t.Fatalf("three empty fetches took %v and %d reads", took, r.polls)
		}
		time.AfterFunc(time.Second, func() { r.publish(1, "x") })
		wantRecords(r.t, c.fetch(fetchAt(1, 1))[1], "1=x")

		req := fetchAt(1, 2)
		req.MinBytes = 1000
		time.AfterFunc(time.Second, func() { r.publish(0, "y") })
		time.AfterFunc(2*time.Second, func() { r.publish(0, strings.Repeat("z", 1000)) })
		if got := records(r.t, c.fetch(req)[0]); len(got) != 2 || time.Since(began) != 18*time.Second {
			r.t.Fatalf("a fetch with a minimum got %d records after %v", len(got), time.Since(began))
		}
	})
}

func (c *client) listOffset(at int64) kmsg.ListOffsetsResponseTopicPartition {
	req := &kmsg.ListOffsetsRequest{Version: 5, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: "s", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: at}}},
	}}
	return do[*kmsg.ListOffsetsResponse](c, req).Topics[0].Partitions[0]
}

func TestOffsetsCrossAJump(t *testing.T) {
	run(t, nil, func(r *rig) {
		c := r.dial()
		r.publish(0, "a", "b", "lost")
		wantRecords(r.t, c.fetch(fetchAt(1))[0], "1=a 2=b 3=lost")
		r.change(0, func(p *fakePartition) {
			p.messages, p.timeline, p.numbering = p.messages[:2], 1, p.numbering.Jump(3, 1<<40)
		})
		if p := c.fetch(fetchAt(3))[0]; p.ErrorCode != 0 || p.HighWatermark != 3 || c.listOffset(latestOffset).Offset != 3 {
			r.t.Fatalf("a consumer that has read everything is not at the end: %+v", p)
		}
		r.publish(0, "c")
		wantRecords(r.t, c.fetch(fetchAt(4))[0], "1099511627776=c")
		wantRecords(r.t, c.fetch(fetchAt(2))[0], "2=b 1099511627776=c")
		for at, want := range map[int64][2]int64{earliestOffset: {1, -1}, latestOffset: {1<<40 + 1, -1}, 1500: {2, 2000}, 3000: {1 << 40, 3000}, 3001: {-1, -1}} {
			if got := c.listOffset(at); got.Offset != want[0] || got.Timestamp != want[1] {
				r.t.Errorf("the time %d has the offset %d and the time %d, want %v", at, got.Offset, got.Timestamp, want)
			}
		}
	})
}

func TestOffsetsOfADeletedStreamAreWithinItsSuccessor(t *testing.T) {
	run(t, nil, func(r *rig) {
		r.change(0, func(p *fakePartition) { p.numbering = p.numbering.Jump(1, 1<<40) })
		r.publish(0, "a")
		c := r.dial()
		if wantRecords(r.t, c.fetch(fetchAt(2))[0], "1099511627776=a"); c.listOffset(earliestOffset).Offset > 2 {
			r.t.Error("a client that checks the range would skip to the end")
		}
	})
}

func TestOffsetOutOfRange(t *testing.T) {
	run(t, nil, func(r *rig) {
		c := r.dial()
		r.publish(0, "a", "b", "c")
		r.change(0, func(p *fakePartition) { p.removed = 2 })
		for _, offset := range []int64{1, 1, 5, -1} {
			wantCode(r.t, fmt.Sprint("offset ", offset), c.fetch(fetchAt(offset))[0].ErrorCode, kerr.OffsetOutOfRange)
		}
		if got := r.metric("flotilla_messages_dropped_total", "stream_gap"); got != 2 {
			r.t.Errorf("%v messages count as missed, want 2", got)
		}
		r.publish(0, "d", "e") // what the connection knows of the end is outdated
		wantRecords(r.t, c.fetch(fetchAt(5))[0], "5=e")
	})
}

// The client's Metadata request may have gone to another node.
func TestFetchNoticesThatAStreamWasCreatedAgain(t *testing.T) {
	run(t, nil, func(r *rig) {
		r.server.catalog.remember(&state.StreamView{Name: "s", Config: command.StreamConfig{Filter: "a/#", Partitions: 1}})
		r.publish(1, "x")
		time.Sleep(2 * freshFor)
		wantRecords(r.t, r.dial().fetch(fetchAt(1, 1))[1], "1=x")
	})
}

func TestUnavailablePartitionDelaysTheOthersOnlyOnce(t *testing.T) {
	run(t, nil, func(r *rig) {
		c := r.dial()
		r.publish(0, "a")
		r.publish(1, "x")
		wantRecords(r.t, c.fetch(fetchAt(1))[0], "1=a")
		r.change(0, func(p *fakePartition) { p.down = true })
		began := time.Now()
		for range 5 {
			got := c.fetch(fetchAt(1, 1))
			wantCode(r.t, "the unavailable partition", got[0].ErrorCode, kerr.NotLeaderForPartition)
			wantRecords(r.t, got[1], "1=x")
		}
		if took := time.Since(began); took > minPatience {
			r.t.Errorf("five fetches took %v", took)
		}
		if got := do[*kmsg.MetadataResponse](c, &kmsg.MetadataRequest{Version: 8}); len(got.Topics) != 1 || len(got.Topics[0].Partitions) != 2 {
			r.t.Errorf("the list of topics is %+v", got.Topics)
		}
		time.AfterFunc(time.Second, func() { r.change(0, func(p *fakePartition) { p.down = false }) })
		wantRecords(r.t, c.fetch(fetchAt(1, 2))[0], "1=a")
	})
}

func TestResponseKeepsItsLimitsAndStarvesNoPartition(t *testing.T) {
	run(t, nil, func(r *rig) {
		for range 100 {
			r.publish(0, strings.Repeat("a", 100))
		}
		r.publish(1, strings.Repeat("b", 5000))
		c, next := r.dial(), []int64{1, 1}
		for range 2 {
			req := fetchAt(next...)
			req.MaxBytes = 2000
			size, count := 0, 0
			for i, p := range c.fetch(req) {
				n := len(records(r.t, p))
				size, count, next[i] = size+len(p.RecordBatches), count+n, next[i]+int64(n)
			}
			if count == 0 || count > 1 && size > 2000 {
				r.t.Fatalf("a response has %d records in %d bytes", count, size)
			}
		}
		if next[0] == 1 || next[1] == 1 {
			r.t.Fatalf("after two fetches, the offsets are %v", next)
		}
	})
}

func TestRevokedPermissionWithholdsALongPoll(t *testing.T) {
	run(t, nil, func(r *rig) {
		c := r.dial()
		time.AfterFunc(time.Second, func() {
			r.denied.Store(true)
			r.publish(0, "a")
		})
		for range 2 {
			p := c.fetch(fetchAt(1))[0]
			if wantCode(r.t, "fetch", p.ErrorCode, kerr.TopicAuthorizationFailed); len(p.RecordBatches) > 0 {
				r.t.Fatal("a denied partition has records")
			}
		}
		unknown := &kmsg.MetadataRequest{Version: 8, Topics: []kmsg.MetadataRequestTopic{{Topic: new("other")}}}
		wantCode(r.t, "a denied name", do[*kmsg.MetadataResponse](c, unknown).Topics[0].ErrorCode, kerr.TopicAuthorizationFailed)
		if got := do[*kmsg.MetadataResponse](c, &kmsg.MetadataRequest{Version: 8}).Topics; len(got) != 0 {
			r.t.Errorf("a client without permission sees %+v", got)
		}
		if got := r.sessions.Clients("", "", 1)[0].Traffic.Denied; got != 1 {
			r.t.Errorf("three denied requests were reported %d times", got)
		}
		r.denied.Store(false)
		wantCode(r.t, "an allowed name", do[*kmsg.MetadataResponse](c, unknown).Topics[0].ErrorCode, kerr.UnknownTopicOrPartition)
	})
}

func TestWithheldMessageIsNeitherSentNorSkipped(t *testing.T) {
	run(t, nil, func(r *rig) {
		r.publish(0, "a", "secret", "c")
		r.change(0, func(p *fakePartition) { p.messages[1].Topic = []byte("a/secret") })
		c := r.dial()
		wantRecords(r.t, c.fetch(fetchAt(1))[0], "1=a")
		wantCode(r.t, "the withheld message", c.fetch(fetchAt(2))[0].ErrorCode, kerr.TopicAuthorizationFailed)
	})
}

func TestStalledConsumersStayWithinTheDeliveryMemory(t *testing.T) {
	const budget = 8 << 20
	for _, size := range []int{1000, 600_000} {
		run(t, func(cfg *session.Config) { cfg.Ledger = resource.NewLedger(0, budget, 0) }, func(r *rig) {
			for range 1 + 2<<20/size {
				r.publish(0, strings.Repeat("a", size))
			}
			for range 50 {
				r.dial().send(fetchAt(1))
				synctest.Wait()
			}
			if held := r.metric("flotilla_delivery_memory_bytes", ""); held == 0 || held > budget {
				r.t.Fatalf("stalled consumers hold %v bytes", held)
			}
			c, began := r.dial(), time.Now()
			for len(records(r.t, c.fetch(fetchAt(1))[0])) == 0 {
				if time.Since(began) > 10*time.Second {
					r.t.Fatal("a consumer that reads is not served")
				}
			}
		})
	}
}
