package journal

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

const fleetSize = 100_000

// fleet returns the IDs and topics of many devices.
func fleet() (clients, topics []string) {
	for i := range fleetSize {
		clients = append(clients, fmt.Sprintf("device-%06d", i))
		topics = append(topics, fmt.Sprintf("site/%d/device-%06d/telemetry", i%100, i))
	}
	return clients, topics
}

// BenchmarkAppend measures a record that is kept, and one that is dropped because its buffer is full.
func BenchmarkAppend(b *testing.B) {
	clients, topics := fleet()
	for _, state := range []string{"kept", "dropped"} {
		b.Run(state, func(b *testing.B) {
			j, keep := New(Config{Dir: b.TempDir()}), state == "kept"
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				n := i % fleetSize
				j.Append(&Record{Kind: Published, Client: clients[n], Topic: topics[n], QoS: 1, Size: 100, ID: uint64(i) << 22})
				if keep && i%4096 == 0 {
					for s := range j.stripes {
						buf := &j.stripes[s].buffers[streamMessages]
						buf.data = buf.data[:0]
					}
				}
			}
		})
	}
}

// traffic returns a block's worth of publishes and their deliveries.
func traffic(records []byte, rng *rand.Rand, at *int64, clients, topics []string) (_ []byte, count int) {
	for ; len(records) < blockTarget; count += 3 {
		n := rng.IntN(fleetSize)
		r := Record{Client: clients[n], Publisher: clients[n], QoS: 1, Size: 100, ID: uint64(*at/1e6)<<22 | rng.Uint64N(1<<22)}
		for _, r.Kind = range []Kind{Published, Delivered, Acknowledged} {
			*at += rng.Int64N(int64(time.Millisecond))
			records = appendRecord(records, &r, *at, topics[n])
			r.Client = "backend"
		}
	}
	return records, count
}

// BenchmarkWrite measures the writer's work for each record, and the record's size on disk.
func BenchmarkWrite(b *testing.B) {
	clients, topics := fleet()
	w, at := newWriter(New(Config{Dir: b.TempDir(), MaxSize: 64 << 20})), time.Now().UnixNano()
	records, count := traffic(nil, rand.New(rand.NewPCG(1, 2)), &at, clients, topics)
	for b.Loop() {
		w.write(streamMessages, records)
	}
	w.finish()
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*count), "ns/record")
	b.ReportMetric(float64(len(records))/float64(count), "encoded-B/record")
	b.ReportMetric(float64(len(encodeBlock(nil, records)))/float64(count), "stored-B/record")
}

// BenchmarkQuery searches a full journal of the default size.
func BenchmarkQuery(b *testing.B) {
	clients, topics := fleet()
	cfg, rng := Config{Dir: b.TempDir()}, rand.New(rand.NewPCG(1, 2))
	w, at, total := newWriter(New(cfg)), time.Now().Add(-24*time.Hour).UnixNano(), 0
	for w.Bytes() < DefaultMaxSize-2*maxSegment {
		var count int
		w.records, count = traffic(w.records[:0], rng, &at, clients, topics)
		w.write(streamMessages, w.records)
		total += count
	}
	w.finish()
	b.Logf("%d records in %d bytes", total, w.Bytes())
	j := open(b, cfg)
	for name, q := range map[string]Query{
		"one device":     {Client: clients[4711], Limit: MaxLimit},
		"unknown client": {Client: "nobody"},
		"busy client":    {Client: "backend", Descending: true},
		"no index":       {Topic: "other/#"},
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				ask(b, j, q)
			}
		})
	}
}
