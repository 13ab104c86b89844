package admin_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const jobTimeout = 5 * time.Second

var workerOptions = mqttc.Options{ClientID: "w", SessionExpiry: 60}

// withSlowPublishers runs a test with a worker of a queue that has jobs, whose payloads count from 0. Each client may
// publish one message per second.
func withSlowPublishers(t *testing.T, jobs int, test func(*testing.T, *cluster.Node, *answeringWorker)) {
	clustertest.Simulate(t, func(t *testing.T) {
		nodes, _ := clustertest.Form(t, 1, func(c *cluster.Config) { c.Session.ClientMessages = 1 })
		n := nodes[0]
		declareExplicit(t, n, "q", "t/#", view.QueueOptions{AckTimeoutS: uint32(jobTimeout.Seconds())})
		pub := clustertest.Dial(t, n, "pub", true, nil)
		for i := range jobs {
			clustertest.Publish(t, pub, "t/1", fmt.Sprint(i), 1)
		}
		_ = pub.Close()
		test(t, n, newAnsweringWorker(t, n, "$share/q/t/#", workerOptions))
	})
}

func TestAnswerPassesTheRateLimits_I55(t *testing.T) {
	const jobs = 12
	withSlowPublishers(t, jobs, func(t *testing.T, _ *cluster.Node, w *answeringWorker) {
		began := time.Now()
		for i := range jobs {
			j := w.take(fmt.Sprint(i))
			w.answer(j, "working", byte(i%3), mqtt.Success)
			w.answer(j, "done", byte(i%3), mqtt.Success)
		}
		if took := time.Since(began); took > jobs*time.Second/4 {
			t.Errorf("%d jobs took %v", jobs, took)
		}
	})
}

func TestOnlyTheAnswerToAnOpenJobPassesTheRateLimits(t *testing.T) {
	withSlowPublishers(t, 2, func(t *testing.T, _ *cluster.Node, w *answeringWorker) {
		finished := w.take("0")
		w.answer(finished, "done", 1, mqtt.Success)
		open := w.take("1")
		for _, c := range []struct {
			job  answeredJob
			text string
			code mqtt.ReasonCode
		}{
			{open, "working", mqtt.Success},
			{open, "no answer", mqtt.PayloadFormatInvalid},
			{finished, "done", mqtt.NoMatchingSubscribers},
			{answeredJob{answerTopic: open.answerTopic + "0"}, "done", mqtt.NoMatchingSubscribers},
		} {
			began := time.Now()
			for range 10 {
				w.answer(c.job, c.text, 1, c.code)
			}
			if took := time.Since(began); took < 2*time.Second {
				t.Errorf("%q to %s was accepted ten times in %v", c.text, c.job.answerTopic, took)
			}
		}
	})
}

func TestJobDoesNotTimeOutWhileItsResultsWait_I55(t *testing.T) {
	withSlowPublishers(t, 3, func(t *testing.T, _ *cluster.Node, w *answeringWorker) {
		// The worker waits for the PUBACK of each result.
		j := w.take("0")
		for range 12 {
			clustertest.Publish(t, w.Client, "results", "", 1)
		}
		time.Sleep(jobTimeout - time.Second)
		w.answer(j, "done", 1, mqtt.Success)

		// The answer is in the stream behind the results.
		j = w.take("1")
		for range 12 {
			clustertest.Publish(t, w.Client, "results", "", 0)
		}
		w.answer(j, "done", 1, mqtt.Success)

		// A job that hangs still times out, later by the time for which its results have waited.
		w.take("2")
		began := time.Now()
		for range 3 {
			clustertest.Publish(t, w.Client, "results", "", 1)
		}
		waited := time.Since(began)
		j = w.take("2")
		retryDelay := time.Since(began) - waited - jobTimeout
		if !slices.Equal(j.property("flotilla-attempt"), []string{"2"}) || retryDelay < time.Second/2 || retryDelay > 5*time.Second/2 {
			t.Errorf("attempt %v came %v after the extended timeout", j.property("flotilla-attempt"), retryDelay)
		}
	})
}

func TestTakeoverAcceptsAnUnreadAnswer(t *testing.T) {
	withSlowPublishers(t, 2, func(t *testing.T, n *cluster.Node, w *answeringWorker) {
		j := w.take("0")
		for range 30 {
			if _, err := w.Send(t.Context(), &mqtt.Publish{Topic: []byte("results"), QoS: 1}, 0); err != nil {
				t.Fatal(err)
			}
		}
		w.answer(j, "done", 0, mqtt.Success)
		time.Sleep(time.Second)
		next := newAnsweringWorker(t, n, "$share/q/t/#", workerOptions)
		next.answer(next.take("1"), "done", 1, mqtt.Success)
		waitForQueue(t, n, "q", func(s view.Share) bool { return s.Queue == 0 })
	})
}

func TestRebalanceSparesAWorkerUntilItsJobEnds(t *testing.T) {
	for name, end := range map[string]func(*answeringWorker, answeredJob){
		"answer":  func(w *answeringWorker, j answeredJob) { w.answer(j, "done", 1, mqtt.Success) },
		"timeout": func(*answeringWorker, answeredJob) { time.Sleep(jobTimeout) },
	} {
		t.Run(name, func(t *testing.T) {
			withSlowPublishers(t, 1, func(t *testing.T, n *cluster.Node, w *answeringWorker) {
				j := w.take("0")
				if err := n.PauseQueue(t.Context(), "q", "t/#", true); err != nil {
					t.Fatal(err)
				}
				move := session.Move{Listener: "mqtt", Count: 1}
				time.Sleep(time.Second)
				if n.Gateway.Server().SendAway(move) != 0 {
					t.Fatal("the worker was moved with its job")
				}
				if end(w, j); n.Gateway.Server().SendAway(move) != 1 {
					t.Fatal("the worker stays without a job")
				}
			})
		})
	}
}

func TestDrainDisconnectsAWorkerWithAJobLast(t *testing.T) {
	withSlowPublishers(t, 1, func(t *testing.T, n *cluster.Node, w *answeringWorker) {
		w.take("0")
		var idle []*mqttc.Client
		for i := range 30 {
			idle = append(idle, clustertest.Dial(t, n, fmt.Sprint("idle-", i), true, nil))
		}
		time.Sleep(time.Second)
		drained := make(chan error)
		go func() { drained <- n.Gateway.Server().Drain(t.Context(), 10) }()
		<-w.Done()
		if slices.ContainsFunc(idle, func(c *mqttc.Client) bool { return c.Err() == nil }) {
			t.Error("the worker was disconnected before an idle client")
		}
		if err := <-drained; err != nil {
			t.Error(err)
		}
	})
}
