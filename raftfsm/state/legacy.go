package state

// This file has the feature levels up to 25 at which a rule of the state machines changed. No node serves below level 25,
// but a stored log must replay under the rules of its time, and a shard begins with the oldest rules until its first
// Configure. The numbers must not change. Rules from before level 19 depend on fields of command.ShardSettings or of a
// command instead.

// followsLeaderClock reports whether the control group's time is that of its leader, and may run back.
func (c *Control) followsLeaderClock() bool { return c.current().FeatureLevel >= 3 }

// keepsFingerprints reports whether a shard applies Receive.Fingerprint and Receive.Follows.
func (s *Shard) keepsFingerprints() bool { return s.settings.FeatureLevel >= 19 }

// stopsAtRefusal reports whether a shard applies command.StopAtRefusal.
func (s *Shard) stopsAtRefusal() bool { return s.settings.FeatureLevel >= 19 }

// ordersConnects reports whether a shard remembers its recent connections.
func (s *Shard) ordersConnects() bool { return s.settings.FeatureLevel >= 19 }

// handsOverRetained reports whether a shard hands a retained message over to the shard of its topic.
func (s *Shard) handsOverRetained() bool { return s.settings.FeatureLevel >= 19 }

// tracksDeviceReplays reports whether a shard tracks every replay of an MQTT-SN device.
func (s *Shard) tracksDeviceReplays() bool { return s.settings.FeatureLevel >= 19 }

// skipsOfflineMembers reports whether a share skips the messages that fit only disconnected members.
func (s *Shard) skipsOfflineMembers() bool { return s.settings.FeatureLevel >= 19 }

// marksAcceptedTopics reports whether a shard sets topicAccepted.
func (s *Shard) marksAcceptedTopics() bool { return s.settings.FeatureLevel >= 19 }

// hasWorkQueues reports whether declared queues count attempts, and streams feed consumer groups.
// declared_legacy.go has the earlier rules.
func (s *Shard) hasWorkQueues() bool { return s.settings.FeatureLevel >= 20 }

// changesReplicas reports whether a Set of KeyReplicas changes the number of replicas.
func (c *Control) changesReplicas() bool { return c.current().FeatureLevel >= 22 }

// keepsResubscribed reports whether a member keeps its messages when it repeats its SUBSCRIBE.
func (s *Shard) keepsResubscribed() bool { return s.settings.FeatureLevel >= 23 }

// hasUnstoredFences reports whether fencesUnstored applies.
func (s *Shard) hasUnstoredFences() bool { return s.settings.FeatureLevel >= 24 }

// remembersLateValues reports whether admitLate recognizes the values that it has admitted.
func (s *Shard) remembersLateValues() bool { return s.settings.FeatureLevel >= 25 }

// hidesKafkaGroups reports whether the session of a Kafka consumer group has no events.
func (s *Shard) hidesKafkaGroups() bool { return s.settings.FeatureLevel >= 25 }

// keepsDeadLetterNotes reports whether a dead letter keeps its time, its worker and the worker's reason.
func (s *Shard) keepsDeadLetterNotes() bool { return s.settings.FeatureLevel >= 25 }

// appliesAckProgress reports whether command.Ack.Progress has an effect.
func (s *Shard) appliesAckProgress() bool { return s.settings.FeatureLevel >= 25 }

// limitsTransfers reports whether every leader limits the transfers to one shard that have buffers.
func (s *Shard) limitsTransfers() bool { return s.settings.FeatureLevel >= 25 }

// versionsRelays reports whether a relayed message has a version. Below levelWeakEntries, it also bypasses
// the session queues if it has QoS 0.
func (s *Shard) versionsRelays() bool { return s.settings.FeatureLevel >= 25 }

// storesOfflineTime reports whether a session stores when it went offline, if its expiry time does not tell.
func (s *Shard) storesOfflineTime() bool { return s.settings.FeatureLevel >= 25 }

// seedsPacketIDs reports whether every gateway understands command.Result.PacketIDSeed.
func (s *Shard) seedsPacketIDs() bool { return s.settings.FeatureLevel >= 25 }

// remembersDeletedStreams reports whether a shard remembers the streams that it has deleted.
func (s *Shard) remembersDeletedStreams() bool { return s.settings.FeatureLevel >= 25 }
