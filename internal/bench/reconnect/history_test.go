package reconnect

import (
	"testing"
	"time"
)

func up(second time.Duration, device, broker int) change {
	return change{At: second * time.Second, Device: device, Broker: broker, Ready: true}
}

func down(second time.Duration, device, broker int) change {
	return change{At: second * time.Second, Device: device, Broker: broker}
}

// twoFaults has devices 0 and 1 on broker 0, which fails at 10 s. At 30 s, broker 1 drops device 2 for good.
func twoFaults() history {
	h := newHistory(3, []string{"a", "b"})
	h.add(sample{Changes: []change{up(1, 0, 0), down(10, 0, 0), up(12, 0, 1)}})
	h.add(sample{Changes: []change{up(2, 1, 0), up(4, 2, 1), down(13, 1, 0), up(16, 1, 1), down(30, 2, 1)}})
	h.add(sample{Acks: []ack{
		{Device: 2, Broker: 1, Sent: 5 * time.Second, At: 8 * time.Second},
		{Device: 2, Broker: 1, Sent: 15 * time.Second, At: 17 * time.Second},
		{Device: 2, Broker: 1, Resent: true, At: 14 * time.Second},
		{Device: 0, Broker: 1, Sent: 12 * time.Second, At: 16 * time.Second},
	}})
	return h
}

func TestWavesAreDetected(t *testing.T) {
	h, rep := twoFaults(), &Report{}
	h.summarize(rep, 40*time.Second)
	if rep.ReadySeconds != 4 || rep.Ready != 2 || len(rep.Waves) != 2 {
		t.Fatalf("report: %+v", rep)
	}
	w := rep.Waves[0]
	if w.Moved != 2 || w.NotBack != 0 || w.BackSeconds != 6 || w.LongestOutageSeconds != 3 {
		t.Errorf("first wave: %+v", w)
	}
	if w.Puback.Count != 1 || w.Puback.P99 != 2000 {
		t.Errorf("latency of the device that stayed: %v", w.Puback)
	}
	if w := rep.Waves[1]; w.NotBack != 1 || w.BackSeconds != 10 {
		t.Errorf("unfinished wave: %+v", w)
	}
}

func TestNamedWavesCountDisconnectsByBroker(t *testing.T) {
	h, rep := twoFaults(), &Report{}
	h.faults = []span{{name: "freeze", from: 6 * time.Second}, {name: "harmless", from: 20 * time.Second, to: 25 * time.Second}}
	h.workerDrops = []change{down(11, 0, 1)}
	h.summarize(rep, 40*time.Second)
	if len(rep.Waves) != 2 || rep.Waves[1].Disconnects != 0 {
		t.Fatalf("waves: %+v", rep.Waves)
	}
	if w := rep.Waves[0]; w.Brokers[0].Disconnects != 2 || w.Brokers[1].Disconnects != 1 || w.Puback.Max != 3000 {
		t.Errorf("first wave: %+v", w)
	}
}

func TestProcessesLeaveSpareDescriptors(t *testing.T) {
	for devices, want := range map[int]int{1: 1, 18000: 1, 19990: 2, 45000: 3} {
		if got := processesFor(devices, 4, 20000); got != want {
			t.Errorf("%d devices: %d processes, want %d", devices, got, want)
		}
	}
}
