package kafka

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// trial is one library at a site that has the streams plant, large and secret.
type trial struct {
	*site
	library
	start     startFn
	plant     map[string]printed // by payload, as an MQTT reader gets them
	since     int64              // the time of the first message of plant's second half
	large     string
	producing *sync.Mutex // admits one producer at a time, whose requests the nodes count
}

func TestClients(t *testing.T) {
	harness.Long(t)
	s := startSite(t)
	shared := fillStreams(t, s)
	// The clients mostly wait for heartbeats, so they run together whatever the number of CPUs.
	var clients sync.WaitGroup
	clients.Go(func() { t.Run("ClickHouse", func(t *testing.T) { clickHouseReads(t, s) }) })
	for _, l := range libraries() {
		clients.Go(func() {
			t.Run(l.name, func(t *testing.T) {
				c := shared
				c.library, c.start = l, l.find(t)
				t.Run("topics", c.listsTopics)
				t.Run("replay", c.replays)
				t.Run("seek by time", c.seeksByTime)
				t.Run("certificate", c.logsInWithCertificate)
				t.Run("large payload", c.readsLargePayload)
				t.Run("group resumes", c.resumesGroup)
				t.Run("two members", c.sharesPartitions)
				t.Run("denied stream", c.showsDenial)
				t.Run("produce", c.cannotProduce)
				t.Run("wrong password", c.showsBadLogin)
			})
		})
	}
	clients.Wait()
	harness.Healthy(t, s.Cluster)
}

func fillStreams(t *testing.T, s *site) trial {
	c := trial{site: s, large: strings.Repeat("0123456789abcdef", 5<<20/16), producing: new(sync.Mutex)}
	s.publishRound(t, s.createStream(t, "plant"))
	first := time.Now().UnixMilli()
	harness.Wait(t, harness.Patience, "the next millisecond", func(context.Context) error {
		return testkit.True(time.Now().UnixMilli() > first)
	})
	second := s.publishRound(t, "plant")
	c.plant = readOverMQTT(t, s, "plant", 2*roundSize)
	c.since = c.plant[second[0]].Time

	s.createStream(t, "large")
	for _, payload := range []string{"before", c.large, "after"} {
		s.publish(t, "large/file", payload)
	}
	s.publishRound(t, s.createStream(t, "secret"))
	return c
}

// readOverMQTT returns the records that a Kafka consumer must get from a stream, by payload.
func readOverMQTT(t *testing.T, s *site, stream string, count int) map[string]printed {
	messages := make(chan *mqtt.Publish, count)
	reader, err := mqttc.Dial(t.Context(), mqttc.Options{
		URL: s.Nodes[0].MQTTAddr(), Clean: true, Username: "reader", Password: []byte(s.password),
		OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) { messages <- p.Clone() },
	})
	noError(t, err)
	defer reader.Close()
	_, err = reader.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: "$stream/" + stream + "@earliest", QoS: 1})
	noError(t, err)
	harness.Wait(t, harness.Patience, "the replay over MQTT", func(context.Context) error { return testkit.True(len(messages) == count) })
	records := map[string]printed{}
	for range count {
		p, user := <-messages, map[string]string{}
		props, err := mqtt.ParseMessageProps(p.Props)
		noError(t, err)
		for _, u := range props.UserProperties {
			user[u.Key] = u.Value
		}
		number := func(key string) int64 {
			n, err := strconv.ParseInt(user[key], 10, 64)
			noError(t, err)
			return n
		}
		records[string(p.Payload)] = printed{
			Partition: int32(number("stream-partition")), Offset: number("stream-position"), Time: number("stream-timestamp") / 1000,
			Key: string(p.Topic), Payload: string(p.Payload),
			Headers: []string{"id", user["flotilla-id"], "topic", string(p.Topic), "client", "sensor", "unit", "°C"},
		}
	}
	return records
}

// records returns the complete lines that a consumer has printed.
func (r *running) records(t *testing.T) (records []printed) {
	t.Helper()
	for line := range strings.Lines(r.stdout.String()) {
		if strings.HasSuffix(line, "\n") {
			var record printed
			noError(t, json.Unmarshal([]byte(line), &record))
			records = append(records, record)
		}
	}
	return records
}

// read runs a consumer until it has printed count records, and returns all that it printed before it exited.
func (c trial) read(t *testing.T, j job, count int) []printed {
	t.Helper()
	r := c.start(t, j)
	harness.Wait(t, harness.Patience, fmt.Sprintf("%d records", count), func(context.Context) error {
		exited, got := r.exited(), strings.Count(r.stdout.String(), "\n")
		switch {
		case exited:
			return harness.Never(fmt.Errorf("the client exited after %d", got))
		case got < count:
			return fmt.Errorf("got %d", got)
		}
		return nil
	})
	r.stop(t)
	return r.records(t)
}

// readsPlant checks that a job gets exactly the records of plant from its time on, in the order of each partition.
func (c trial) readsPlant(t *testing.T, j job) {
	t.Helper()
	want := slices.DeleteFunc(slices.Collect(maps.Values(c.plant)), func(r printed) bool { return r.Time < j.Since })
	slices.SortFunc(want, func(a, b printed) int { return int(a.Offset - b.Offset) })
	got := c.read(t, j, len(want))
	for _, records := range [][]printed{want, got} {
		slices.SortStableFunc(records, func(a, b printed) int { return int(a.Partition - b.Partition) })
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the records differ from those of an MQTT reader (-want +got):\n%s", diff)
	}
}

func (c trial) listsTopics(t *testing.T) {
	r := c.start(t, c.job("topics", ""))
	noError(t, r.wait(t))
	var list listing
	noError(t, json.Unmarshal([]byte(r.stdout.String()), &list))
	for name, want := range map[string]bool{"plant": true, "large": true, "secret": false} {
		if got := slices.Contains(list.Topics, listedTopic{name}); got != want {
			t.Errorf("%s is listed: got %v, want %v", name, got, want)
		}
	}
}

func (c trial) replays(t *testing.T) { c.readsPlant(t, c.job("replay", "plant")) }

func (c trial) seeksByTime(t *testing.T) {
	j := c.job("replay", "plant")
	j.Since = c.since
	c.readsPlant(t, j)
}

func (c trial) logsInWithCertificate(t *testing.T) {
	c.readsPlant(t, job{
		Mode: "replay", Broker: c.secure, Topic: "plant", Partitions: sitePartitions,
		CA: c.file("ca.pem"), Cert: c.file("reader.pem"), Key: c.file("reader.key"),
	})
}

func (c trial) readsLargePayload(t *testing.T) {
	got := payloadsOf(c.read(t, c.job("replay", "large"), 3))
	if !slices.Equal(got, []string{"before", c.large, "after"}) {
		t.Errorf("got %.20q, want the payload of 5 MiB between two small ones", got)
	}
}

func payloadsOf(records []printed) (payloads []string) {
	for _, r := range records {
		payloads = append(payloads, r.Payload)
	}
	return payloads
}

func (c trial) groupJob(t *testing.T) job {
	j := c.job("group", c.createStream(t, c.unique("work")))
	j.Group = c.unique(c.name + "-")
	return j
}

// resumesGroup runs one member after another. The last finds a stream that was created again, whose positions jump.
func (c trial) resumesGroup(t *testing.T) {
	j := c.groupJob(t)
	for _, member := range []string{"first", "second", "last"} {
		if member == "last" {
			c.flotilla(t, "stream", "rm", j.Topic, "--yes")
			c.createStream(t, j.Topic)
		}
		want := c.publishRound(t, j.Topic)
		got := payloadsOf(c.read(t, j, len(want)))
		slices.Sort(want)
		slices.Sort(got)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("the %s member (-want +got):\n%s", member, diff)
		}
	}
	c.publishRound(t, j.Topic)
	c.waitForLag(t, j.Topic, j.Group, roundSize)
}

// waitForLag waits until `stream show` lists a group with a lag.
func (s *site) waitForLag(t *testing.T, stream, group string, lag int) {
	t.Helper()
	harness.WaitSlowly(t, harness.Patience, fmt.Sprintf("a lag of %d for %s", lag, group), func(context.Context) error {
		out := s.flotilla(t, "stream", "show", stream)
		for line := range strings.Lines(out) {
			if f := strings.Fields(line); len(f) > 3 && strings.HasSuffix(f[0], group) && f[3] == strconv.Itoa(lag) {
				return nil
			}
		}
		return fmt.Errorf("stream show prints\n%s", out)
	})
}

// sharesPartitions publishes rounds until two members divide one between them. No round may lose a message.
func (c trial) sharesPartitions(t *testing.T) {
	j := c.groupJob(t)
	members := []*running{c.start(t, j), c.start(t, j)}
	harness.WaitSlowly(t, harness.Patience, "a round that both members share", func(context.Context) error {
		round := c.publishRound(t, j.Topic)
		var parts [2][]string
		harness.Wait(t, harness.Patience, "every message of a round", func(context.Context) error {
			for i, m := range members {
				parts[i] = slices.DeleteFunc(payloadsOf(m.records(t)), func(p string) bool { return !slices.Contains(round, p) })
			}
			both := slices.Concat(parts[0], parts[1])
			slices.Sort(both)
			return testkit.True(len(slices.Compact(both)) == len(round))
		})
		if a, b := len(parts[0]), len(parts[1]); a == 0 || b == 0 || a+b != len(round) {
			return fmt.Errorf("they got %d and %d of %d", a, b, len(round))
		}
		return nil
	})
}

// shows waits until a client prints an error, and checks that it has printed nothing else.
func (r *running) shows(t *testing.T, text string) {
	t.Helper()
	harness.Wait(t, harness.Patience, "the error "+text, func(context.Context) error {
		exited := r.exited()
		err := testkit.True(strings.Contains(r.stderr.String(), text))
		if err != nil && exited {
			return harness.Never(err)
		}
		return err
	})
	if out := r.stdout.String(); out != "" {
		t.Errorf("the client printed %.200s", out)
	}
}

// showsDenial reads a stream that the user may subscribe to, but a rule denies a part of its filter.
func (c trial) showsDenial(t *testing.T) {
	j := c.job("group", "secret")
	j.Group = c.unique("denied-")
	c.start(t, j).shows(t, c.denied)
}

func (c trial) showsBadLogin(t *testing.T) {
	j := c.job("topics", "")
	j.Password = "wrong"
	c.start(t, j).shows(t, c.badLogin)
}

func (c trial) cannotProduce(t *testing.T) {
	c.producing.Lock()
	defer c.producing.Unlock()
	requests := func() float64 {
		metrics, err := c.Metrics(t.Context())
		noError(t, err)
		return metrics.Sum("flotilla_kafka_requests_total", `api="Produce"`)
	}
	before := requests()
	r := c.start(t, c.job("produce", "plant"))
	if r.wait(t) == nil {
		t.Error("the producer reports success")
	}
	r.shows(t, c.readOnly)
	if got := requests() - before; got != 1 {
		t.Errorf("the producer sent %v Produce requests, want 1", got)
	}
}
