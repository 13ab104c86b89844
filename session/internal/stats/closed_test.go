package stats

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

func closeAfter(c *Closed[string], at time.Duration, tenant, id string, messages uint32) {
	m := Meter{Pending: messages}
	m.Add(int64(at), 10*int(messages))
	c.Add(int64(at), tenant, id, m, func() string { return id })
}

func closedRates(c *Closed[string], at time.Duration) map[string]float64 {
	rates := map[string]float64{}
	c.Each(int64(at), "", func(id string, messages, _ float64) { rates[id] = messages })
	return rates
}

func TestClosedAddsUpConnectionsWithinTheWindow(t *testing.T) {
	var c Closed[string]
	closeAfter(&c, 11*time.Second, "", "a", 30)
	closeAfter(&c, 16*time.Second, "", "a", 40)
	closeAfter(&c, 14*time.Second, "", "a", 10) // it read the clock before the previous caller
	closeAfter(&c, 16*time.Second, "other", "a", 1000)
	closeAfter(&c, 16*time.Second, "", "silent", 0)
	if got := closedRates(&c, 18*time.Second); len(got) != 1 || got["a"] != 10 {
		t.Errorf("80 messages in 8 s: %v", got)
	}
	if got := closedRates(&c, 20*time.Second); got["a"] != 8 {
		t.Errorf("40 messages in 5 s: %v", got)
	}
	if got := closedRates(&c, 25*time.Second); len(got) != 0 {
		t.Errorf("after the window: %v", got)
	}
}

func TestClosedIsBoundedAndKeepsNoisyClients(t *testing.T) {
	for padding, limit := range map[int]int{0: maxClosed, 4096: maxClosedIDBytes/4096 + 3} {
		var c Closed[string]
		closeAfter(&c, 0, "", "early", 100)
		for i := range 3 * limit {
			closeAfter(&c, 0, "", strings.Repeat("x", padding)+strconv.Itoa(i), 1)
			if i == 2*limit {
				closeAfter(&c, 0, "", "late", 100)
			}
		}
		if got := closedRates(&c, 0); len(got) > limit || got["early"] != 100 || got["late"] != 100 {
			t.Errorf("padding %d: %d clients, early %v, late %v", padding, len(got), got["early"], got["late"])
		}
	}
}
