package resource

import "runtime/metrics"

// LiveMemory returns the bytes that the process needs: the heap that survived the last garbage collection,
// stacks and the runtime's own structures. It leaves out garbage and free memory, which depend on the pace of
// the collector and not on the load.
func LiveMemory() int64 {
	samples := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"}, {Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/unused:bytes"},
	}
	metrics.Read(samples)
	live := int64(samples[0].Value.Uint64() + samples[1].Value.Uint64())
	for _, heap := range samples[2:] {
		live -= int64(heap.Value.Uint64())
	}
	return live
}
