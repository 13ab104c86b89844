package limits

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// profileRate is the mean distance in bytes between two samples of a node's heap profile.
const profileRate = 8 << 10

// boundedCaches has the functions whose memory has a bound of its own, which no load is large enough to reach.
var boundedCaches = map[string]string{
	"github.com/cockroachdb/pebble":                 "Budget.MemTable",
	"cluster/internal/group/lane.(*Merger).propose": "Budget.LogCache",
	"raftfsm/internal/store.(*logCache)":            "Budget.LogCache",
	"raftfsm/state.(*messageStore).create":          "Budget.MessageCache",
	"raftfsm/state.(*message).settle":               "Budget.MessageCache",
	"raftfsm/state.(*messageCache)":                 "Budget.MessageCache",
	"raftfsm/state.(*inbox).resize":                 "Budget.MessageCache",
	"raftfsm/state.(*storeOps).add":                 "Budget.WriteBack",
	"raftfsm/state.(*writer).message":               "Budget.WriteBack",
	"raftfsm/state.(*openedRing)":                   "maxOpened",
	"router.(*Table).Match":                         "cacheSets",
	"session/internal/stats.":                       "maxTopics and maxClosed",
	"cluster/internal/group/lane.SealBatch":         "Budget.Lane",
	"cluster/internal/admin/history.":               "the length of the charts",
	"cluster/internal/local/audit.writeAndClose":    "one buffer",
	"cmd/flotilla/internal/server.(*logSink)":       "one buffer",
	"api.(*answers)":                                "idempotencyMost and idempotencySum",
	"internal/journal.":                             "one index and the buffers of one writer",
	"cluster/internal/local/audit.(*Log).Record":    "the retention of the audit log",
	"cluster/internal/admin/event.":                 "controlSize, nodeSize and clientsSize",
	"cluster/internal/gateway/kafka.(*Coordinator)": "maxNodeBytes",
}

// heapReading has the bytes of a node's live heap without its bounded caches, and those of its ledger.
type heapReading struct {
	ledger int64
	sites  map[string]int64 // see collect
}

func (n *heapNode) read(l heapLoad) heapReading {
	if !l.holds { // unfinished input stores nothing, and would time out while a slow disk writes
		n.get("/api/v1/backup") // it makes every replica write its changes back
	}
	n.transport.CloseIdleConnections()
	harness.Pause(n.t.Context(), 500*time.Millisecond) // stored state is estimated periodically
	// Only what survives two collections counts. One leaves the pools, and the garbage that was made while it ran.
	first, r := n.collect(), heapReading{sites: n.collect()}
	for site, size := range r.sites {
		r.sites[site] = min(size, first[site])
	}
	metrics, err := harness.ParseMetrics(n.get("/metrics"))
	n.must(err)
	for _, account := range []string{"input_memory", "delivery_memory", "stored_state"} {
		r.ledger += int64(metrics.Sum("flotilla_" + account + "_bytes"))
	}
	return r
}

// collect forces a collection, and returns the live heap by the two innermost functions of Flotilla that allocated it.
func (n *heapNode) collect() map[string]int64 {
	packed, err := gzip.NewReader(bytes.NewReader(n.get("/debug/pprof/heap?gc=1")))
	n.must(err)
	profile, err := io.ReadAll(packed)
	n.must(err)
	sites := map[string]int64{}
	eachLiveSample(profile, func(stack []string, size int64) {
		var site []string
		for _, function := range stack {
			function, own := strings.CutPrefix(function, "github.com/flotilla-mqtt/flotilla/")
			for cache := range boundedCaches {
				if strings.HasPrefix(function, cache) {
					return
				}
			}
			if own && len(site) < 2 {
				name, _, _ := strings.Cut(function, "[") // without type arguments
				site = append(site, name)
			}
		}
		// The rest is the runtime's, which keeps the threads and goroutines of its busiest moment.
		if len(site) > 0 || len(stack) > 0 && !strings.HasPrefix(stack[len(stack)-1], "runtime.") {
			sites[cmp.Or(strings.Join(site, " < "), stack[0])] += size
		}
	})
	if len(sites) == 0 {
		n.t.Fatal("the heap profile is empty")
	}
	return sites
}

// heapSince returns the growth of the heap. What a function has freed makes up only for its sampling error, so that a
// buffer that happened to be in use at the earlier reading hides nothing.
func (r heapReading) heapSince(earlier heapReading) (growth int64) {
	for site, size := range r.sites {
		growth += max(size-earlier.sites[site], -4*profileRate)
	}
	for site, size := range earlier.sites {
		if r.sites[site] == 0 {
			growth -= min(size, 4*profileRate)
		}
	}
	return growth
}

// growth lists the places whose memory has grown most since an earlier reading, in bytes for each item.
func (r heapReading) growth(earlier heapReading, items int64) (text string) {
	grown := func(site string) int64 { return r.sites[site] - earlier.sites[site] }
	sites := slices.SortedFunc(maps.Keys(r.sites), func(a, b string) int { return cmp.Compare(grown(b), grown(a)) })
	for _, site := range sites[:min(len(sites), 6)] {
		text += fmt.Sprintf("\n%8d %s", grown(site)/items, site)
	}
	return text
}

// eachLiveSample visits the stacks that hold memory, with the innermost function first. The numbers of the fields are
// those of pprof's profile.proto.
func eachLiveSample(profile []byte, visit func(stack []string, size int64)) {
	const liveBytes = 3 // the index of inuse_space among the values of a sample
	p, functions, locations := protoFields(profile), map[uint64]string{}, map[uint64][]string{}
	for _, function := range p[5] {
		f := protoFields(function)
		functions[varints(f[1])[0]] = string(p[6][varints(f[2])[0]])
	}
	for _, location := range p[4] {
		l := protoFields(location)
		id := varints(l[1])[0]
		for _, line := range l[4] {
			locations[id] = append(locations[id], functions[varints(protoFields(line)[1])[0]])
		}
	}
	for _, sample := range p[2] {
		s := protoFields(sample)
		if size := varints(s[2])[liveBytes]; size > 0 {
			var stack []string
			for _, id := range varints(s[1]) {
				stack = append(stack, locations[id]...)
			}
			visit(stack, int64(size))
		}
	}
}

// protoFields returns the encoded values of each field of a valid message.
func protoFields(message []byte) map[protowire.Number][][]byte {
	fields := map[protowire.Number][][]byte{}
	for len(message) > 0 {
		number, kind, tag := protowire.ConsumeTag(message)
		end := tag + protowire.ConsumeFieldValue(number, kind, message[tag:])
		value := message[tag:end]
		if kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}
		fields[number], message = append(fields[number], value), message[end:]
	}
	return fields
}

// varints decodes the values of a numeric field, whether or not it is packed.
func varints(field [][]byte) (values []uint64) {
	for rest := slices.Concat(field...); len(rest) > 0; {
		value, size := protowire.ConsumeVarint(rest)
		values, rest = append(values, value), rest[size:]
	}
	return values
}
