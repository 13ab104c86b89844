package limit_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestFilterHasSoManyShares_I27: one client cannot make the record of a filter so long that it fits into no
// frame.
func TestFilterHasSoManyShares_I27(t *testing.T) { clustertest.Simulate(t, testFilterHasSoManyShares) }

func testFilterHasSoManyShares(t *testing.T) {
	n := clustertest.Start(t, clustertest.Config(t, t.TempDir()))
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	c := clustertest.Dial(t, n, "c", true, nil)
	ask := func(filters ...string) mqtt.ReasonCode {
		list := make([]mqtt.SubscribeFilter, len(filters))
		for i := range list {
			list[i] = mqtt.SubscribeFilter{Filter: filters[i], QoS: 1}
		}
		codes, err := c.Subscribe(t.Context(), list...)
		if err != nil {
			t.Fatal(err)
		}
		return codes[0]
	}
	for i := range 10 {
		names := make([]string, 50)
		for k := range names {
			names[k] = fmt.Sprintf("$share/%d-%d/jobs/+", i, k)
		}
		if code := ask(names...); code.Failed() {
			t.Fatalf("shares of request %d: %s", i, code)
		}
	}
	if code := ask("$share/more/jobs/+"); code != mqtt.QuotaExceeded {
		t.Errorf("one more: %s", code)
	}
	for _, filter := range []string{"$share/0-0/jobs/+", "$share/more/jobs/#", "jobs/+"} {
		if code := ask(filter); code.Failed() {
			t.Errorf("%s: %s", filter, code)
		}
	}
}

// TestFiltersHaveSoManyPatterns_I27: one client cannot make each publish look at tens of thousands of
// filters. Whoever writes + where others do is not refused.
func TestFiltersHaveSoManyPatterns_I27(t *testing.T) {
	clustertest.Simulate(t, testFiltersHaveSoManyPatterns)
}

func testFiltersHaveSoManyPatterns(t *testing.T) {
	n := clustertest.Start(t, clustertest.Config(t, t.TempDir()))
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	c := clustertest.Dial(t, n, "c", true, nil)
	ask := func(filters ...string) mqtt.ReasonCode {
		t.Helper()
		list := make([]mqtt.SubscribeFilter, len(filters))
		for i := range list {
			list[i] = mqtt.SubscribeFilter{Filter: filters[i], QoS: 1}
		}
		codes, err := c.Subscribe(t.Context(), list...)
		if err != nil {
			t.Fatal(err)
		}
		return codes[len(codes)-1]
	}
	mixed := func(mask int) string {
		level := make([]string, 12)
		for i := range level {
			level[i] = []string{"a", "+"}[mask>>i&1]
		}
		return strings.Join(level, "/")
	}
	for from := 1; from <= 1024; from += 256 {
		var filters []string
		for mask := from; mask < from+256; mask++ {
			filters = append(filters, mixed(mask))
		}
		if code := ask(filters...); code.Failed() {
			t.Fatalf("patterns from %d on: %v", from, code)
		}
	}
	if code := ask(mixed(2000)); code != mqtt.QuotaExceeded {
		t.Errorf("one more pattern: %v", code)
	}
	for _, filter := range []string{mixed(7), strings.ReplaceAll(mixed(7), "a", "b"), "plain/#", "$share/g/" + mixed(9)} {
		if code := ask(filter); code.Failed() {
			t.Errorf("%s: %v", filter, code)
		}
	}
}
