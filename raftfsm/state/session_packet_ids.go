package state

// beginEpoch sets the epoch of a CONNECT. The first one gives a persistent session other packet IDs than its
// predecessor. That seed is stored, because later connections must resend a message under the same ID (v5:MQTT-4.4.0-1).
func (ss *session) beginEpoch(s *Shard, epoch uint64, resumed bool) {
	ss.epoch = epoch
	if !resumed && ss.durable && s.seedsPacketIDs() {
		ss.idSeed = uint16(epoch)
	}
}
