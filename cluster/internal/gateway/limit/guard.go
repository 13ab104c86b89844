package limit

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/quota"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/retained"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/route"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/internal/lib/resource"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Guard decides whether this node may take a message or a client, before anything is proposed. For an
// ordinary message Judge costs only atomic loads.
type Guard struct {
	*local.Node
	peers  *ask.Peers
	groups *group.Set
	routes *route.Table
	reader *retained.Reader
	// Quotas has the limits of tenants.
	Quotas       *quota.Book
	countDropped func(reason string, messages int)
	met          *limitMetrics

	memory   watermark
	disk     watermark
	refused  refusals
	squeeze  squeeze
	diskLow  atomic.Bool // see DiskLow
	retained retainedLimit
	full     fullFilters
	stored   storedState
	// temporary returns the bytes of files that the node gives up when its databases need the space.
	temporary func() int64

	pressure   pressure
	memoryFull atomic.Bool // see AdmitClient

	watchingDisk atomic.Bool
	inReserve    atomic.Bool
	fullDisks    fullDisks // owned by checkDisk

	parsed atomic.Pointer[viewSettings]

	mu   sync.Mutex
	open chan struct{} // guarded by mu: closed while publishers may go on
}

// New returns a Guard that allows everything until Start. countDropped counts messages that are not stored.
func New(peers *ask.Peers, groups *group.Set, routes *route.Table, reader *retained.Reader,
	countDropped func(reason string, messages int),
) *Guard {
	l := &Guard{
		Node: groups.Node, peers: peers, groups: groups, routes: routes, reader: reader, fullDisks: fullDisks{},
		countDropped: countDropped, met: newLimitMetrics(groups.Cfg.Registerer, &groups.Ledger.Stored), open: make(chan struct{}), Quotas: quota.New(groups.Node, groups),
	}
	close(l.open)
	l.temporary = func() int64 { return 0 }
	l.stored.nodes = map[string]fitness.Stored{}
	l.squeeze.found.Store(&finding{})
	return l
}

// IgnoreTemporary names the size of the temporary files, which must not make inboxes shrink. It must be called
// before Start and WatchDisk.
func (l *Guard) IgnoreTemporary(bytes func() int64) { l.temporary = bytes }

// Start begins to watch.
func (l *Guard) Start() {
	l.look(time.Now())
	l.Go(l.watch)
	l.checkStored()
	l.Go(l.watchStored)
	l.Go(l.evictWhileFull)
	l.WatchDisk()
}

// viewSettings are the settings of one view that each publish needs. A limit of 0 means that there is none.
type viewSettings struct {
	view                              *state.ControlView
	retainedMessages, retainedPayload int64
	qos0Offline                       bool
}

// settings returns those of the node's view, which it parses once.
func (l *Guard) settings() *viewSettings {
	v := l.groups.View()
	if s := l.parsed.Load(); s != nil && s.view == v {
		return s
	}
	s := parseSettings(v)
	l.parsed.Store(s)
	return s
}

func parseSettings(v *state.ControlView) *viewSettings {
	s := &viewSettings{view: v, qos0Offline: v.Settings[setting.KeyInboxQoS0Offline] == "true"}
	s.retainedMessages, _ = strconv.ParseInt(v.Settings[setting.KeyRetainedMax], 10, 64) // absent means unlimited
	s.retainedPayload, _ = strconv.ParseInt(v.Settings[setting.KeyRetainedPayload], 10, 64)
	return s
}

// MemoryShort reports whether publishers wait for memory.
func (l *Guard) MemoryShort() bool { return l.memory.active.Load() }

// DiskLow reports whether all QoS 1 and 2 publishes wait because a group has no majority with disk space.
func (l *Guard) DiskLow() bool { return l.diskLow.Load() }

// LastDiskFree returns the free bytes of this node's disk at the last look, or 0 before the first.
func (l *Guard) LastDiskFree() int64 { return l.disk.level.Load() }

// QueuesQoS0 reports whether inboxes take messages of QoS 0.
func (l *Guard) QueuesQoS0() bool { return l.settings().qos0Offline }

// AdmitClient refuses new clients if the memory keeps growing although publishers are paused. Until then,
// consumers can connect and drain their queues.
func (l *Guard) AdmitClient() error {
	if !l.memoryFull.Load() {
		return nil
	}
	return session.ErrRefused(mqtt.QuotaExceeded, "the node is low on memory")
}

// Verdict is the decision of Judge about a publish.
type Verdict struct {
	// code refuses a publish of QoS 1 or 2, with reason.
	code   mqtt.ReasonCode
	reason string
	// Unstored means that the message is delivered but not retained.
	Unstored bool
	// Returning means that a client restores its retained topic, which may exceed the limit that the shards know.
	Returning bool
	// err is set if the wait for memory was broken off, or a limit could not be checked.
	err error
}

// Refused reports whether the publish is refused. If so, it gives the outcome to done, which may be nil.
func (v *Verdict) Refused(done func(session.Outcome)) bool {
	if v.code == 0 && v.err == nil {
		return false
	}
	if done != nil {
		done(session.Outcome{Code: v.code, Reason: v.reason, Err: v.err})
	}
	return true
}

// Judge decides about a publish of a client. It waits while the memory is
// short, which keeps the reader of the connection from taking more in. The deletion of a retained message
// does not wait, because it frees memory, and neither does a message with a reservation. For QoS 1 and 2, the caller has checked LacksSpace.
func (l *Guard) Judge(ctx context.Context, tenant string, m *command.Message) Verdict {
	if l.memory.active.Load() && !resource.HasReservation(ctx) && !l.deletes(ctx, tenant, m) {
		if err := l.wait(ctx); err != nil {
			return Verdict{err: err, reason: local.DropMemoryHigh}
		}
	}
	if m.QoS == 0 && !m.Retain {
		return Verdict{}
	}
	if m.QoS == 0 && l.LacksSpace(ctx, tenant, m) {
		return l.refuse(m, local.DropDiskLow)
	}
	if !m.Retain {
		return Verdict{}
	}
	if m.PayloadSize() == 0 {
		l.noteDeletion(ctx, tenant, m)
		return Verdict{}
	}
	returning := l.Quotas.HadTopic(command.SessionKey{Tenant: tenant, ClientID: m.Publisher}, m.Topic)
	switch reason, err := l.retainRefusal(ctx, tenant, m, returning); {
	case err != nil && m.QoS > 0:
		return Verdict{err: err}
	case err != nil:
		return l.refuse(m, "no_leader")
	case reason != "":
		return l.refuse(m, reason)
	}
	return Verdict{Returning: returning}
}

// deletionProps bounds the properties of a deletion that passes on a full disk, in bytes.
const deletionProps = 1 << 10

// deletes reports whether a publish deletes a retained message. Inboxes store such a publish, too. So it must
// be small and its topic must have a message, or a client could fill the rest of the disk with empty messages.
func (l *Guard) deletes(ctx context.Context, tenant string, m *command.Message) bool {
	if !m.Retain || m.PayloadSize() > 0 || len(m.Props) > deletionProps {
		return false
	}
	has, err := l.reader.Has(ctx, tenant, m.Topic)
	return has || err != nil // without an answer the shard decides
}

// refuse turns QoS 1 and 2 away. A QoS 0 publish has no answer, so it is still delivered. Only its retained
// copy is dropped and counted.
func (l *Guard) refuse(m *command.Message, reason string) Verdict {
	if m.QoS > 0 {
		return Verdict{code: mqtt.QuotaExceeded, reason: reason}
	}
	l.countDropped(reason, 1)
	return Verdict{Unstored: true, reason: reason}
}

// Reason returns the label of the limit for which a publish is refused or not retained.
func (v *Verdict) Reason() string { return v.reason }

// MemoryWait returns what a publisher must wait for while the memory is short, and otherwise nil.
func (l *Guard) MemoryWait() func(context.Context) error {
	if !l.MemoryShort() {
		return nil
	}
	return l.wait
}

// wait returns when the memory is no longer short.
func (l *Guard) wait(ctx context.Context) error {
	l.met.paused.Inc()
	defer l.met.paused.Dec()
	l.mu.Lock()
	open := l.open
	l.mu.Unlock()
	select {
	case <-open:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-l.Ctx.Done():
		return context.Cause(l.Ctx)
	}
}

// pause makes publishers wait, or lets them go on.
func (l *Guard) pause(on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case <-l.open:
		if on {
			l.open = make(chan struct{})
		}
	default:
		if !on {
			close(l.open)
		}
	}
}
