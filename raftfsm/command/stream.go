package command

// StreamOp selects what a Stream command does.
type StreamOp uint32

// The operations of Stream. Gateways propose the first four, and shards originate the others.
const (
	StreamCreate StreamOp = 1 // to the home: OK, or Occupied if it exists with another ID
	StreamUpdate StreamOp = 2 // to the home: replace MaxAgeS, MaxBytes and DedupS, except for Keep
	StreamDelete StreamOp = 3 // to the home
	StreamCancel StreamOp = 4 // to a partition of the delayed messages: remove the one at Offset
	StreamOpen   StreamOp = 5 // from the home: exist with this configuration
	StreamClose  StreamOp = 6 // from the home: the stream was deleted
	StreamAdopt  StreamOp = 7 // to the home, after a restore or a recovery: a partition exists
)

// StreamConfig describes a stream. A limit of 0 means none.
type StreamConfig struct {
	// ID is a random number other than 0. It tells a stream from an earlier one with the same name, unless it was restored
	// from that one.
	ID     uint64
	Filter string
	// Partitions is 1 to 64.
	Partitions uint16
	MaxAgeS    uint32
	// MaxBytes is divided evenly among the partitions.
	MaxBytes uint64
	// DedupS is the deduplication window, or 0.
	DedupS uint32
	// CreatedAt is the proposer's clock in unix ms, for operators and for the first position under a reused name.
	CreatedAt int64
	// Restoring makes a stream take imported messages instead of publishes. An update can clear it, but never sets it.
	// It needs feature level 25.
	Restoring bool
	// Import is the result of ImportedStreamID for a restored stream that has the ID of its original, and otherwise 0.
	// It needs feature level 26.
	Import uint64
	// FirstPosition is the position of the oldest imported message in each partition of a copy that cannot keep the
	// positions of its original, and otherwise 0. It needs feature level 26.
	FirstPosition uint64
}

// Is reports whether two configurations belong to one stream, and not only to copies of one original.
func (c *StreamConfig) Is(other *StreamConfig) bool {
	return c.ID == other.ID && c.Import == other.Import
}

// Stream changes a stream. Results: OK, Occupied, Duplicate (the origin key was applied before) and NoMatch (no
// stream has Config.ID, or no message has Offset), all with Index and Gate; Invalid.
type Stream struct {
	Tenant string
	// Key is the key of the partition; see router.StreamKey.
	Key    string
	Op     StreamOp
	Config StreamConfig
	Offset uint64
	// Timeline is that of the sending partition. In a StreamCreate with Config.Import, it is the lowest one for the stream.
	Timeline uint32
	// Base is the lowest position for the next message of a partition that the command creates, or whose import it
	// ends. It needs feature level 25.
	Base   uint64
	Origin OriginKey
	// Keep names the limits that StreamUpdate leaves unchanged, so that it cannot undo a concurrent update.
	Keep struct{ MaxAge, MaxBytes, Dedup bool }
}

// PositionAt returns the position to which a stream jumps at a date in unix ms: that date in microseconds. No
// partition stores a million messages a second, so it follows all earlier positions.
func PositionAt(ms int64) uint64 { return uint64(max(ms, 1)) * 1000 }

// MaxCursorBytes is the maximum length of Subscription.Cursor.
const MaxCursorBytes = 2048

// SetCursor replaces the cursor of a subscription. Results: OK, NoMatch (there is no such subscription), Invalid,
// StaleEpoch, UnknownSession.
type SetCursor struct {
	Ref            SessionRef
	Filter, Cursor string
}

// Append adds the configuration. The record of a partition uses the same encoding.
func (c *StreamConfig) Append(dst []byte) []byte {
	dst = putUint(dst, 1, c.ID)
	dst = putString(dst, 2, c.Filter)
	dst = putUint(dst, 3, uint64(c.Partitions))
	dst = putUint(dst, 4, uint64(c.MaxAgeS))
	dst = putUint(dst, 5, c.MaxBytes)
	dst = putUint(dst, 6, uint64(c.DedupS))
	dst = putBool(putUint(dst, 7, uint64(c.CreatedAt)), 8, c.Restoring)
	return putUint(putUint(dst, 9, c.Import), 10, c.FirstPosition)
}

// Decode reads what Append wrote. It aliases b.
func (c *StreamConfig) Decode(b []byte) error {
	*c = StreamConfig{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			c.ID = f.uint()
		case 2:
			c.Filter = f.string()
		case 3:
			c.Partitions = uint16(f.max(1<<16 - 1))
		case 4:
			c.MaxAgeS = f.u32()
		case 5:
			c.MaxBytes = f.uint()
		case 6:
			c.DedupS = f.u32()
		case 7:
			c.CreatedAt = int64(f.uint())
		case 8:
			c.Restoring = f.bool()
		case 9:
			c.Import = f.uint()
		case 10:
			c.FirstPosition = f.uint()
		}
	}
	return f.err("stream configuration")
}

// AppendStream adds the command.
func AppendStream(dst []byte, c *Stream) []byte {
	dst, mark := begin(dst, KindStream)
	dst = putString(dst, 1, c.Tenant)
	dst = putString(dst, 2, c.Key)
	dst = putUint(dst, 3, uint64(c.Op))
	dst = putBytes(dst, 4, c.Config.Append(nil))
	dst = putUint(dst, 5, c.Offset)
	dst = putUint(dst, 6, uint64(c.Timeline))
	dst = putOrigin(dst, 7, &c.Origin)
	dst = putBool(dst, 8, c.Keep.MaxAge)
	dst = putBool(dst, 9, c.Keep.MaxBytes)
	dst = putBool(dst, 10, c.Keep.Dedup)
	return closeAt(putUint(dst, 11, c.Base), mark)
}

// Decode reads the payload of a stream command. It aliases b.
func (c *Stream) Decode(b []byte) error {
	*c = Stream{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			c.Tenant = f.string()
		case 2:
			c.Key = f.string()
		case 3:
			c.Op = StreamOp(f.u32())
		case 4:
			if err := c.Config.Decode(f.bytes()); err != nil {
				return err
			}
		case 5:
			c.Offset = f.uint()
		case 6:
			c.Timeline = f.u32()
		case 7:
			f.origin(&c.Origin)
		case 8:
			c.Keep.MaxAge = f.bool()
		case 9:
			c.Keep.MaxBytes = f.bool()
		case 10:
			c.Keep.Dedup = f.bool()
		case 11:
			c.Base = f.uint()
		}
	}
	f.bad = f.bad || c.Config.Import == 0 && c.Timeline >= 1<<16 // such a stream stores each of its timelines
	return f.err("stream")
}

// AppendSetCursor adds the command.
func AppendSetCursor(dst []byte, c *SetCursor) []byte {
	dst, mark := begin(dst, KindSetCursor)
	dst = putString(putRef(dst, &c.Ref), 4, c.Filter)
	return closeAt(putString(dst, 5, c.Cursor), mark)
}

// Decode reads the payload of a set-cursor command. It aliases b.
func (c *SetCursor) Decode(b []byte) error {
	*c = SetCursor{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 4:
			c.Filter = f.string()
		case 5:
			c.Cursor = f.string()
		default:
			f.ref(&c.Ref)
		}
	}
	return f.err("set-cursor")
}

func keyOfStream(_ *KeyReader, b []byte) (Key, bool) {
	var c Stream
	err := c.Decode(b)
	return Key{Tenant: c.Tenant, Name: c.Key}, err == nil
}

func keyOfSetCursor(_ *KeyReader, b []byte) (Key, bool) {
	var c SetCursor
	err := c.Decode(b)
	return sessionKey(c.Ref.SessionKey, nil), err == nil
}
