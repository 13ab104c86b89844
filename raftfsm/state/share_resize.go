package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// tellResize tells the shared subscriptions of a connected session how many messages it takes at a time.
// Unlike the other events this one is no fence, so messages on their way to the member stay valid.
func (ss *session) tellResize(s *Shard, room uint16) {
	if ss.owner == nil {
		return
	}
	for _, u := range ss.subs {
		if !u.shared {
			continue
		}
		for _, key := range u.shareKeys() {
			c := command.ShareMember{Filter: key, Member: ss.key, Event: command.ShareResize, Epoch: ss.epoch, Room: u.roomEach(room)}
			s.originateCommand(ss.key.Tenant, key, command.AppendShareMember(nil, &c), nil)
		}
	}
}

// resizeMember applies ShareResize. A member that holds more than its new window keeps those messages.
func (sh *share) resizeMember(s *Shard, m *member, c *command.ShareMember) {
	if m.node == "" || m.epoch != c.Epoch {
		return
	}
	m.room = c.Room
	sh.updateReady(m)
	sh.assign(s)
}
