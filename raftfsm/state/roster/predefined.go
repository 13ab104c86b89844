package roster

import (
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func idBytes(id uint16) string { return string([]byte{byte(id >> 8), byte(id)}) }

func topicKey(tenant string, id uint16) string {
	return string(keyTopic) + tenant + "\x00" + idBytes(id)
}

// namePrefix begins the keys of Roster.topicIDs for one topic. The ID follows, so the lowest one comes first.
func namePrefix(tenant, topic string) string { return tenant + "\x00" + topic + "\x00" }

// Topic returns the predefined topic with an ID as it is stored, or nil.
func (r *Roster) Topic(tenant string, id uint16) *command.PredefinedTopic {
	t, _ := r.topics.Get(topicKey(tenant, id))
	return t
}

// Topics yields the predefined topics of a tenant in the order of their IDs.
func (r *Roster) Topics(tenant string) iter.Seq[*command.PredefinedTopic] {
	return func(yield func(*command.PredefinedTopic) bool) {
		for _, t := range r.topics.From(topicKey(tenant, 0)) {
			if t.Tenant != tenant || !yield(t) {
				return
			}
		}
	}
}

// TopicCountOf returns the number of predefined topics of a tenant.
func (r *Roster) TopicCountOf(tenant string) int {
	return r.topics.Rank(topicKey(tenant, math.MaxUint16)) - r.topics.Rank(topicKey(tenant, 0))
}

// fillsLevel reports whether a client ID can stand for a level of a topic. It must not add levels or
// wildcards, and must not turn the topic into one of the broker's, such as $SYS or $share.
func fillsLevel(clientID string, first bool) bool {
	return clientID != "" && !strings.ContainsAny(clientID, "/+#\x00") && (!first || clientID[0] != '$')
}

// PredefinedTopic returns the topic that an ID means for a client.
func (r *Roster) PredefinedTopic(tenant, clientID string, id uint16) (topic string, ok bool) {
	t := r.Topic(tenant, id)
	if t == nil {
		return "", false
	}
	before, after, personal := strings.Cut(t.Topic, command.ClientIDLevel)
	switch {
	case !personal:
		return t.Topic, true
	case !fillsLevel(clientID, before == ""):
		return "", false
	}
	return before + clientID + after, true
}

// PredefinedID returns the lowest ID that means a topic for a client. It costs one lookup, and one more for
// each level that equals the client ID.
func (r *Roster) PredefinedID(tenant, clientID, topic string) (id uint16, ok bool) {
	if r.topics.Len() == 0 {
		return 0, false
	}
	try := func(stored string) {
		prefix := namePrefix(tenant, stored)
		for key, found := range r.topicIDs.From(prefix) {
			if !strings.HasPrefix(key, prefix) || ok && found > id {
				return
			}
			// The published topic may contain the placeholder literally.
			if meant, _ := r.PredefinedTopic(tenant, clientID, found); meant == topic {
				id, ok = found, true
			}
			return
		}
	}
	try(topic)
	at := 0
	for level := range strings.SplitSeq(topic, "/") {
		if level == clientID && level != "" {
			try(topic[:at] + command.ClientIDLevel + topic[at+len(level):])
		}
		at += len(level) + 1
	}
	return id, ok
}

// EditTopics returns the roster after the command.
func (r Roster) EditTopics(c *command.EditTopics, note Journal) (Roster, command.ResultCode) {
	if slices.ContainsFunc(c.Topics, func(t command.PredefinedTopic) bool {
		return t.ID == 0 || t.ID == math.MaxUint16 || !fitsKey(t.Tenant) || !fitsKey(t.Topic)
	}) {
		return r, command.Invalid
	}
	for _, t := range c.Topics {
		if old := r.Topic(t.Tenant, t.ID); old != nil {
			r.dropTopic(old, note)
		}
		if t.Topic == "" {
			continue
		}
		record := t.Append(nil)
		_ = t.Decode(record) // the topic refers to its own record now, and no longer to the log entry
		note(topicKey(t.Tenant, t.ID), nil, record)
		r.indexTopic(&t)
	}
	r.advance(false, note)
	return r, command.OK
}

func (r *Roster) indexTopic(t *command.PredefinedTopic) {
	r.topics = r.topics.With(topicKey(t.Tenant, t.ID), t)
	r.topicIDs = r.topicIDs.With(namePrefix(t.Tenant, t.Topic)+idBytes(t.ID), t.ID)
}

func (r *Roster) dropTopic(t *command.PredefinedTopic, note Journal) {
	key := topicKey(t.Tenant, t.ID)
	note(key, t.Append(nil), nil)
	r.topics = r.topics.Without(key)
	r.topicIDs = r.topicIDs.Without(namePrefix(t.Tenant, t.Topic) + idBytes(t.ID))
}

// topicCommands returns the commands that store all predefined topics in another cluster.
func (r *Roster) topicCommands() (cmds [][]byte) {
	topics := make([]command.PredefinedTopic, 0, r.topics.Len())
	for _, t := range r.topics.From("") {
		topics = append(topics, *t)
	}
	for len(topics) > 0 {
		n := Part(topics, (*command.PredefinedTopic).Append)
		cmds = append(cmds, command.AppendEditTopics(nil, &command.EditTopics{Topics: topics[:n]}))
		topics = topics[n:]
	}
	return cmds
}
