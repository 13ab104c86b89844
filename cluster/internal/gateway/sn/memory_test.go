package sn

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
)

func memoryInUse() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

// idleCost connects devices that each have a keep alive, a subscription and a topic of their own, and have
// published once. It returns the heap and stacks per device, and the goroutines of all. The memory includes the
// session server, and the session in the test's cluster. The ACL denies the message, because that cluster visits
// every session to route one.
func idleCost(w *world, devices int, settle func(*link, int)) (bytes, goroutines int) {
	bytes, goroutines = memoryInUse(), runtime.NumGoroutine()
	for i := range devices {
		l := w.dial()
		connect := hello(fmt.Sprint("device-", i))
		connect.Duration = 3600
		for _, p := range []mqttsn.Packet{
			connect,
			&mqttsn.Subscribe{MsgID: 1, QoS: 1, TopicName: fmt.Sprint("commands/", i)},
			&mqttsn.Register{MsgID: 2, TopicName: fmt.Sprint("secret/", i)},
			message(2, 1, 3, "21.5"),
		} {
			w.g.Receive(l, l.encode(p))
			settle(l, i)
		}
	}
	return (memoryInUse() - bytes) / devices, runtime.NumGoroutine() - goroutines
}

func TestIdleDeviceIsSmallAndHasNoGoroutine(t *testing.T) {
	run(t, func(w *world) {
		bytes, goroutines := idleCost(w, 500, func(l *link, _ int) {
			w.pass(0)
			equal(w.tb, "answers", len(l.take()), 1)
		})
		if bytes > 12<<10 || goroutines > 5 {
			w.tb.Fatalf("%d bytes per device and %d goroutines for 500 devices", bytes, goroutines)
		}
	})
}

// BenchmarkIdleDevice reports the memory of b.N idle devices. Run it with -benchtime 10000x.
func BenchmarkIdleDevice(b *testing.B) {
	w := newWorld(b)
	defer w.close()
	bytes, goroutines := idleCost(w, min(b.N, 60000), func(l *link, i int) {
		for deadline := time.Now().Add(time.Minute); len(l.take()) == 0; runtime.Gosched() {
			if time.Now().After(deadline) {
				b.Fatalf("device %d got no answer", i)
			}
		}
	})
	b.ReportMetric(float64(bytes), "B/device")
	b.ReportMetric(float64(goroutines), "goroutines")
}
