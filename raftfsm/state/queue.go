package state

import (
	"cmp"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// queue is what all kinds of queue have in common. Each kind contains one by value.
type queue struct {
	kind   queueOwner         // the value that contains this queue
	key    command.SessionKey // of its record: a client ID, or the key of a partition
	sid    uint64             // never used twice; names the queue in the store
	tenant *tenant
	box    *inbox // nil for a clean session that is in no share, and once it is deleted

	life         timer  // see queueOwner.deadline
	expiry       timer  // of hot entries
	newer, older *queue // see hotList
	digest       sum
	woken        uint64 // index of the last log entry that has woken its readers

	counted uint32 // see countFootprint
	traits  queueTraits
	full    bool
	filling bool // see checkFilling
	inHot   bool
	dirty   bool // will be written
	rehash  bool // digest is out of date
	inStore bool // has a record there
	ended   bool
	moved   bool // belongs to the other half of a split; see Shard.leftovers
}

// queueOwner is a kind of queue: session, share, deadLetters, stream or delayedQueue. queue has no default for any
// of these decisions, so a kind that omits one does not compile.
type queueOwner interface {
	// appendLogical writes the part of its record that replicas agree on.
	appendLogical(dst []byte) []byte
	// limits returns the size at which it is full. 0 is no limit.
	limits(*command.ShardSettings) (messages, bytes uint64)
	// active reports whether somebody reads it now.
	active() bool
	// otherFootprint returns what it adds to Shard.OtherFootprint.
	otherFootprint() int

	// deadline returns when a Tick must call onDeadline, or 0. queue.schedule must follow each change.
	deadline() int64
	onDeadline(*Shard, *tick)
	// onExpiry handles an expired entry for which mayExpire holds. Its result is that of visit in queueStore.expire.
	mayExpire(seq uint64) bool
	onExpiry(s *Shard, seq uint64, t *tick) (items int)

	// afterLoad runs when all records have been read.
	afterLoad(*Shard) error
	// afterRestore ends what was true in the backup's cluster. The pause since the backup must not count for clients.
	afterRestore(s *Shard, c *command.Restore, pause int64)
	// afterRecovery reconnects it with other shards, which may have lost another part of their history.
	afterRecovery(*Shard)

	// label names it in an error, and describe completes its alarm.
	label() string
	describe(*Shard, *Filling)
}

// queueTraits are the constants of a kind.
type queueTraits struct {
	record   byte // its row in recordTypes
	ofClient bool // its key is a client ID
	warns    bool // it is reported when it is half full
	cached   bool // its newest entries stay in memory after a write-back
}

// The literals name no fields, so that each kind must decide about a new one.
var (
	sessionTraits = queueTraits{keySession, true, true, true}
	shareTraits   = queueTraits{keyShare, false, true, true}
	deadTraits    = queueTraits{keyDead, false, true, true}
	streamTraits  = queueTraits{keyStream, false, false, true}
	delayedTraits = queueTraits{keyStream, false, false, false}
)

// newQueue returns a queue without a number and without an inbox.
func newQueue(kind queueOwner, traits queueTraits, t *tenant, key string) queue {
	return queue{kind: kind, traits: traits, tenant: t, key: command.SessionKey{Tenant: t.name, ClientID: key}}
}

// anyQueue is a type that contains a queue.
type anyQueue interface{ base() *queue }

func (q *queue) base() *queue { return q }

func byKey[Q anyQueue](a, b Q) int    { return compareKeys(a.base().key, b.base().key) }
func byNumber[Q anyQueue](a, b Q) int { return cmp.Compare(a.base().sid, b.base().sid) }

// afterKey returns the argument with which ordered.ascend begins behind a key.
func afterKey[Q anyQueue](key command.SessionKey) func(Q) int {
	return func(q Q) int { return cmp.Or(compareKeys(q.base().key, key), -1) }
}

// ownerOfRecord returns the queue whose number follows the type in a record's key, if it is a K. Otherwise it returns nil.
func ownerOfRecord[K any](s *Shard, key []byte) (kind K) {
	if q := s.queues.byID[beUint64(key[1:])]; q != nil {
		kind, _ = q.kind.(K)
	}
	return kind
}

// publicKey is the key without the mark of a partition.
func (q *queue) publicKey() command.SessionKey {
	key := q.key
	if !q.traits.ofClient {
		key.ClientID, _ = router.CutPartition(key.ClientID)
	}
	return key
}

func (q *queue) markDirty(s *Shard) { s.queues.markDirty(q) }

// schedule sets the timer to the current deadline.
func (q *queue) schedule(s *Shard) { s.timers.update(q, q.kind.deadline()) }

// delete removes a queue with its entries and its record. The caller counts the messages that are lost.
func (q *queue) delete(s *Shard) {
	if q.box != nil {
		s.queues.clear(q)
	}
	if !q.moved { // see removeLeftovers
		delete(s.queues.byID, q.sid)
	}
	if q.full {
		s.queues.setFull(q, false)
		s.fx.full = append(s.fx.full, FullChange{Key: q.key})
	}
	if k := q.key; q.inStore {
		s.ops.delete(keyPair(s.ops.keySpace(2+len(k.Tenant)+len(k.ClientID)), q.traits.record, k.Tenant, k.ClientID))
	}
	s.timers.update(q, 0)
	s.queues.countFootprint(q, 0)
	s.sum.subSum(q.digest)
	q.digest, q.ended = sum{}, true
}
