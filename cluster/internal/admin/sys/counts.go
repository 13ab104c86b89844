package sys

import "maps"

// ListCounts are the approximate lengths of the lists that operators read, for the whole cluster.
type ListCounts struct {
	Clients, Sessions, Subscriptions, Retained, Shares int64
}

// known is what other nodes said of themselves in the last round of questions.
type known struct {
	clients map[string]int
	shards  map[uint32]shardFigures
}

// known returns a copy of the figures for other goroutines.
func (b *sums) known() *known {
	k := &known{clients: map[string]int{}, shards: maps.Clone(b.shards)}
	for id, n := range b.nodes {
		if n.up {
			k.clients[id] = n.last.Connected
		}
	}
	return k
}

// ListCounts returns the counts without asking another node. Local figures are current. The others come from
// the last round of samples, which runs every 10 s.
func (s *Topics) ListCounts() ListCounts {
	known := s.known.Load()
	out := ListCounts{Clients: int64(s.server.Stats().Connections)}
	for id, clients := range known.clients {
		if id != s.NodeID {
			out.Clients += int64(clients)
		}
	}
	for _, l := range s.groups.Lanes() {
		f := known.shards[l.Shard]
		if r := s.groups.ServingReplica(l.Shard); r != nil {
			st := r.State.Stats()
			f = figuresOf(0, &st)
		}
		out.Sessions += int64(f.Sessions)
		out.Subscriptions += int64(f.Subscriptions)
		out.Retained += int64(f.Retained)
		out.Shares += int64(f.Shares)
	}
	return out
}
