package limits

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// heapNoise is the growth that any load may leave uncounted, in bytes. Pools and rings fill up to their bounds.
	heapNoise = 192 << 10
	// estimateSlack is how far the heap may exceed the ledger, in percent. Maps and slices grow in steps.
	estimateSlack = 30
	// connectionBytes is the heap of an open connection, which limits.connections bounds instead of the ledger.
	connectionBytes = 10 << 10
	// settleReadings is how often an excess is measured before it counts, because work ends some time after its answer.
	settleReadings = 4
)

// TestLedgerCountsTheHeap applies each load N and 10 N times to a node of its own. The live heap must not grow by more
// than the ledger does.
func TestLedgerCountsTheHeap(t *testing.T) {
	harness.Long(t)
	for _, l := range heapLoads() {
		t.Run(l.name, func(t *testing.T) {
			t.Parallel()
			n := startHeapNode(t)
			n.must(n.apply(l.before, 0))
			n.repeat(l, 0, l.n)
			before := n.read(l)
			n.repeat(l, l.n, 10*l.n)
			items := int64(9 * l.n)
			for reading := 1; ; reading++ {
				after := n.read(l)
				heap, counted := after.heapSince(before), after.ledger-before.ledger
				allowed := counted + counted*estimateSlack/100 + items*int64(l.connections*connectionBytes) + heapNoise
				result := fmt.Sprintf("each of %d takes %d bytes, counts as %d, and may take %d", items, heap/items, counted/items, allowed/items)
				switch {
				case l.holds && heap < items*resource.SmallInput && counted < items*resource.SmallInput:
					if reading == settleReadings {
						t.Fatalf("%s, so the node does not hold the input", result)
					}
				case heap <= allowed:
					t.Log(result)
					return
				case reading == settleReadings:
					t.Fatalf("%s; it was allocated by:%s", result, after.growth(before, items))
				}
				harness.Pause(t.Context(), time.Duration(reading)*3*time.Second)
			}
		})
	}
}

// repeat applies the items of a load from one number up to another.
func (n *heapNode) repeat(l heapLoad, from, to int) {
	var taken atomic.Int64
	harness.Together(n.t, cmp.Or(l.workers, 32), func(int) error {
		for i := from + int(taken.Add(1)); i <= to; i = from + int(taken.Add(1)) {
			if err := n.apply(l.each, i); err != nil {
				return fmt.Errorf("item %d: %w", i, err)
			}
		}
		return nil
	})
	if n.t.Failed() {
		n.t.FailNow()
	}
}

// TestEveryInputHasAHeapLoad fails for a packet, route, Kafka request or record that no load covers and no reason excuses.
func TestEveryInputHasAHeapLoad(t *testing.T) {
	harness.Long(t)
	n := startHeapNode(t)
	exists, covered, routes := recordKinds(t), map[string]bool{}, http.NewServeMux()
	for packet := range mqtt.Type(16) { // the type has four bits
		if packet > 0 {
			exists = append(exists, packet.String())
		}
	}
	for key := range n.kafkaVersions {
		exists = append(exists, "kafka."+key.Name())
	}
	for _, op := range n.operations() {
		exists = append(exists, op.ID)
		covered[op.ID] = op.isRead()
		routes.HandleFunc(op.method+" "+op.path, func(http.ResponseWriter, *http.Request) { covered[op.ID] = true })
	}
	var named []string
	for _, l := range heapLoads() {
		named = append(named, strings.Fields(l.covers)...)
		for _, step := range l.each {
			switch step := step.(type) {
			case string:
				req, _, err := n.request(step, 1)
				n.must(err)
				if handler, pattern := routes.Handler(req); pattern != "" {
					handler.ServeHTTP(nil, req)
				}
			case kafkaRequests:
				for _, req := range step("x") {
					named = append(named, "kafka."+kafkaKey(req).Name())
				}
			}
		}
	}
	for _, names := range withoutHeapLoad {
		named = append(named, strings.Fields(names)...)
	}
	for _, name := range named {
		if covered[name] = true; !slices.Contains(exists, name) {
			t.Errorf("%s does not exist", name)
		}
	}
	for _, name := range exists {
		if !covered[name] {
			t.Errorf("%s has no load: add one to heapLoads, or a reason to withoutHeapLoad", name)
		}
	}
}

// recordKinds returns the names of the constants that begin the keys of the shards, the control group and its roster.
func recordKinds(t *testing.T) (kinds []string) {
	constant := regexp.MustCompile(`(?m)^(?:const |\t)key(\w+) += '`)
	for _, dir := range []string{"../../raftfsm/state", "../../raftfsm/state/roster"} {
		files, _ := filepath.Glob(dir + "/*.go") // the pattern is valid
		for _, file := range files {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range constant.FindAllSubmatch(source, -1) {
				kinds = append(kinds, filepath.Base(dir)+"."+string(m[1]))
			}
		}
	}
	return kinds
}
