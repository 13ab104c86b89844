package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// replacedConns holds the connections that have lost their session but may still be open, so that every later
// connection of the client can fence them (I9). An entry outlives the session. It is removed by the connection's
// Disconnect or by the loss of its node, so the nodes' connections bound the number of entries.
type replacedConns struct {
	byKey map[command.SessionKey][]command.Owner // in ascending order of epochs
	// sum is separate from that of the shard, because a backup does not restore connections.
	sum sum
}

func replacedRecord(key command.SessionKey, o command.Owner) (k, v []byte, hash uint64) {
	k = appendU64(keyPair(nil, keyReplaced, key.Tenant, key.ClientID), o.Epoch)
	v = putUvarint(putBlob(nil, o.Node), o.Incarnation)
	return k, v, fold(recordHash(keyReplaced, k), recordHash(keyReplaced, v))
}

// add returns the operation that stores the new entry.
func (r *replacedConns) add(key command.SessionKey, o command.Owner) storeOp {
	if r.byKey == nil {
		r.byKey = make(map[command.SessionKey][]command.Owner)
	}
	k, v, hash := replacedRecord(key, o)
	r.byKey[key] = append(r.byKey[key], o)
	r.sum.add(hash)
	return storeOp{key: k, value: v}
}

// earlier returns the newest entry of each node other than that of prev. A node that closes a connection also
// closes the client's older ones.
func (r *replacedConns) earlier(key command.SessionKey, prev command.Owner) (list []command.Owner) {
	for _, o := range slices.Backward(r.byKey[key]) {
		if o.Node != prev.Node && !slices.ContainsFunc(list, func(n command.Owner) bool { return n.Node == o.Node }) {
			list = append(list, o)
		}
	}
	return list
}

// noteReplaced records the owner of a session, which is about to lose it.
func (s *Shard) noteReplaced(ss *session) {
	if s.settings.Guarantees && ss.owner != nil {
		s.ops.add(s.replaced.add(ss.key, ss.connection()))
	}
}

// forgetReplaced removes the matching entries of a client. key may alias a log entry.
func (s *Shard) forgetReplaced(key command.SessionKey, match func(command.Owner) bool) {
	list := slices.DeleteFunc(s.replaced.byKey[key], func(o command.Owner) bool {
		if !match(o) {
			return false
		}
		k, _, hash := replacedRecord(key, o)
		s.replaced.sum.sub(hash)
		s.ops.delete(k)
		return true
	})
	if len(list) == 0 {
		delete(s.replaced.byKey, key)
		return
	}
	s.replaced.byKey[command.SessionKey{Tenant: strings.Clone(key.Tenant), ClientID: strings.Clone(key.ClientID)}] = list
}

// sweepReplaced removes the matching entries of all clients. The deletions commute, so map order has no effect.
func (s *Shard) sweepReplaced(match func(command.SessionKey, command.Owner) bool) {
	for key := range s.replaced.byKey {
		s.forgetReplaced(key, func(o command.Owner) bool { return match(key, o) })
	}
}

func (s *Shard) loadReplaced(k, v []byte) error {
	at := len(k) - 8
	if at < 0 {
		return fmt.Errorf("key of %d bytes: %w", len(k), ErrCorrupt)
	}
	key, err := splitKey(k[:at])
	if err != nil {
		return err
	}
	r := recordReader{b: v}
	s.replaced.add(key, command.Owner{Node: r.string(), Incarnation: r.uint(), Epoch: beUint64(k[at:])})
	return r.err("replaced connection")
}
