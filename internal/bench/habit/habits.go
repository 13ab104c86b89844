package habit

import (
	"fmt"
	"strconv"
	"time"
)

// resultKind says what a habit counts. Only reliable results must all arrive.
type resultKind int

const (
	reliable   resultKind = iota // messages at QoS 1 or 2
	atMostOnce                   // messages at QoS 0
	sessions                     // sessions that the broker has accepted
)

// setup prepares a scene for n devices and returns the work to measure.
type setup func(s *scene, n int) (work func())

// Habit is one kind of work.
type Habit struct {
	Name    string
	Count   int    // at scale 1
	Summary string // continues a sentence that starts with Count
	results resultKind
	atOnce  int // the most devices that are connected at one time; 0 means all
	setup   setup
}

const littering = 600 // apps that are connected at one time

// All returns the habits.
func All() []Habit {
	return []Habit{
		{"wake", 3000, "devices connect, subscribe, publish and leave, three times", reliable, connecting, wake(persistent)},
		{"wake-clean", 3000, "devices do the same with clean sessions", reliable, connecting, wake(clean)},
		{"rpc", 100, "callers make 100 requests, each with a new reply topic", reliable, 0, rpc},
		{"entities", 2000, "devices subscribe for and announce 20 entities at QoS 0", atMostOnce, 0, entities},
		{"broadcast", 5000, "devices receive the same 20 messages", reliable, 0, broadcast(persistent, 1)},
		{"broadcast-clean", 5000, "devices do the same with clean sessions", reliable, 0, broadcast(clean, 1)},
		{"broadcast-qos0", 5000, "devices do the same with clean sessions at QoS 0", atMostOnce, 0, broadcast(clean, 0)},
		{"commands", 5000, "devices each answer four commands from one backend", reliable, 0, commands},
		{"telemetry", 1000, "devices send 50 readings, one at a time", reliable, 0, readings(delivery{qos: 1}, 50, 0)},
		{"qos2", 1000, "devices do the same at QoS 2", reliable, 0, readings(delivery{qos: 2}, 50, 0)},
		{"state", 1000, "devices retain 50 readings, one at a time", reliable, 0, readings(delivery{qos: 1, retain: true}, 50, 0)},
		{"state-qos0", 5000, "devices retain ten readings at QoS 0, two per second", atMostOnce, 0,
			readings(delivery{retain: true}, 10, time.Second/2)},
		{"config", 4000, "devices each fetch ten retained settings with a wildcard", reliable, 0, settings},
		{"no-match", 5000, "devices retain fleet/ID/status and subscribe to fleet/+/alarm", reliable, 0, noMatch},
		{"flush", 5000, "devices send 40 buffered readings to a shared subscription", reliable, 0, flush},
		{"serial", 3000, "messages come from one client, one at a time", reliable, 1, serial},
		{"litter", 100000, "apps each abandon a session with ten subscriptions", sessions, littering, litter},
	}
}

func dataTopic(device int) string { return "data/" + deviceName(device) }

func wake(kind sessionKind) setup {
	return func(s *scene, n int) func() {
		s.expect(3 * n)
		s.backend(persistent, "data/+", 1)
		awake := make([]chan struct{}, n) // keeps a device from taking over its own slow connection
		for i := range awake {
			awake[i] = make(chan struct{}, 1)
		}
		return func() {
			s.parallel(s.expected, connecting, func(visit int) {
				i := visit % n
				awake[i] <- struct{}{}
				c := s.connect(deviceName(i), kind, nil)
				c.subscribe(1, "cmd/"+c.name+"/#")
				c.publish(dataTopic(i), delivery{qos: 1}, visit, 1)
				c.leave()
				<-awake[i]
			})
		}
	}
}

func rpc(s *scene, n int) func() {
	const calls = 100
	s.expect(calls * n)
	replyTopic := func(call int) string { return fmt.Sprintf("reply/%d/%d", call/calls, call%calls) }
	var service *client
	service = s.connect("service", clean, func(request int) {
		if call := request - s.expected; call >= 0 && s.arrive(request) {
			s.tasks.Go(func() { service.publishAsync(replyTopic(call), delivery{qos: 1}, call) })
		}
	})
	service.require(service.subscribe(1, "request"))
	return func() {
		s.parallel(n, n, func(i int) {
			replies := make(chan struct{}, calls)
			c := s.connect(deviceName(i), clean, func(call int) {
				if call/calls == i && s.arrive(call) {
					replies <- struct{}{}
				}
			})
			for call := i * calls; call < (i+1)*calls && c.subscribe(1, replyTopic(call)); call++ {
				c.publishAsync("request", delivery{qos: 1}, s.expected+call)
				select {
				case <-replies:
					c.unsubscribeAsync(replyTopic(call))
				case <-c.conn.Done():
				}
			}
		})
	}
}

func entities(s *scene, n int) func() {
	const each = 20
	s.expect(each * n)
	topic := func(entity int) string { return fmt.Sprintf("discovery/%d/%d", entity/each, entity%each) }
	s.retained, s.retainedTopic = s.expected, topic
	s.backend(clean, "discovery/#", 0)
	devices := s.fleet(n, clean, nil)
	return func() {
		s.parallel(n, n, func(i int) {
			for k := range each {
				devices[i].subscribeAsync(0, fmt.Sprintf("dev%d/%d/set", i, k))
				devices[i].publishAsync(topic(i*each+k), delivery{retain: true}, i*each+k)
			}
		})
	}
}

// broadcast sends each message when the previous one has reached all devices. A broker may discard messages at
// QoS 0, so there the next one also follows once the deliveries have stopped.
func broadcast(kind sessionKind, qos byte) setup {
	return func(s *scene, n int) func() {
		s.expect(20 * n)
		devices := s.fleet(n, kind, func(i, first int) { s.arrive(first + i) })
		s.parallel(n, connecting, func(i int) { devices[i].require(devices[i].subscribe(1, "fleet/cmd")) })
		sender := s.connect("backend", clean, nil)
		return func() {
			for first := 0; first < s.expected; first += n {
				goal, quiet := s.received.Load()+int64(n), newQuietTimer()
				sender.publish("fleet/cmd", delivery{qos: qos}, first, n)
				for s.received.Load() < goal && s.sleep(time.Millisecond) {
					if qos == 0 && quiet.observe(s.received.Load()) > time.Second {
						break
					}
				}
			}
		}
	}
}

func commands(s *scene, n int) func() {
	const inFlight = 20 // the default of common client libraries
	s.expect(4 * n)
	var devices []*client
	devices = s.fleet(n, persistent, func(i, command int) {
		if reply := command - s.expected; reply >= 0 && reply%n == i && s.arrive(command) {
			s.tasks.Go(func() { devices[i].publishAsync("done/cmd/"+deviceName(i), delivery{qos: 1}, reply) })
		}
	})
	s.parallel(n, connecting, func(i int) { devices[i].require(devices[i].subscribe(1, "cmd/"+deviceName(i))) })
	backend := s.backend(persistent, "done/#", 1)
	return func() {
		s.parallel(s.expected, inFlight, func(k int) {
			backend.publish("cmd/"+deviceName(k%n), delivery{qos: 1}, s.expected+k, 1)
		})
	}
}

func readings(how delivery, each int, pause time.Duration) setup {
	return func(s *scene, n int) func() {
		s.expect(each * n)
		if how.retain {
			s.retained, s.retainedTopic = n, dataTopic
		}
		s.backend(persistent, "data/+", how.qos)
		devices := s.fleet(n, persistent, nil)
		if pause > 0 {
			return func() { publishRounds(s, devices, how, each, pause) }
		}
		return func() {
			s.parallel(n, n, func(i int) {
				topic := dataTopic(i)
				for k := range each {
					devices[i].publish(topic, how, i*each+k, 1)
				}
			})
		}
	}
}

// publishRounds starts a round of readings after each interval. With a timer for each device, the bystanders would wait
// for seconds in the run queue of this process.
func publishRounds(s *scene, devices []*client, how delivery, rounds int, interval time.Duration) {
	for k, next := 0, time.Now(); k < rounds && s.sleep(time.Until(next)); k++ {
		next = next.Add(interval)
		s.parallel(len(devices), len(devices), func(i int) { devices[i].publish(dataTopic(i), how, i*rounds+k, 1) })
	}
}

func settings(s *scene, n int) func() {
	const each, devicesPerSite = 10, 5
	s.expect(each * n)
	folder := func(i int) string { return fmt.Sprintf("site/%d/dev%d/", i/devicesPerSite, i) }
	topic := func(setting int) string { return folder(setting/each) + strconv.Itoa(setting%each) }
	s.retained, s.retainedTopic = s.expected, topic
	s.load(s.expected, func(c *client, setting int) bool {
		return c.publish(topic(setting), delivery{qos: 1, retain: true}, setting, 0)
	})
	devices := s.fleet(n, persistent, func(i, setting int) {
		if setting/each == i {
			s.arrive(setting)
		}
	})
	return func() {
		s.parallel(n, n, func(i int) {
			if devices[i].subscribe(1, folder(i)+"#") {
				s.owe(i*each, each)
			}
		})
	}
}

// noMatch finishes with one alarm, which shows that the subscriptions work.
func noMatch(s *scene, n int) func() {
	const alarm, status = 0, 1
	s.expect(n)
	topic := func(i int) string { return "fleet/" + deviceName(i) + "/status" }
	s.retained, s.retainedTopic = n, topic
	devices := s.fleet(n, persistent, func(i, number int) {
		if number == alarm {
			s.arrive(i)
		}
	})
	s.parallel(n, connecting, func(i int) {
		devices[i].require(devices[i].publish(topic(i), delivery{qos: 1, retain: true}, status, 0))
	})
	return func() {
		subscribed := make([]bool, n)
		s.parallel(n, n, func(i int) { subscribed[i] = devices[i].subscribe(1, "fleet/+/alarm") })
		acknowledged := s.connect("backend", clean, nil).publish("fleet/all/alarm", delivery{qos: 1}, alarm, 0)
		for i := range n {
			if acknowledged && subscribed[i] {
				s.owe(i, 1)
			}
		}
	}
}

func flush(s *scene, n int) func() {
	const each = 40
	s.expect(each * n)
	s.backend(persistent, sharePrefix+"data/+", 1)
	devices := s.fleet(n, persistent, nil)
	return func() {
		s.parallel(n, n, func(i int) {
			topic := dataTopic(i)
			for k := range each {
				devices[i].publishAsync(topic, delivery{qos: 1}, i*each+k)
			}
		})
	}
}

func serial(s *scene, n int) func() {
	s.expect(n)
	s.backend(persistent, "data", 1)
	script := s.connect("script", clean, nil)
	return func() {
		for k := range n {
			script.publish("data", delivery{qos: 1}, k, 1)
		}
	}
}

// litter does not retry, because a broker is right to refuse sessions that do not fit.
func litter(s *scene, n int) func() {
	s.expect(n)
	return func() {
		s.parallel(n, littering, func(i int) {
			c, err := s.dial(s.anyBroker(), deviceName(i), persistent, nil)
			if err != nil {
				s.steps.Add(1)
				return
			}
			defer c.leave()
			var inboxes [10]string
			for k := range inboxes {
				inboxes[k] = fmt.Sprintf("apps/%d/inbox/%d", i, k)
			}
			if c.subscribe(1, inboxes[:]...) {
				s.arrive(i)
			}
		})
	}
}
