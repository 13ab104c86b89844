package offline

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/form"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/report"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/setting"
	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// Inspection is the data directory of a stopped node, to be looked at. It changes nothing.
type Inspection struct {
	dir   string
	ident *form.Identity
	off   *raftfsm.Offline
}

// Inspect opens a directory. Errors as of raftfsm.OpenOffline, and ErrIdentity.
func Inspect(dir string, lg *zap.Logger) (*Inspection, error) {
	if _, err := os.Stat(form.IdentityPath(dir)); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %s has no node.json", raftfsm.ErrNoData, dir)
	}
	ident, err := form.Load(dir, "")
	if err != nil {
		return nil, err
	}
	off, err := raftfsm.OpenOffline(dir, lg)
	if err != nil {
		return nil, err
	}
	return &Inspection{dir: dir, ident: ident, off: off}, nil
}

// Close gives the directory free.
func (in *Inspection) Close() error { return in.off.Close() }

// ReplicaReport is what the files of a replica say. Its JSON is a contract.
type ReplicaReport struct {
	Node       string `json:"node"`
	Cluster    string `json:"cluster_id"`
	Group      uint32 `json:"group"`
	Kind       string `json:"kind"`
	Term       uint64 `json:"term"`
	VoteTerm   uint64 `json:"vote_term"`
	VotedFor   string `json:"voted_for"`
	FirstIndex uint64 `json:"first_index"`
	LastIndex  uint64 `json:"last_index"`
	LastTerm   uint64 `json:"last_term"`
	// MarkIndex is the index below which neither log nor snapshot may end, TailIndex what was noted last as
	// durable.
	MarkIndex uint64 `json:"mark_index"`
	TailIndex uint64 `json:"tail_index"`
	// Members are those of the newest configuration, which stands at ConfigurationIndex.
	Members            []MemberReport  `json:"members"`
	ConfigurationIndex uint64          `json:"configuration_index"`
	Snapshot           *SnapshotReport `json:"snapshot"`
	// StateIndex is the last entry that the state database holds. Generation counts installed snapshots.
	StateIndex uint64 `json:"state_index"`
	Generation uint32 `json:"generation"`
	StateKeys  int    `json:"state_keys"`
	StateBytes int64  `json:"state_bytes"`
	// Incoming says that a snapshot was being received when the node stopped.
	Incoming bool `json:"incoming"`
}

// MemberReport is a member of a group.
type MemberReport struct {
	ID    string `json:"id"`
	Voter bool   `json:"voter"`
	// Site and Epoch are set for a voter in a group that uses sites.
	Site  string `json:"site,omitempty"`
	Epoch uint64 `json:"epoch,omitempty"`
}

// SnapshotReport is the marker of a snapshot.
type SnapshotReport struct {
	Index              uint64         `json:"index"`
	Term               uint64         `json:"term"`
	ConfigurationIndex uint64         `json:"configuration_index"`
	Members            []MemberReport `json:"members"`
}

// Groups are the groups of the directory.
func (in *Inspection) Groups() ([]uint32, error) { return in.off.Groups() }

func (in *Inspection) group(id uint32) (*raftfsm.OfflineGroup, error) {
	ids, err := in.off.Groups()
	if err != nil {
		return nil, err
	}
	for _, have := range ids {
		if have == id {
			return in.off.Group(id, id == 0)
		}
	}
	return nil, fmt.Errorf("%w: node %s has no replica of group %d; it has %v", raftfsm.ErrNoData, in.ident.NodeID, id, ids)
}

// Replica reports one replica.
func (in *Inspection) Replica(id uint32) (ReplicaReport, error) {
	g, err := in.group(id)
	if err != nil {
		return ReplicaReport{}, err
	}
	f := &g.Replica
	out := ReplicaReport{
		Node: in.ident.NodeID, Cluster: in.ident.ClusterID(), Group: id, Kind: kindOf(id), Term: f.Term, VoteTerm: f.VoteTerm, VotedFor: f.VotedFor,
		FirstIndex: f.First, LastIndex: f.Last, LastTerm: f.LastTerm, MarkIndex: f.Mark, TailIndex: f.TailLast,
		StateIndex: max(f.StateIndex, f.Applied()), Generation: f.Generation, Incoming: f.Incoming,
	}
	if s := f.Snapshot; s != nil {
		out.Snapshot = &SnapshotReport{Index: s.Index, Term: s.Term, ConfigurationIndex: s.ConfigurationIndex, Members: memberReports(s.Members, s.Voters)}
	}
	members, at, err := g.Members()
	if err != nil {
		return out, err
	}
	voters, err := g.Voters()
	if err != nil {
		return out, err
	}
	out.Members, out.ConfigurationIndex = memberReports(members, voters), at
	out.StateKeys, out.StateBytes, err = g.Keys()
	return out, err
}

func kindOf(group uint32) string {
	if group == 0 {
		return "control"
	}
	return "shard"
}

func memberReports(list []raftfsm.Member, voters quorum.Config) []MemberReport {
	out := make([]MemberReport, len(list))
	for i, m := range list {
		v, _ := voters.Voter(m.ID)
		out[i] = MemberReport{ID: m.ID, Voter: m.Voter, Site: v.Site, Epoch: v.Epoch}
	}
	return out
}

// Log gives the entries in [from, to] of a replica to fn until fn answers false; to 0 is the end. Payloads
// are in them only if wanted.
func (in *Inspection) Log(id uint32, from, to uint64, payloads bool, fn func(EntryReport) bool) error {
	g, err := in.group(id)
	if err != nil {
		return err
	}
	return g.Entries(from, to, func(e *raftfsm.LogEntry) bool { return fn(reportEntry(e, payloads)) })
}

// Control loads the control group as the replica has it.
func (in *Inspection) Control(stored bool) (*state.ControlView, error) {
	g, err := in.group(0)
	if err != nil {
		return nil, err
	}
	m := controlMachine{state.NewControl()}
	if err := loadReplica(g, m, stored); err != nil {
		return nil, err
	}
	return m.View(), nil
}

// Shard loads a shard as the replica has it: with the entries of its log that are behind the state applied,
// or as stored.
func (in *Inspection) Shard(id uint32, stored bool) (*state.Shard, error) {
	g, err := in.group(id)
	if err != nil {
		return nil, err
	}
	v := &state.ControlView{Settings: in.ident.Settings}
	if len(v.Settings) == 0 {
		if v, err = in.Control(false); err != nil {
			return nil, err
		}
	}
	m := state.NewShard(id, state.Options{Settings: setting.Formed(v)})
	if err := loadReplica(g, shardMachine{m}, stored); err != nil {
		return nil, err
	}
	return m, nil
}

func loadReplica(g *raftfsm.OfflineGroup, m raftfsm.Machine, stored bool) error {
	if stored {
		return m.Load(g.Store())
	}
	_, err := g.Load(m)
	return err
}

// ShardOf is the shard of a client id, a topic, or a share's whole filter. The slots are those of the control
// group here.
func (in *Inspection) ShardOf(key string) (uint32, error) {
	v, err := in.Control(false)
	if err != nil {
		return 0, err
	}
	return v.Shard(router.Slot("", key)), nil
}

// ShardFor loads the shard that has a key. Until the child of a split is cut, and for as long as the parent is
// not, the parent's replica has the key.
func (in *Inspection) ShardFor(key string, stored bool) (*state.Shard, error) {
	v, err := in.Control(false)
	if err != nil {
		return nil, err
	}
	slot := router.Slot("", key)
	m, err := in.Shard(v.Shard(slot), stored)
	if s := v.Split; err == nil && s != nil && s.Parent == m.ID() && !m.Split().Slots.Contains(slot) {
		// The parent is cut, and the control group here has not seen the commit.
		v = v.AfterSplit(s)
		m, err = in.Shard(s.Child, stored)
	}
	if err == nil && !m.IsCopy() && m.Generation() >= v.Generation(m.ID()) {
		return m, nil
	}
	if parent := v.Parent(v.Shard(slot)); parent != 0 {
		if p, err := in.Shard(parent, stored); err == nil && p.Split().Slots.Contains(slot) {
			return p, nil
		}
	}
	if err == nil && !stored && m.IsCopy() {
		// Only this copy has the key, and a copy serves no reads. Cut it in memory, as its leader will.
		r := v.Range(m.ID())
		cut := command.AppendShardSplit(nil, &command.ShardSplit{
			Step: command.SplitCut, Force: true, Generation: r.Generation, Slots: command.SlotRange{From: r.From, To: r.To},
		})
		_, _, err = m.Apply(m.Applied()+1, command.BuildEntry(nil, &command.Header{}, command.AppendBatch(nil, &command.BatchHeader{}, cut)))
	}
	return m, err
}

// InspectSession is a session of a loaded shard as operators see it, with its subscriptions and up to peek
// messages of its inbox.
func InspectSession(m *state.Shard, clientID string, peek int) (st view.Session, subs []view.Subscription, inbox []report.Message, ok bool, err error) {
	info, ok := m.Session(command.SessionKey{ClientID: clientID})
	if !ok {
		return st, nil, nil, false, nil
	}
	st = report.Session(m.ID(), &info)
	st.Inflight = report.Inflight(m, &info)
	st.AwaitingPubrel, st.OldestMessageAt, st.Will = info.AwaitingRelease, report.Time(info.OldestAt), report.Will(info.Will)
	if peek > 0 {
		inbox, err = report.Inbox(m, &info, peek)
	}
	return st, report.Subscriptions(m, "", clientID), inbox, true, err
}

// InspectShare is a share of a loaded shard by its whole filter.
func InspectShare(m *state.Shard, filter string) (view.Share, bool) {
	for after := ""; ; {
		page := report.Shares(m, m.ID(), after, report.SharePageMax)
		for i := range page.Items {
			if s := page.Items[i]; "$share/"+s.Name+"/"+s.Filter == filter || s.Name == filter {
				return withPartitions(m, s, page.Cursors[i]), true
			}
		}
		if !page.More || len(page.Items) == 0 {
			return view.Share{}, false
		}
		after = page.Cursors[len(page.Cursors)-1]
	}
}

// InspectRetained is one retained message of a loaded shard.
func InspectRetained(m *state.Shard, topic string) (view.Retained, []byte, bool, error) {
	page, err := m.Retained(state.RetainedQuery{Filter: topic, Limit: 1})
	if err != nil || len(page.Items) == 0 {
		return view.Retained{}, nil, false, err
	}
	kept := &page.Items[0]
	msg := kept.Msg
	for part := uint32(0); uint64(len(msg.Payload)) < msg.Body.Size; part++ {
		data, err := m.BodyPart(msg.Body.ID, part)
		if err != nil {
			return view.Retained{}, nil, false, err
		}
		msg.Payload = append(msg.Payload, data...)
	}
	msg.Body = command.Body{}
	return view.Retained{
		Topic: string(msg.Topic), QoS: msg.QoS, PayloadBytes: msg.PayloadSize(), StoredAt: report.Time(kept.StoredAt), ExpiresAt: report.Time(kept.ExpiresAt),
	}, msg.Payload, true, nil
}
