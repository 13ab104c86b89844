package sys

import (
	"bytes"
	"sort"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Retained returns up to limit values whose topics match filter and come behind after, in the order of
// topics. It also returns where the next page begins. It never waits. The caller must not change the
// messages.
func (s *Topics) Retained(filter, after string, limit int) ([]command.Message, string) {
	all := s.table.Load().messages
	from := sort.Search(len(all), func(i int) bool { return bytes.Compare(all[i].Topic, []byte(after)) > 0 })
	var out []command.Message
	for i := from; i < len(all); i++ {
		if !router.Matches(filter, all[i].Topic) {
			continue
		}
		if len(out) == limit {
			return out, string(out[limit-1].Topic)
		}
		out = append(out, all[i])
	}
	return out, ""
}
