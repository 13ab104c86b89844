package state

import (
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// maxDeletedNames bounds usedPositions.names, which every write-back stores.
	maxDeletedNames = 1000
	nameHashBytes   = 4
	// jumpWithoutDate is how far positions jump if the date is behind them.
	jumpWithoutDate = 1 << 32
)

// usedPositions is what a shard knows of the positions of streams that it does not have. Both halves of a split
// keep all of it. See cluster/internal/group/stream/DESIGN.md.
type usedPositions struct {
	// floor follows all of those positions. It is 0 if there are none.
	floor uint64
	// names has a hash for each deleted home, unless anyName says that every name may have been used.
	names   string
	anyName bool
}

// StreamHistory is what a shard knows of the streams that have had a name, in a tenant or in its predecessors.
type StreamHistory struct {
	// Floor follows all positions of the partitions that the shard has deleted, whatever their names were.
	Floor uint64
	// Reused means that the shard is the home of the name, and that a stream may have had that name in this tenant.
	Reused bool
	// HasHome means that the tenant has the stream now. HasOthers means that the shard has other partitions with the name.
	HasHome, HasOthers bool
}

// StreamHistory returns the history of a stream's name. Its only error is ErrNotServing.
func (s *Shard) StreamHistory(home StreamRef) (h StreamHistory, _ error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.restore != nil || s.split.Phase.Child() {
		return h, ErrNotServing
	}
	key := command.SessionKey{Tenant: home.Tenant, ClientID: home.Key}
	h.Floor, h.Reused = s.used.floor, s.answersFor(key) && s.used.has(key)
	for st := range s.streams.all {
		if st.key == key {
			h.HasHome = true
		} else if st.publicKey().ClientID == home.Key && command.TenantName(st.key.Tenant) == command.TenantName(home.Tenant) {
			h.HasOthers = true
		}
	}
	return h, nil
}

func nameHash(key command.SessionKey) string {
	return string(appendU64(nil, stringHash(keyStream, key.Tenant+"\x00"+key.ClientID))[:nameHashBytes])
}

func (u *usedPositions) has(key command.SessionKey) bool {
	hash := nameHash(key)
	for i := 0; i+nameHashBytes <= len(u.names); i += nameHashBytes {
		if u.names[i:i+nameHashBytes] == hash {
			return true
		}
	}
	return u.anyName
}

// raisePositionFloor also opens the ledger, because the meta record stores usedPositions after it.
func (s *Shard) raisePositionFloor(position uint64) {
	if !s.storesLedger() {
		s.openLedger()
	}
	s.used.floor = max(s.used.floor, position)
}

// jumpPositions follows a restore or a recovery at a date in unix ms. The lost state may have had any stream.
func (s *Shard) jumpPositions(at int64) {
	base := command.PositionAt(at)
	s.raisePositionFloor(base)
	s.used.names, s.used.anyName = "", true
	for st := range s.streams.all {
		if !st.Restoring { // endImport follows
			st.jump(base)
		}
	}
}

// jump gives the next message a position that the partition cannot have used.
func (st *streamPartition) jump(base uint64) {
	if end := st.numbering.Position(st.box.next); base <= end {
		base = end + jumpWithoutDate
	}
	if st.role.hasRetention() {
		st.numbering = st.numbering.Jump(st.box.next, base)
	}
}

// lastJump returns command.Stream.Base for the other partitions.
func (st *streamPartition) lastJump() (base uint64) {
	for _, base = range st.numbering.Jumps() {
	}
	return base
}

// startPositions numbers a partition that c has created. An import brings its own numbering.
func (st *streamPartition) startPositions(s *Shard, c *command.Stream) {
	if !st.Restoring && st.role.hasRetention() && (c.Base != 0 || s.used.has(st.key)) {
		st.numbering = router.StreamNumbering{}.Jump(1, max(c.Base, command.PositionAt(st.CreatedAt), s.used.floor))
	}
}

// endImport jumps if c ends the import of a stream, whose original may have gone on after the backup.
func (st *streamPartition) endImport(s *Shard, c *command.Stream) {
	if st.Restoring && !c.Config.Restoring {
		st.jump(max(c.Base, s.used.floor))
	}
}

// retirePositions keeps a successor from using the positions of a partition that is being deleted.
func (st *streamPartition) retirePositions(s *Shard) {
	if !s.remembersDeletedStreams() || !st.role.hasRetention() {
		return
	}
	s.raisePositionFloor(st.numbering.Position(st.box.next))
	if st.Import != 0 { // the next restore needs a later timeline
		s.raisePositionFloor(uint64(st.timeline()) * positionsPerTimeline)
	}
	switch u := &s.used; {
	case st.part.Index > 0 || u.has(st.key):
	case len(u.names) < maxDeletedNames*nameHashBytes:
		u.names += nameHash(st.key)
	default:
		u.names, u.anyName = "", true
	}
}
