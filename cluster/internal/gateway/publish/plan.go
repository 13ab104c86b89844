package publish

import (
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Source says who hands a message to this node.
type Source byte

const (
	// Client is a connection or the admin API.
	Client Source = iota + 1
	// Shard is a shard that this node leads. It originates wills, client events, delayed messages that are due, and
	// the QoS 2 messages of persistent sessions.
	Shard
	// TopicShard is the shard of the topic, which has committed a message with the path Relay.
	TopicShard
)

// Path is the way from this node to the subscribers.
type Path byte

const (
	// Direct sends a message to its Targets. It is the path of non-retained messages, and the second half of Relay.
	Direct Path = iota + 1
	// Relay commits a message in the shard of its topic, whose leader then routes it even if this node fails (I14).
	// It is the path of retained messages.
	Relay
	// Follow is Relay while a retained message of the topic is being relayed, and otherwise Direct. If such a message
	// waited instead, a publisher that alternates between the two kinds would have only one in flight.
	Follow
	// StoreFirst retains a message and then sends it to its Targets. It is the path of a retained message that a
	// shard has originated without command.HandOver, as it does when it replays the log of an old release.
	StoreFirst
)

// Limits is what the settings and the free space allow for one message.
type Limits struct {
	// NoRetain means that the message is delivered but not retained.
	NoRetain bool
	// NoStreams keeps a QoS 0 message out of the streams that it matches.
	NoStreams bool
	// DiskLow keeps a QoS 0 message that is not retained out of the log of its topic's shard.
	DiskLow bool
	// QueueQoS0 is the setting inbox.qos0_offline, unless the session queues have no space.
	QueueQoS0 bool
	// Keyed means that the message has an idempotency key, which the shard of its topic must check first.
	Keyed bool
}

// Plan holds the decisions about a message that are made before it starts. It never changes.
type Plan struct {
	source Source
	path   Path
	qos    byte
	// to has the kinds of destination, as a shard understands them.
	to command.PublishFlags
}

// NewPlan plans a message. For a Client, flags may have Streamed and Admitted. Otherwise they are those of the originated
// entry, with Admitted if a gateway has checked its limits before.
func NewPlan(from Source, m *command.Message, flags command.PublishFlags, lim Limits) Plan {
	p := Plan{source: from, qos: m.QoS, to: destinations(from, m, flags, lim)}
	retained := m.Retain && p.has(command.ToRetained)
	relays := from == Client && !planted("retained-routed-by-gateway") && !router.IsDelayed(m.Topic)
	switch {
	case from == TopicShard:
		p.path = Direct
	case flags&command.HandOver != 0: // the shard has chosen, so that all its leaders use the same path
		p.path = Relay
	case relays && retained, lim.Keyed:
		p.path = Relay
	case retained:
		p.path = StoreFirst
	case relays && m.QoS == 0 && m.ViaShard && !lim.DiskLow: // see Flow.ViaShard
		p.path = Relay
	case relays && m.QoS > 0 && m.Body.Size == 0:
		p.path = Follow
	default:
		p.path = Direct
	}
	return p
}

func destinations(from Source, m *command.Message, flags command.PublishFlags, lim Limits) command.PublishFlags {
	to := flags & (command.Streamed | command.Unstreamed | command.OnlyStreams | command.Admitted)
	if (from == Client || flags&command.ToRetained != 0) && !lim.NoRetain && flags&command.OnlyStreams == 0 {
		to |= command.ToRetained
	}
	if lim.NoStreams {
		to |= command.Unstreamed
	}
	switch {
	case m.QoS > 0:
	case from != TopicShard && lim.QueueQoS0, from == TopicShard && flags&command.ToInboxesQoS0 != 0:
		to |= command.ToInboxesQoS0
	case from == TopicShard && flags&command.Direct == 0:
		to |= command.ToConnected
	}
	return to
}

func (p Plan) has(flags command.PublishFlags) bool { return p.to&flags != 0 }

// Source returns who has handed the message to this node.
func (p Plan) Source() Source { return p.source }

// Stores reports whether the message always goes to the shard of its topic first.
func (p Plan) Stores() bool { return p.path == Relay || p.path == StoreFirst }

// AtMostOnce reports whether the message is a client's QoS 0 publish, which nobody resends.
func (p Plan) AtMostOnce() bool { return p.qos == 0 && p.source == Client }

// YieldsToFailover reports whether the message stops waiting for a node that seems to have failed. The client of a
// QoS 0 will is often leaving that very node, and its next connection waits for the will. A relayed QoS 0 message
// would hold up the later messages of its topic.
func (p Plan) YieldsToFailover() bool { return p.qos == 0 && p.source != Client }

// QueuesQoS0 reports whether persistent sessions get a QoS 0 message from their queues instead of from a forward.
func (p Plan) QueuesQoS0() bool { return p.has(command.ToInboxesQoS0 | command.ToConnected) }

// StoreCommand returns the command for the shard of the topic, without its message and origin key. It also queues the
// message for that shard's own subscribers, because one may subscribe and read just before the commit (I14).
func (m *Message) StoreCommand(path Path) command.Publish {
	p := m.Plan
	cmd := command.Publish{Tenant: m.Tenant, Flags: p.to | command.ToInboxes | command.ToShares}
	if p.has(command.Unstreamed) {
		cmd.Flags &^= command.ToShares
	}
	if p.has(command.OnlyStreams) {
		cmd.Flags &^= command.ToInboxes
	}
	switch {
	case path != Relay:
		cmd.Flags &^= command.Streamed | command.Unstreamed
	case p.qos == 0:
		cmd.Flags |= command.Relay | command.ToConnected
	case m.stopsAtRefusal():
		cmd.Flags |= command.Relay | command.StopAtRefusal
	default:
		cmd.Flags |= command.Relay
	}
	if m.Epoch != 0 { // a late resend must not restore an old value (I13)
		cmd.Epoch, cmd.Flags = m.Epoch, cmd.Flags|command.WillFence
	}
	cmd.Flags = withDropRules(cmd.Flags)
	return cmd
}

// withDropRules adds the flags that select how a shard makes room in a full queue. Entries of old logs lack them.
func withDropRules(flags command.PublishFlags) command.PublishFlags {
	if flags&command.ToShares != 0 {
		flags |= command.KeepParked
	}
	return flags | command.DropFew
}
