package admin_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// service is a queue with workers that run all their jobs at the same time, for half a second each. They leave a failed
// job unacknowledged.
type service struct {
	n     *cluster.Node
	name  string
	fails func(job int) bool
	wg    sync.WaitGroup

	mu       sync.Mutex
	attempts map[int][]string
	done     map[int]bool
}

func newService(t *testing.T, n *cluster.Node, name string, o view.QueueOptions, jobs int, fails func(int) bool) *service {
	if _, err := n.DeclareQueue(t.Context(), view.NewQueue{Name: name, Filter: name, QueueOptions: o}); err != nil {
		t.Fatal(err)
	}
	pub := clustertest.Dial(t, n, name, true, nil)
	for i := range jobs - 1 {
		if _, err := pub.Send(t.Context(), &mqtt.Publish{Topic: []byte(name), Payload: fmt.Append(nil, i), QoS: 1}, 0); err != nil {
			t.Fatal(err)
		}
	}
	clustertest.Publish(t, pub, name, strconv.Itoa(jobs-1), 1)
	s := &service{n: n, name: name, fails: fails, attempts: map[int][]string{}, done: map[int]bool{}}
	t.Cleanup(s.wg.Wait)
	return s
}

func attemptOf(p *mqtt.Publish) (attempt string) {
	_ = mqtt.ReadProps(p.Props, func(p mqtt.Property) bool {
		if string(p.Key) == terms.Attempt {
			attempt += string(p.Value)
		}
		return true
	})
	return attempt
}

// start runs a worker that is restarted once, in the middle of its jobs.
func (s *service) start(t *testing.T, restartAfter time.Duration) {
	opt := mqttc.Options{URL: "mqtt://" + s.n.Addrs().MQTT, ClientID: fmt.Sprint(s.name, restartAfter), Clean: true, ManualAck: true}
	ctx := t.Context()
	opt.Dial = clustertest.Network(t).Dial
	opt.OnMessage = func(c *mqttc.Client, p *mqtt.Publish) {
		job, _ := strconv.Atoi(string(p.Payload))
		id := p.PacketID
		s.mu.Lock()
		defer s.mu.Unlock()
		s.attempts[job] = append(s.attempts[job], attemptOf(p))
		s.wg.Go(func() {
			if local.Sleep(ctx, 500*time.Millisecond) == nil && !s.fails(job) && c.Ack(1, id, mqtt.Success) == nil {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.done[job] = true
			}
		})
	}
	filter := mqtt.SubscribeFilter{Filter: "$share/" + s.name + "/" + s.name, QoS: 1}
	s.wg.Go(func() {
		first, cancel := context.WithTimeout(ctx, restartAfter)
		defer cancel()
		superviseWorker(first, opt, filter)
		superviseWorker(ctx, opt, filter)
	})
}

func (s *service) finished() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.done)
}

// Time is simulated, so the numbers of finished jobs show how the queue schedules, and not how fast the machine is.
func TestFailingJobsAndRestartsDoNotSlowAQueue(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, _ := clustertest.Form(t, 1, func(*cluster.Config) {})
		fails, o := func(job int) bool { return job%50 == 7 }, view.QueueOptions{Prefetch: 20, AckTimeoutS: 2}
		control := newService(t, nodes[0], "control", o, 3000, fails)
		o.DeliveryLimit = 3
		limited := newService(t, nodes[0], "limited", o, 3000, fails)
		for _, restart := range []time.Duration{5200 * time.Millisecond, 6800 * time.Millisecond, 8400 * time.Millisecond} {
			control.start(t, restart)
			limited.start(t, restart)
		}
		time.Sleep(20 * time.Second)
		with, without := limited.finished(), control.finished()
		if t.Logf("%d jobs with a limit, %d without", with, without); with*10 < without*9 || without < 1000 {
			t.Error("the limit slows the queue")
		}
		waitForQueue(t, nodes[0], "limited", func(s view.Share) bool { return s.Queue == 0 && s.Declared.DeadLetters == 60 })
		limited.mu.Lock()
		defer limited.mu.Unlock()
		for job, attempts := range limited.attempts {
			if fails(job) && !slices.Equal(attempts, []string{"1", "2", "3"}) {
				t.Errorf("job %d had the attempts %q", job, attempts)
			}
		}
	})
}

func TestRetryDelayOutlastsAnOutage(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, _ := clustertest.Form(t, 1, func(*cluster.Config) {})
		end := time.Now().Add(30 * time.Second)
		o := view.QueueOptions{Prefetch: 8, AckTimeoutS: 1, RetryDelayS: 5, DeliveryLimit: 5}
		s := newService(t, nodes[0], "work", o, 20, func(int) bool { return time.Now().Before(end) })
		s.start(t, time.Hour)
		waitForQueue(t, nodes[0], "work", func(s view.Share) bool { return s.Queue == 0 && s.Declared.DeadLetters == 0 })
	})
}

func TestTakeoverCountsAndRejectionIsADeadLetter(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, _ := clustertest.Form(t, 3, func(*cluster.Config) {})
		newService(t, nodes[0], "work", view.QueueOptions{DeliveryLimit: 9}, 1, nil)
		for i := range 5 {
			got := make(chan string, 9)
			c, err := clustertest.Connect(t.Context(), t, mqttc.Options{
				URL: "mqtt://" + nodes[i/2].Addrs().MQTT, ClientID: "worker", Clean: i < 3, SessionExpiry: uint32(i / 2 * 600), ManualAck: true,
				OnMessage: func(c *mqttc.Client, p *mqtt.Publish) {
					if got <- attemptOf(p); i == 4 {
						_ = c.Ack(1, p.PacketID, mqtt.UnspecifiedError)
					}
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(c.Abort)
			for qos, want := range []mqtt.ReasonCode{mqtt.ImplementationSpecificError, 1} {
				if codes, err := c.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: "$share/work/work", QoS: byte(qos)}); !slices.Contains(codes, want) {
					t.Fatalf("QoS %d gets %v, %v", qos, codes, err)
				}
			}
			if attempt := <-got; attempt != strconv.Itoa(i+1) {
				t.Fatalf("connection %d gets attempt %s", i+1, attempt)
			}
		}
		waitForQueue(t, nodes[1], "work", func(s view.Share) bool { return s.Declared.DeadLetters == 1 && s.Declared.Rejected == 1 })
	})
}
