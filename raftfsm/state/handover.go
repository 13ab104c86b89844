package state

import (
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// A shard does not route a retained will, QoS 2 or delayed message itself. It hands the message over to the shard of
// its topic, which relays it like any other retained message, and keeps it until that shard has routed it.

// handOvers indexes the pending originated messages on both sides of a hand-over.
type handOvers struct {
	sending  map[topicOfKey]int
	relaying map[command.OriginKey]uint64 // the local sequence number, by the key of the source
}

type topicOfKey struct {
	key   command.SessionKey
	topic string
}

func (o *originated) topicOfKey() topicOfKey {
	m, _ := command.DecodeMessage(o.msg.body) // it was checked before it was originated
	return topicOfKey{o.key, string(m.Topic)}
}

// originFlags returns the flags that select the path of a new originated message. A non-retained one follows the
// messages of its key and topic that are being handed over, because it would otherwise overtake them (I4).
func (s *Shard) originFlags(key command.SessionKey, m *command.Message) (flags command.PublishFlags) {
	if m.Retain {
		flags = command.ToRetained
	}
	if !s.handsOverRetained() || router.IsDelayed(m.Topic) || planted("will-routed-by-session-shard") {
		return flags
	}
	if m.Retain || s.origins.handOvers.sending[topicOfKey{key, string(m.Topic)}] > 0 {
		flags |= command.HandOver
	}
	return flags
}

func (h *handOvers) add(o *originated) {
	if h.sending == nil {
		h.sending, h.relaying = map[topicOfKey]int{}, map[command.OriginKey]uint64{}
	}
	if o.flags&command.HandOver != 0 {
		h.sending[o.topicOfKey()]++
	}
	if o.source != nil {
		h.relaying[*o.source] = o.seq
	}
}

func (h *handOvers) remove(o *originated) {
	if o.flags&command.HandOver != 0 {
		key := o.topicOfKey()
		if h.sending[key]--; h.sending[key] == 0 {
			delete(h.sending, key)
		}
	}
	if o.source != nil {
		delete(h.relaying, *o.source)
	}
}

// sourceOf returns the origin key of a publish without its Low, which differs between attempts.
func sourceOf(p *command.Publish) *command.OriginKey {
	return &command.OriginKey{Shard: p.Origin.Shard, Seq: p.Origin.Seq}
}
