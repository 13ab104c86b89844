package history

import (
	"math"

	dto "github.com/prometheus/client_model/go"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// counts are what adds up over time and over nodes.
type counts struct {
	In       uint64    `json:"in,omitempty"`
	Out      uint64    `json:"out,omitempty"`
	BytesIn  uint64    `json:"bytes_in,omitempty"`
	BytesOut uint64    `json:"bytes_out,omitempty"`
	Ack      histogram `json:"ack,omitzero"`
	Delivery histogram `json:"delivery,omitzero"`
	Dropped  reasons   `json:"dropped,omitempty"`
	Refused  reasons   `json:"refused,omitempty"`
}

// sample is what one node, or the whole cluster, did within some seconds.
type sample struct {
	counts
	AtMS    int64   `json:"at"`
	Seconds float64 `json:"seconds"`
	Clients uint64  `json:"clients,omitempty"`
	Queued  uint64  `json:"queued,omitempty"`
	CPU     float64 `json:"cpu,omitempty"`    // seconds
	Memory  int64   `json:"memory,omitempty"` // resident bytes
	Files   int64   `json:"files,omitempty"`  // open file descriptors
	// NodeSeconds is set in a total of the cluster. It is the sum of the Seconds of the nodes' samples.
	NodeSeconds float64 `json:"node_seconds,omitempty"`
}

// extend appends a later sample of the same source.
func (s *sample) extend(next *sample) {
	s.add(&next.counts)
	s.Seconds += next.Seconds
	s.NodeSeconds += next.NodeSeconds
	s.CPU += next.CPU
	s.Clients, s.Queued = next.Clients, next.Queued
	s.Memory, s.Files = max(s.Memory, next.Memory), max(s.Files, next.Files)
}

// include adds a node's sample to the cluster's total for the same interval.
func (s *sample) include(node *sample) {
	s.add(&node.counts)
	s.Seconds = interval.Seconds()
	s.NodeSeconds += node.Seconds
	s.CPU += node.CPU
	s.Clients += node.Clients
	s.Queued += node.Queued
	s.Memory += node.Memory
	s.Files += node.Files
}

// read returns the totals of a process, and its clients, from the metrics of its session server.
func read(families []*dto.MetricFamily) (c counts, clients uint64) {
	for _, f := range families {
		for _, m := range f.GetMetric() {
			n := uint64(m.GetCounter().GetValue())
			switch f.GetName() {
			case "flotilla_connections":
				clients += uint64(max(0, m.GetGauge().GetValue()))
			case "flotilla_publish_received_total":
				c.In += n
			case "flotilla_publish_delivered_total":
				c.Out += n
			case "flotilla_bytes_received_total":
				c.BytesIn += n
			case "flotilla_bytes_sent_total":
				c.BytesOut += n
			case "flotilla_publish_ack_duration_seconds":
				c.Ack.take(m.GetHistogram())
			case "flotilla_delivery_duration_seconds":
				c.Delivery.take(m.GetHistogram())
			case "flotilla_messages_dropped_total":
				c.Dropped.add(reasonOf(m), n)
			case "flotilla_publish_refused_total":
				c.Refused.add(reasonOf(m), n)
			}
		}
	}
	return c, clients
}

func reasonOf(m *dto.Metric) string {
	for _, l := range m.GetLabel() {
		if l.GetName() == "reason" {
			return l.GetValue()
		}
	}
	return ""
}

// since returns what the totals have grown by.
func (c *counts) since(old *counts) counts {
	d := counts{
		In: c.In - old.In, Out: c.Out - old.Out,
		BytesIn: c.BytesIn - old.BytesIn, BytesOut: c.BytesOut - old.BytesOut,
		Dropped: c.Dropped.since(old.Dropped), Refused: c.Refused.since(old.Refused),
	}
	for i := range d.Ack {
		d.Ack[i], d.Delivery[i] = c.Ack[i]-old.Ack[i], c.Delivery[i]-old.Delivery[i]
	}
	return d
}

func (c *counts) add(d *counts) {
	c.In += d.In
	c.Out += d.Out
	c.BytesIn += d.BytesIn
	c.BytesOut += d.BytesOut
	for i := range c.Ack {
		c.Ack[i] += d.Ack[i]
		c.Delivery[i] += d.Delivery[i]
	}
	for reason, n := range d.Dropped {
		c.Dropped.add(reason, n)
	}
	for reason, n := range d.Refused {
		c.Refused.add(reason, n)
	}
}

// reasons counts by reason. It stays nil while there is nothing to count, as in most samples.
type reasons map[string]uint64

func (r *reasons) add(reason string, n uint64) {
	if n == 0 {
		return
	}
	if *r == nil {
		*r = reasons{}
	}
	(*r)[reason] += n
}

func (r reasons) since(old reasons) (d reasons) {
	for reason, n := range r {
		d.add(reason, n-old[reason])
	}
	return d
}

const buckets = 16

// histogram counts durations by the buckets of bounds. The last bucket also has all longer ones.
type histogram [buckets]uint64

// bounds are the upper ends of the buckets, in seconds. Nodes exchange buckets by position, so they stay.
func bounds() [buckets]float64 {
	return [...]float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}
}

// take adds the cumulative buckets of a metric.
func (h *histogram) take(m *dto.Histogram) {
	ends, i, seen := bounds(), 0, uint64(0)
	for _, b := range m.GetBucket() {
		for i < buckets-1 && ends[i] < b.GetUpperBound() {
			i++
		}
		h[i] += b.GetCumulativeCount() - seen
		seen = b.GetCumulativeCount()
	}
	h[buckets-1] += m.GetSampleCount() - seen
}

// latency returns nil for an empty histogram.
func (h *histogram) latency() *view.Latency {
	var all float64
	for _, n := range h {
		all += float64(n)
	}
	if all == 0 {
		return nil
	}
	return &view.Latency{P50MS: rounded(1000 * h.at(all*.5)), P99MS: rounded(1000 * h.at(all*.99))}
}

// at estimates the duration of a rank above 0, as if durations were spread evenly within their bucket.
func (h *histogram) at(rank float64) float64 {
	low := 0.0
	for i, high := range bounds() {
		n := float64(h[i])
		if rank <= n {
			return low + (high-low)*rank/n
		}
		rank, low = rank-n, high
	}
	return low
}

// rounded keeps three decimals, which halves the size of an answer.
func rounded(v float64) float64 { return math.Round(v*1000) / 1000 }
