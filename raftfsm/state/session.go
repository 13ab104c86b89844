package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// owner is a process of a node with its connected sessions, in no useful order.
type owner struct {
	key      ownerKey
	sessions []*session
}

type ownerKey struct {
	node        string
	incarnation uint64
}

// session is what a client id owns.
type session struct {
	queue
	epoch uint64

	owner         *owner // nil while disconnected
	ownerPos      int32
	packedReplays int32 // how many subscriptions have replayPacked; if any, replays is nil
	token         uint64
	connectedAt   int64
	username      string
	receiveMax    uint16
	version       byte
	separate      bool // see command.Connect.SeparateCopies

	durable   bool   // outlives its connection
	subsNew   bool   // has subscriptions that are not in the store
	slot      uint16 // of the client ID, so that a cut need not read and hash it
	expiryS   uint32
	matchPos  int32  // its place in matcher.list, if matched is the current round
	idSeed    uint16 // see command.Result.PacketIDSeed
	broadcast bool   // see Wake.Broadcast
	matched   uint64
	expiresAt int64 // while disconnected; 0 never
	offlineAt int64 // see noteOffline; 0 if it is not stored
	returnAt  int64 // when what it holds of shares goes to others; 0 never

	// cancelled is the will that the owner's CONNECT has discarded. The shard never learns that a CONNACK was
	// sent, so it keeps this will until the connection ends.
	cancelled *cancelledWill

	will    *will
	subs    []*sub // sorted by filter
	inbound []inbound
	replays []replay       // sorted by filter; a reader that has not detached the session uses allReplays
	marks   []command.Mark // from where on the inbox has what they would read, for all of them; nil: not known
	sn      *snState       // nil unless an MQTT-SN client has used the session

	drops *sessionDrops // nil: it lost nothing
}

// will is armed while the session is connected, and pending once dueAt is set.
type will struct {
	body   []byte
	delayS uint32
	dueAt  int64
	// lag is how far the group's clock was behind the gateway's at CONNECT, in ms. The group's clock stands
	// still in each outage, but the id of the will is to tell the time of day.
	lag int64
}

// sub is a subscription of a session. It fits in 24 bytes.
type sub struct {
	*route       // has the filter
	sess         *session
	id           uint32
	bits         subBits
	store        subStore
	replayPacked bool // see session.pack
}

// subStore says what the store has of a subscription. Only the apply goroutine uses it.
type subStore uint8

const (
	subInStore subStore = 1 << iota // has a record there, perhaps an older one
	subDirty                        // will be written
)

// fence is the sequence of the last event that a shared subscription sent to its share, or 0. See memberOf.
func (u *sub) fence() uint64 {
	if !u.shared {
		return 0
	}
	return u.live.fence
}

// subBits are the options of a subscription.
type subBits uint16

const (
	subQoSMask  subBits = 0x3
	subNoLocal  subBits = 0x4
	subRAP      subBits = 0x8
	subHandling         = 4 // shift of Retain Handling
	subInbox    subBits = 0x40
	subIdentify subBits = 0x80
	subUsername subBits = 0x100
	// The bits above hold the number of partitions; see subPartitions.
)

func (b subBits) qos() byte { return byte(b & subQoSMask) }

// queues tells whether a durable session gets what the subscription matches from its inbox.
func (b subBits) queues() bool { return b&(subQoSMask|subInbox) != 0 }

func bitsOf(c *command.Subscription) subBits {
	bits := subBits(c.QoS) | subBits(c.RetainHandling)<<subHandling
	if c.NoLocal {
		bits |= subNoLocal
	}
	if c.RetainAsPublished {
		bits |= subRAP
	}
	if c.Inbox {
		bits |= subInbox
	}
	if c.Terms.Identify {
		bits |= subIdentify
	}
	if c.Terms.Username {
		bits |= subUsername
	}
	return bits
}

func (u *sub) command() command.Subscription {
	return command.Subscription{
		Filter: u.filter, QoS: u.bits.qos(), NoLocal: u.bits&subNoLocal != 0,
		RetainAsPublished: u.bits&subRAP != 0, RetainHandling: byte(u.bits>>subHandling) & 3, ID: u.id, Inbox: u.bits&subInbox != 0,
		Terms: command.ShareTerms{Identify: u.bits&subIdentify != 0, Username: u.bits&subUsername != 0}, Cursor: u.cursor(),
		SuspendedAt: u.suspendedAt(),
	}
}

// findSub is the place of a filter in the session's list.
func (ss *session) findSub(filter string) (int, bool) {
	return slices.BinarySearchFunc(ss.subs, filter, func(u *sub, f string) int { return strings.Compare(u.filter, f) })
}

func compareSessions(a, b *session) int { return compareKeys(a.key, b.key) }

func compareKeys(a, b command.SessionKey) int {
	if c := strings.Compare(a.Tenant, b.Tenant); c != 0 {
		return c
	}
	return strings.Compare(a.ClientID, b.ClientID)
}

func compareSID(a, b *session) int { return cmp.Compare(a.sid, b.sid) }

// find is the session of a key, nil if there is none. It serves readers, too,
// so it leaves the tenant cache alone.
func (s *Shard) find(key command.SessionKey) *session {
	t := s.tenants[key.Tenant]
	if t == nil {
		return nil
	}
	return t.session(key.ClientID)
}

// current is the session of a reference, if the reference is not outdated (I9). It detaches the session, so that
// the command may change its queue and its subscriptions.
func (s *Shard) current(ref *command.SessionRef) (*session, command.ResultCode) {
	t := s.tenantOf(ref.Tenant)
	if t == nil {
		return nil, command.UnknownSession
	}
	ss := t.session(ref.ClientID)
	if ss == nil || ss.holdsOnlyWill() {
		return nil, command.UnknownSession
	}
	if ss.epoch != ref.Epoch && !planted("epoch-unchecked") {
		return nil, command.StaleEpoch
	}
	ss.detach(s)
	return ss, command.OK
}

// register puts a session into all indexes but those of its owner and timers.
func (s *Shard) register(ss *session) {
	ss.slot = slotOf(ss.key.Tenant, ss.key.ClientID)
	ss.tenant.sessions[ss.key.ClientID] = ss
	s.queues.byID[ss.sid] = &ss.queue
	s.sessions.insert(ss)
	s.footprint.countSession(ss, 1)
	if ss.durable {
		s.durables++
	}
}

// retire deletes a session that has ended or moved. kept is how many of its messages are not lost with it.
func (ss *session) retire(s *Shard, kept uint64) {
	if b := ss.box; b != nil {
		if s.dropped.SessionEnded += b.pending() - kept; b.logged != nil {
			ss.finishLogged(s, 0, noSeq)
		}
	}
	if ss.durable {
		s.durables--
	}
	s.footprint.countSession(ss, -1)
	ss.retireSN(s)
	delete(ss.tenant.withheld, ss)
	ss.delete(s)
}

// sessionsByNumber lists all sessions in the order in which they were created.
func (s *Shard) sessionsByNumber() []*session { return slices.SortedFunc(s.sessions.all, compareSID) }

// setOwner gives a session to a process of a node, or to nobody.
func (s *Shard) setOwner(ss *session, key ownerKey) {
	if o := ss.owner; o != nil {
		last := len(o.sessions) - 1
		moved := o.sessions[last]
		o.sessions[ss.ownerPos] = moved
		moved.ownerPos = ss.ownerPos
		o.sessions[last] = nil
		o.sessions = o.sessions[:last]
		if last == 0 {
			delete(s.owners, o.key)
		}
		ss.owner, ss.cancelled = nil, nil
		ss.tenant.connected--
		ss.planReturn(s)
	}
	if key.node == "" {
		return
	}
	ss.returnAt = 0
	o := s.owners[key]
	if o == nil {
		key.node = strings.Clone(key.node)
		o = &owner{key: key}
		s.owners[key] = o
	}
	ss.owner, ss.ownerPos = o, int32(len(o.sessions))
	o.sessions = append(o.sessions, ss)
	ss.tenant.connected++
}
