package report

import (
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// SharePage is a page of the shares of one shard, with the position behind each. Each partition is an item.
type SharePage struct {
	Items   []view.Share `json:"items"`
	Cursors []string     `json:"cursors"`
	// Numbers are what command.EndShare names.
	Numbers []uint64 `json:"numbers,omitempty"`
	More    bool     `json:"more"`
}

// SharePageMax bounds a page that another node answers.
const SharePageMax = 1000

// Shares lists up to limit shares of the shard behind the position after.
func Shares(m *state.Shard, id uint32, after string, limit int) *SharePage {
	views := m.Shares(after, limit)
	page := &SharePage{More: len(views) == limit}
	for i := range views {
		page.Items = append(page.Items, shareStatus(id, &views[i]))
		page.Cursors = append(page.Cursors, views[i].Cursor())
		page.Numbers = append(page.Numbers, views[i].Number)
	}
	return page
}

func shareStatus(shard uint32, v *state.ShareView) view.Share {
	out := view.Share{
		Filter: v.Filter, Shard: shard, Queue: v.Queue, QueueBytes: v.QueueBytes, Assigned: v.Assigned,
		Strategy: v.Strategy.String(), KeepS: v.KeepS, ExpiresAt: Time(v.ExpiresAt),
		Members: []view.ShareMember{},
	}
	out.Partitions, out.Group = int(v.Partition.Count), groupStatus(v)
	if d := v.Declared; d != nil {
		out.Declared = &view.DeclaredQueue{
			QueueOptions: view.QueueOptions(d.Options), DeadLetters: d.DeadLetters, DeadLetterBytes: d.DeadLetterBytes, Duplicates: d.Duplicates,
			Rejected: d.Rejected, SentQoS0: d.SentQoS0, Retrying: d.Retrying,
			Paused: d.Paused, BlockingKey: d.BlockingKey, Blocked: d.Blocked,
		}
	}
	filter, _ := router.CutPartition(v.Filter)
	if name, inner, shared, err := router.SplitShare(filter); err == nil && shared {
		out.Name, out.Filter = name, inner
	}
	for i := range v.Members {
		m := &v.Members[i]
		st := view.ShareMember{ClientID: m.Key.ClientID, Online: m.Online, Room: m.Room, Assigned: m.Assigned, QoS: m.QoS}
		if m.Node != "" {
			st.Node = &m.Node
		}
		out.Members = append(out.Members, st)
	}
	return out
}
