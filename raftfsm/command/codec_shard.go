package command

// AppendReceive adds the command. Fields: reference, 4 packet id, 5 message, 6 streamed, 7 fingerprint, 8 follows.
func AppendReceive(dst []byte, r *Receive) []byte {
	dst, mark := begin(dst, KindReceive)
	dst = putRef(dst, &r.Ref)
	dst = putUint(dst, 4, uint64(r.PacketID))
	dst = putBytes(dst, 5, r.Message)
	dst = putBool(dst, 6, r.Streamed)
	dst = putUint(dst, 7, r.Fingerprint)
	dst = putUint(dst, 8, uint64(r.Follows))
	return closeAt(dst, mark)
}

// Decode reads the payload of a receive command. It aliases b.
func (r *Receive) Decode(b []byte) error {
	*r = Receive{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 4:
			r.PacketID = uint16(f.max(1<<16 - 1))
		case 5:
			r.Message = f.bytes()
		case 6:
			r.Streamed = f.bool()
		case 7:
			r.Fingerprint = f.uint()
		case 8:
			r.Follows = uint16(f.max(1<<16 - 1))
		default:
			f.ref(&r.Ref)
		}
	}
	return f.err("receive")
}

// AppendRelease adds the command. Fields: reference, 4 packet id.
func AppendRelease(dst []byte, r *Release) []byte {
	dst, mark := begin(dst, KindRelease)
	dst = putRef(dst, &r.Ref)
	dst = putUint(dst, 4, uint64(r.PacketID))
	dst = putBool(dst, 5, r.Gate)
	return closeAt(dst, mark)
}

// Decode reads the payload of a release command. It aliases b.
func (r *Release) Decode(b []byte) error {
	*r = Release{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 4:
			r.PacketID = uint16(f.max(1<<16 - 1))
		case 5:
			r.Gate = f.bool()
		default:
			f.ref(&r.Ref)
		}
	}
	return f.err("release")
}

// AppendOriginDone adds the command. Field: 1 ranges.
func AppendOriginDone(dst []byte, o *OriginDone) []byte {
	dst, mark := begin(dst, KindOriginDone)
	dst = appendRanges(dst, 1, o.Seqs)
	return closeAt(dst, mark)
}

// Decode reads the payload of an origin-done command.
func (o *OriginDone) Decode(b []byte) error {
	*o = OriginDone{Seqs: o.Seqs[:0]}
	f := fields{b: b}
	for f.next() {
		if f.num == 1 {
			o.Seqs = f.ranges(o.Seqs[:0])
		}
	}
	return f.err("origin-done")
}

// AppendNodeLost adds the command. Fields: 1 node, 2 incarnation, 3 tell left, 4 time.
func AppendNodeLost(dst []byte, n *NodeLost) []byte {
	dst, mark := begin(dst, KindNodeLost)
	dst = putString(dst, 1, n.Node)
	dst = putUint(dst, 2, n.Incarnation)
	dst = putBool(dst, 3, n.TellLeft)
	dst = putUint(dst, 4, uint64(n.At))
	dst = putGrace(dst, 5, n.Grace)
	return closeAt(dst, mark)
}

// Decode reads the payload of a node-lost command. It aliases b.
func (n *NodeLost) Decode(b []byte) error {
	*n = NodeLost{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			n.Node = f.string()
		case 2:
			n.Incarnation = f.uint()
		case 3:
			n.TellLeft = f.bool()
		case 4:
			n.At = int64(f.uint())
		case 5:
			n.Grace = f.grace()
		}
	}
	return f.err("node-lost")
}

// AppendTick adds the command. The entry carries the time. Field: 1 rules.
func AppendTick(dst []byte) []byte {
	dst, mark := begin(dst, KindTick)
	dst = putUint(dst, 1, TickRules)
	return closeAt(dst, mark)
}

// Decode reads the payload of a tick command.
func (c *Tick) Decode(b []byte) error {
	*c = Tick{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			c.Rules = f.u32()
		case 2:
			c.At = int64(f.uint())
		case 50:
			c.Full = FullQueues(f.string())
		}
	}
	return f.err("tick")
}

// AppendEndSession adds the command. Fields: 1 tenant, 2 client id, 3 epoch, 4 time, 5 if unused.
func AppendEndSession(dst []byte, e *EndSession) []byte {
	dst, mark := begin(dst, KindEndSession)
	dst = putRef(dst, &SessionRef{SessionKey: e.Key, Epoch: e.Epoch})
	dst = putUint(dst, 4, uint64(e.At))
	dst = putBool(dst, 5, e.IfUnused)
	return closeAt(dst, mark)
}

// Decode reads the payload of an end-session command. It aliases b.
func (e *EndSession) Decode(b []byte) error {
	var ref SessionRef
	*e = EndSession{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 4:
			e.At = int64(f.uint())
		case 5:
			e.IfUnused = f.bool()
		default:
			f.ref(&ref)
		}
	}
	e.Key, e.Epoch = ref.SessionKey, ref.Epoch
	return f.err("end-session")
}

// AppendCheckpoint adds the command. Fields: 1 index, 2 digest.
func AppendCheckpoint(dst []byte, c *Checkpoint) []byte {
	dst, mark := begin(dst, KindCheckpoint)
	dst = putUint(dst, 1, c.Index)
	dst = putBytes(dst, 2, c.Digest[:])
	return closeAt(dst, mark)
}

// Decode reads the payload of a checkpoint command.
func (c *Checkpoint) Decode(b []byte) error {
	*c = Checkpoint{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			c.Index = f.uint()
		case 2:
			if copy(c.Digest[:], f.bytes()) != len(c.Digest) {
				f.bad = true
			}
		}
	}
	return f.err("checkpoint")
}

// AppendConfigure adds the command. Its fields are those of ShardSettings, and 100 keep parked.
func AppendConfigure(dst []byte, c *Configure) []byte {
	dst, mark := begin(dst, KindConfigure)
	dst = c.Settings.Append(dst)
	dst = putBool(dst, 100, c.KeepParked)
	return closeAt(dst, mark)
}

// Decode reads the payload of a configure command.
func (c *Configure) Decode(b []byte) error {
	*c = Configure{}
	f := fields{b: b}
	for f.next() {
		if f.num == 100 {
			c.KeepParked = f.bool()
		}
	}
	if err := f.err("configure"); err != nil {
		return err
	}
	return c.Settings.Decode(b)
}

// Append adds the settings: 1 inbox messages, 2 inbox bytes, 3 overflow,
// 4 retained messages, 5 session expiry, 6 subscriptions, 7 share strategy,
// 8 retained payload, 9 retained expiry, 10 QoS 0 offline, 11 few expired, 12 count drops,
// 13 share return, 14 share messages, 15 share bytes, 16 kept overflow, 17 will ids, 18 client events,
// 19 kept results, 20 guarantees, 21 broadcast threshold, 22 streams, 23 delayed messages, 24 delayed bytes,
// 25 feature level, 26 control index, 27 drop oldest for, 28 and 29 its messages and bytes.
// The meta record uses the same encoding.
func (s *ShardSettings) Append(dst []byte) []byte {
	dst = putUint(dst, 1, s.InboxMaxMessages)
	dst = putUint(dst, 2, s.InboxMaxBytes)
	dst = putUint(dst, 3, uint64(s.InboxOverflow))
	dst = putUint(dst, 4, s.RetainedMaxMessages)
	dst = putUint(dst, 5, uint64(s.MaxSessionExpiryS))
	dst = putUint(dst, 6, uint64(s.MaxSubscriptions))
	dst = putUint(dst, 7, uint64(s.ShareStrategy))
	dst = putUint(dst, 8, uint64(s.RetainedMaxPayload))
	dst = putUint(dst, 9, uint64(s.RetainedExpiryS))
	dst = putBool(dst, 10, s.InboxQoS0Offline)
	dst = putBool(dst, 11, s.FewExpired)
	dst = putBool(dst, 12, s.CountDrops)
	dst = putUint(dst, 13, uint64(s.ShareReturnS))
	dst = putUint(dst, 14, s.ShareMaxMessages)
	dst = putUint(dst, 15, s.ShareMaxBytes)
	dst = putUint(dst, 16, uint64(s.KeptOverflow))
	dst = putBool(dst, 17, s.WillIDs)
	dst = putBool(dst, 18, s.ClientEvents)
	dst = putUint(dst, 19, s.MaxKeptResults)
	dst = putBool(dst, 20, s.Guarantees)
	dst = putUint(dst, 21, uint64(s.BroadcastThreshold))
	dst = putBool(dst, 22, s.Streams)
	dst = putUint(dst, 23, s.DelayedMaxMessages)
	dst = putUint(dst, 24, s.DelayedMaxBytes)
	dst = putUint(dst, 25, uint64(s.FeatureLevel))
	dst = putUint(dst, 26, s.ControlIndex)
	dst = putString(dst, 27, s.DropOldestFor)
	dst = putUint(dst, 28, s.DropOldestMessages)
	return putUint(putUint(dst, 29, s.DropOldestBytes), 30, uint64(s.CommandKeepS))
}

// Decode reads what Append wrote.
func (s *ShardSettings) Decode(b []byte) error {
	*s = ShardSettings{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			s.InboxMaxMessages = f.uint()
		case 2:
			s.InboxMaxBytes = f.uint()
		case 3:
			s.InboxOverflow = Overflow(f.max(uint64(OverflowEndSession)))
		case 4:
			s.RetainedMaxMessages = f.uint()
		case 5:
			s.MaxSessionExpiryS = f.u32()
		case 6:
			s.MaxSubscriptions = f.u32()
		case 7:
			s.ShareStrategy = ShareStrategy(f.max(uint64(ShareHashTopic)))
		case 8:
			s.RetainedMaxPayload = f.u32()
		case 9:
			s.RetainedExpiryS = f.u32()
		case 10:
			s.InboxQoS0Offline = f.bool()
		case 11:
			s.FewExpired = f.bool()
		case 12:
			s.CountDrops = f.bool()
		case 13:
			s.ShareReturnS = f.u32()
		case 14:
			s.ShareMaxMessages = f.uint()
		case 15:
			s.ShareMaxBytes = f.uint()
		case 16:
			s.KeptOverflow = Overflow(f.max(uint64(OverflowDropOldest)))
		case 17:
			s.WillIDs = f.bool()
		case 18:
			s.ClientEvents = f.bool()
		case 19:
			s.MaxKeptResults = f.uint()
		case 20:
			s.Guarantees = f.bool()
		case 21:
			s.BroadcastThreshold = f.u32()
		case 22:
			s.Streams = f.bool()
		case 23:
			s.DelayedMaxMessages = f.uint()
		case 24:
			s.DelayedMaxBytes = f.uint()
		case 25:
			s.FeatureLevel = f.u32()
		case 26:
			s.ControlIndex = f.uint()
		case 27:
			s.DropOldestFor = string(f.bytes())
		case 28:
			s.DropOldestMessages = f.uint()
		case 29:
			s.DropOldestBytes = f.uint()
		case 30:
			s.CommandKeepS = f.u32()
		}
	}
	return f.err("shard settings")
}
