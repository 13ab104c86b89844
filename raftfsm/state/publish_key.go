package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// A relayed publish can have an idempotency key. The keys are only in the store, grouped by the hour in which they were
// first used, so they take no memory and one range deletion removes an hour of them.

// publishKeyMS is how long a key holds, in message time.
const publishKeyMS = 60 * 60 * 1000

func keysOfHour(hour int64) string { return string(keyU64(nil, keyPublish, uint64(hour))) }

// repeatedPublish returns the result of a publish whose key is in use, and whether it is.
func (s *Shard) repeatedPublish(k *command.PublishKey) (command.Result, bool) {
	now := s.messageNow()
	for hour := now / publishKeyMS; hour >= max(0, now/publishKeyMS-1); hour-- {
		v, err := s.getRecord(keysOfHour(hour) + string(k.Hash[:]))
		r := recordReader{b: v}
		usedAt, content, origin, publishedAt := r.int(), r.uint(), r.uint(), r.int()
		switch {
		case s.fail(err) || s.fail(r.err("idempotency key")) || v == nil || usedAt+publishKeyMS <= now:
		case content != k.Content:
			return command.Result{Code: command.Occupied}, true
		default:
			return command.Result{Code: command.Duplicate, Gate: origin, Receipt: &command.Receipt{CreatedAt: publishedAt}}, true
		}
	}
	return command.Result{}, false
}

// storePublishKey follows the relay of a message.
func (s *Shard) storePublishKey(k *command.PublishKey, m *command.Message) {
	s.sweepPublishKeys()
	now := s.messageNow()
	v := putUvarint(putUvarint(make([]byte, 0, 32), uint64(now)), k.Content)
	s.putRecord(keysOfHour(now/publishKeyMS)+string(k.Hash[:]), putUvarint(putUvarint(v, s.lastOrigin), uint64(m.PublishedAt)))
}

// sweepPublishKeys deletes the hours that repeatedPublish no longer reads. No result depends on it.
func (s *Shard) sweepPublishKeys() {
	oldest := s.messageNow()/publishKeyMS - 1
	if oldest <= s.keysSwept {
		return
	}
	if s.keysSwept = oldest; s.firstRecord(keysOfHour(0), keysOfHour(oldest)) != "" {
		s.ops.add(storeOp{key: []byte(keysOfHour(0)), hi: []byte(keysOfHour(oldest))})
	}
}
