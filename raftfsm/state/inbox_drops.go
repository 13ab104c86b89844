package state

// SessionDrops counts the messages that one session did not get.
type SessionDrops struct {
	InboxFull uint64 // there was no room
	Expired   uint64 // they expired while they waited
}

// sessionDrops is what a machine knows of them.
type sessionDrops struct {
	SessionDrops
	// agreed: the counts are part of the state (ShardSettings.CountDrops). Else this replica has counted
	// since it has the session.
	agreed bool
	// told is how many of InboxFull the client has surely been told, telling how many its last CONNACK has
	// named.
	told, telling uint64
}

// lost is where to count what a session loses.
func (ss *session) lost(s *Shard) *SessionDrops {
	if ss.drops == nil {
		ss.drops = &sessionDrops{agreed: s.settings.CountDrops}
	}
	if ss.drops.agreed {
		ss.markDirty(s)
	}
	return &ss.drops.SessionDrops
}

// tellDrops is how many messages a client that connects is told to have lost. Earlier versions of MQTT have
// no place for it.
func (ss *session) tellDrops() uint64 {
	d := ss.drops
	if d == nil || !d.agreed || ss.version < 5 {
		return 0
	}
	d.telling = d.InboxFull
	return d.telling - d.told
}

// heardDrops notes that the client has its CONNACK: it has acknowledged a message since. Without that, the
// next one says it again.
func (ss *session) heardDrops(s *Shard) {
	if d := ss.drops; d != nil && d.told != d.telling {
		d.told = d.telling
		ss.markDirty(s)
	}
}

func (d *sessionDrops) append(dst []byte) []byte {
	return putUvarint(putUvarint(putUvarint(putUvarint(dst, d.InboxFull), d.Expired), d.told), d.telling)
}

func (r *recordReader) drops() *sessionDrops {
	return &sessionDrops{SessionDrops: SessionDrops{InboxFull: r.uint(), Expired: r.uint()}, agreed: true, told: r.uint(), telling: r.uint()}
}
