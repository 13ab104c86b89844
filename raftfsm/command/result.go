package command

import "strconv"

// ResultCode is how a machine answers a command.
type ResultCode uint32

// The result codes. Numbers are append-only: results are kept for resends.
const (
	OK             ResultCode = 1
	NoMatch        ResultCode = 2 // nobody in this shard wants the message
	Duplicate      ResultCode = 3 // applied before; nothing changed
	StaleEpoch     ResultCode = 4 // the session has another owner by now
	UnknownSession ResultCode = 5
	UnknownPacket  ResultCode = 6
	Full           ResultCode = 7
	Invalid        ResultCode = 8
	UnknownNode    ResultCode = 9
	Denied         ResultCode = 10 // a permission is missing
	WrongUser      ResultCode = 11 // the session belongs to another user name
	NotEmpty       ResultCode = 12 // the shard holds something already
	Overtaken      ResultCode = 13 // something newer has come meanwhile
	Occupied       ResultCode = 14 // another connection has the session, and was not taken over
	BodyGone       ResultCode = 15 // the payload that the message names is not here; nothing changed
	// Codes of whole batches.
	Gap              ResultCode = 16 // the lane's sequence has a gap; nothing was applied
	ResultsGone      ResultCode = 17 // applied before, its results are no longer kept
	StaleIncarnation ResultCode = 18 // the lane belongs to a process that was lost or replaced
	// Codes of splits. Nothing has changed, and a refused batch has not used its sequence number.
	NotOwner ResultCode = 19 // the command's key is outside the shard's slot range
	// Frozen comes from a frozen parent, or from a child before its cut. It answers the whole batch of a lane,
	// but each command in a leader's own batch.
	Frozen          ResultCode = 20
	WrongGeneration ResultCode = 21 // the batch is for another generation of the shard
	// NotAsleep answers a wake of a session that does not exist, or that is neither asleep nor awake.
	NotAsleep ResultCode = 22
)

// String names the code.
func (c ResultCode) String() string {
	switch c {
	case OK:
		return "ok"
	case NoMatch:
		return "no match"
	case Duplicate:
		return "duplicate"
	case StaleEpoch:
		return "stale epoch"
	case UnknownSession:
		return "unknown session"
	case UnknownPacket:
		return "unknown packet id"
	case Full:
		return "full"
	case Invalid:
		return "invalid"
	case UnknownNode:
		return "unknown node"
	case WrongUser:
		return "wrong user"
	case Denied:
		return "denied"
	case NotEmpty:
		return "not empty"
	case Overtaken:
		return "overtaken"
	case Occupied:
		return "occupied"
	case BodyGone:
		return "body gone"
	case Gap:
		return "lane gap"
	case ResultsGone:
		return "results gone"
	case StaleIncarnation:
		return "stale incarnation"
	case NotOwner:
		return "not owner"
	case Frozen:
		return "frozen"
	case WrongGeneration:
		return "wrong generation"
	case NotAsleep:
		return "not asleep"
	}
	return "result(" + strconv.FormatUint(uint64(c), 10) + ")"
}

// Result is the answer to one command. Fields beside Code are set as the
// command's comment says.
type Result struct {
	Code ResultCode
	// Of Connect.
	Epoch   uint64
	Present bool
	ExpiryS uint32
	// Prev is the connection that was superseded, Epoch 0 if there was none.
	Prev            Owner
	Subs            []Subscription
	AwaitingRelease []uint16
	// Fingerprints has the Receive.Fingerprint for each of AwaitingRelease, from feature level 19.
	Fingerprints []uint64
	// PacketIDs lists the entries that another broker has sent, each as its sequence<<16 | that broker's packet ID. Of Connect.
	PacketIDs []uint64
	// PacketIDSeed selects where the packet IDs of a persistent session's inbox start. It never changes, and is 0 if the
	// session was imported or is older than feature level 25. Of Connect.
	PacketIDSeed uint16
	// Earlier are older connections of the client that may still be open, at most one for each node other than
	// that of Prev. Of Connect, from feature level 14.
	Earlier []Owner
	// AgeMS is the least time since the client opened its latest connection. Of a Connect that gets StaleEpoch.
	AgeMS uint32
	// Replays are retained messages that the inbox is still to get. Of Subscribe, too.
	Replays []PendingReplay
	// Marks are those of the last Disconnect, if they hold for all of Replays. Of Connect.
	Marks []Mark
	// ReplayMarks, from feature level 14, overrides Marks for some of Replays, by filter.
	ReplayMarks map[string][]Mark
	// Index is the log index of the command, for Connect, Subscribe, Unsubscribe
	// and ShareMember.
	Index uint64
	// Gate is the origin sequence that must be confirmed before the command is
	// answered, 0 for none. Of Subscribe: the last join of a share, and the joins
	// before it. Of Connect: the last will of the client that is on its way. Of
	// Release: the message, if it is to be retained.
	Gate uint64
	// Releases are the origin sequences of what the client has released and is still on its way to be
	// retained. Of Connect, if Released is set.
	Releases []uint64
	// Dropped is how many messages the session lost, because its inbox was full, since a client was last
	// told. Of Connect with MQTT 5.
	Dropped uint64
	// Of Subscribe and Unsubscribe: an MQTT reason code per filter.
	Codes   []byte
	Existed []bool
	// Of NodeUp.
	Incarnation uint64
	// SN is set for a Connect with SN or Wake, and for a Register with a topic.
	SN *SNResult
	// Receipt is set for a DeviceCommand, and for a Publish with a Key.
	Receipt *Receipt
	// By is set by a lane that has forked in a split, and is never encoded.
	By *Answerer
}

// Answerer is the shard that answered a command, and the slots in which the command was applied.
type Answerer struct {
	Shard uint32
	Slots SlotRange
}

// BatchResult is the answer to one batch, for the lane that sent it.
type BatchResult struct {
	Node        NodeID
	Incarnation uint64
	Seq         uint64
	// Code is OK, Gap, ResultsGone, StaleIncarnation, Frozen or WrongGeneration. Only OK has Results.
	Code ResultCode
	// Results are encoded (DecodeResults), one per command, in order. They are
	// immutable.
	Results []byte
	// Generation is the shard's, if Code is Frozen or WrongGeneration.
	Generation uint32
}
