package state

import (
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Every retained write fences its topic against the earlier connections of its client, and a will also against its own
// connection. A message that a lane has delayed therefore replaces no newer value or deletion (I13).

// levelTopicFences is the feature level from which that holds. Below it, only a will leaves a fence.
const levelTopicFences = 26

// fenceSeparator is between the client ID and the hash of the topic in the key of a fence. It occurs in no client ID.
const fenceSeparator = "\xff"

func fenceKey(client command.SessionKey, topic []byte) command.SessionKey {
	var digits [13]byte
	client.ClientID += fenceSeparator + string(strconv.AppendUint(digits[:0], recordHash(keyAuthor, topic), 36))
	return client
}

func (s *Shard) fencesTopics() bool {
	return s.settings.FeatureLevel >= levelTopicFences && !planted("retained-write-unfenced")
}

// stampReceived adds the epoch that it fences off to the retained QoS 2 message of a session. The message then travels
// to the shard of its topic like a will of the previous connection.
func (s *Shard) stampReceived(ss *session, m *command.Message, raw []byte) []byte {
	if !m.Retain || router.IsDelayed(m.Topic) || !s.fencesTopics() {
		return raw
	}
	return slices.Concat(raw, command.AppendWillEpoch(nil, ss.epoch-1))
}

// passFence reports whether a message with the flag command.WillFence may be retained, and fences its topic if so. An
// originated message always may, because nobody would resend it.
func (rs *retainedStore) passFence(p *command.Publish, m *command.Message, now int64) bool {
	client := command.SessionKey{Tenant: p.Tenant, ClientID: m.Publisher}
	fence, floor := fenceKey(client, m.Topic), uint64(0)
	ofClient, ofTopic := rs.authors.byKey[client], rs.authors.byKey[fence]
	if ofClient != nil {
		floor = ofClient.floor
	}
	fenced := p.Epoch
	if p.Origin.Shard == 0 {
		if p.Epoch <= floor || ofTopic != nil && p.Epoch <= ofTopic.epoch {
			return false
		}
		fenced--
	}
	// A later connection resends QoS 1 and 2, on whatever topic. It does not resend QoS 0.
	if !rs.raiseEpoch(ofClient, client, p.Epoch, now, false) && p.Origin.Shard == 0 && m.QoS > 0 {
		return false
	}
	if ofTopic != nil && ofTopic.gone { // a fence from before levelTopicFences ages with the clients
		ofTopic = nil
	}
	if fenced > floor {
		rs.raiseEpoch(ofTopic, fence, fenced, now, true)
	}
	return true
}

// foldFence extends a fence for which there is no more space to all topics of its client. A late QoS 0 value is then
// dropped even if nothing has replaced it, which MQTT allows.
func (rs *retainedStore) foldFence(fence *author) {
	client := fence.key
	client.ClientID, _, _ = strings.Cut(client.ClientID, fenceSeparator)
	if a := rs.authors.byKey[client]; a != nil && a.floor < fence.epoch {
		rs.authors.unplace(a)
		a.floor = fence.epoch
		rs.placeChanged(a)
	}
}
