package form

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

const (
	// helloEvery is how often a forming node asks the others.
	helloEvery = 250 * time.Millisecond
	// unchangedRounds is for how many rounds a node must see the same nodes, if
	// there are more of them than it takes to form a cluster.
	unchangedRounds = 8
	// HelloTimeout bounds one exchange. Nodes that form a cluster answer from memory.
	HelloTimeout = 2 * time.Second
	// helloMaxBytes bounds a hello. The longest part of one is a list of some dozen members.
	helloMaxBytes = 64 << 10
)

// Hello is what nodes tell each other before they share a cluster id. Each side
// sends one line of JSON, on a connection of kind "join".
type Hello struct {
	Self   Member     `json:"self"`
	Expect int        `json:"expect"`
	Agreed *Agreement `json:"agreed,omitempty"`
	Formed bool       `json:"formed"`
	// Joining asks for admission to a cluster that exists, and Token is the permission. The answer has
	// Admitted and the members in Agreed. Or it has Refused, the reason why asking again will not help.
	Joining  bool   `json:"joining,omitempty"`
	Token    string `json:"token,omitempty"`
	Admitted bool   `json:"admitted,omitempty"`
	Refused  string `json:"refused,omitempty"`
	// FeatureLevel is the highest level that a joining node supports.
	FeatureLevel uint32 `json:"feature_level,omitempty"`
	// Ephemeral is the request of an ephemeral gateway. Besides the answers to Joining, it can get Wait, the
	// reason why it must ask again later, or Forgotten.
	Ephemeral *Ephemeral `json:"ephemeral,omitempty"`
	Wait      string     `json:"wait,omitempty"`
	Forgotten bool       `json:"forgotten,omitempty"`
	// Nonce is random and belongs to a question; Proof in the answer shows that
	// the answer is for it (founders.go).
	Nonce string `json:"nonce,omitempty"`
	Proof string `json:"proof,omitempty"`
	// Back is what a node says of itself that was in the cluster before. Known
	// is what the other node remembers of it.
	Back  *Returning    `json:"back,omitempty"`
	Known *Recollection `json:"known,omitempty"`
	// Survey asks for a report on the node's replicas, which takes the place of its hello.
	Survey bool `json:"survey,omitempty"`
}

// Formation makes one cluster out of N empty nodes.
//
// One rule prevents two clusters: a node agrees to one list of members only, and writes it down before
// it says so. A list is complete when each of its members was seen to have agreed to it. So two lists
// that share a member cannot both become complete, and with fewer than 2N nodes any two lists share one.
//
// A name in --join can stand for more nodes at any moment. While the names
// stand for 2N nodes or more, or a lookup fails, a node agrees to nothing new.
type Formation struct {
	Cfg      *local.Config
	Identity *Identity
	Self     Member
	Log      *zap.Logger
	Seeds    *Seeds
	Dial     HelloDialer
	// ClusterID is the cluster that the certificates name, "" without certificates.
	ClusterID string
	// VoterOrder sorts the ids of a new list of members, best voters first. If it is nil, they are sorted by id.
	VoterOrder func([]command.Node) []command.NodeID
	// doubted are the nodes that were reported because they gave no proof.
	doubted map[string]bool
	// candidates are the addresses that the last lookup found.
	candidates candidates
	// listed says that this node has found itself among the candidates.
	listed bool
	// twin is the address of another node with this node's id, "" if none
	// answered in this round. namesake is the last one that was reported.
	twin, namesake string
	// met are the addresses at which a node without a cluster has answered.
	met map[string]bool
	// possible are the nodes that could be members. unchanged is for how many rounds they have been the same.
	possible  []Member
	unchanged int
}

// Run returns once the node belongs to a cluster, and its identity says so. h answers other nodes meanwhile.
func (f *Formation) Run(ctx context.Context, h *HelloServer) error {
	switch {
	case len(f.Cfg.Join) > 0 && f.Cfg.BootstrapExpect == 0:
		return f.join(ctx, h)
	case len(f.Cfg.Join) == 0:
		return f.formAlone()
	}
	seen := map[string]Hello{}
	tick := time.NewTicker(helloEvery)
	defer tick.Stop()
	lastReport := 0
	for {
		// A node that has agreed keeps its word. Any other may be gone, and replaced by a new one.
		maps.DeleteFunc(seen, func(_ string, p Hello) bool { return p.Agreed == nil })
		f.twin = ""
		addrs := f.lookup(ctx)
		for i := 0; i < len(addrs); i++ {
			nonce := RandomHex(16)
			peer, err := f.ask(ctx, addrs[i], nonce)
			if errors.Is(err, transport.ErrRemoved) {
				return fmt.Errorf("%w: node %s was removed from the cluster of %s, and its ID cannot be reused: start with a different --node-id, or with a certificate for a different ID",
					local.ErrIdentity, f.Identity.NodeID, addrs[i])
			}
			f.compare(addrs[i], &peer, err)
			if err != nil || !f.believe(&peer, nonce) && !f.late(&peer) {
				continue
			}
			if peer.Self.ID == f.Identity.NodeID {
				f.meetNamesake(peer.Self.Addr)
				continue
			}
			seen[peer.Self.ID] = peer
			if at := peer.Agreed.addrOf(f.Identity.NodeID); at != "" && at != f.Self.Addr && !slices.Contains(addrs, at) {
				addrs = append(addrs, at) // this node before it moved, or another one
			}
			if f.Identity.Agreed == nil && peer.Formed && peer.Agreed != nil && !peer.Agreed.has(f.Identity.NodeID) {
				return f.join(ctx, h) // there is a cluster: this node is late, or an addition
			}
		}
		if f.findsSurvivor(ctx, seen) {
			return f.join(ctx, h)
		}
		if n := len(seen) + 1; n != lastReport {
			lastReport = n
			f.Log.Info("waiting for the initial members to bootstrap the cluster", zap.String("event", "node.joining"), zap.Int("seen", n), zap.Int("expect", f.Cfg.BootstrapExpect), zap.Bool("listed", f.listed))
		}
		done, err := f.step(seen)
		if err != nil {
			return err
		}
		h.Set(f.Hello())
		if done {
			return nil
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		}
	}
}

// lookup returns the addresses to ask in this round.
func (f *Formation) lookup(ctx context.Context) []string {
	before := f.candidates.nodes
	f.candidates = f.Seeds.Lookup(ctx)
	if n := f.candidates.nodes; f.tooMany() && n != before {
		f.Log.Warn("--join resolves to so many addresses that two clusters could form: waiting until there are fewer, or until one of them is in a cluster",
			zap.String("event", "node.joining"), zap.Int("addresses", n), zap.Int("most", 2*f.Cfg.BootstrapExpect-1))
	}
	return f.candidates.Addrs
}

// meetNamesake handles an answer from a node with this node's id. It is this node itself, or
// another one that was given the same id. Two such nodes would be one member, and vote twice.
func (f *Formation) meetNamesake(addr string) {
	if addr == f.Self.Addr {
		f.listed = true
		return
	}
	f.twin = addr
	if f.namesake != addr {
		f.namesake = addr
		f.Log.Warn("another node has the same ID: waiting until it stops; give each node its own --node-id, or omit the flag",
			zap.String("event", "node.joining"), zap.String("addr", addr))
	}
}

// tooMany reports whether there may be so many nodes that two clusters could form.
func (f *Formation) tooMany() bool { return f.candidates.nodes >= 2*f.Cfg.BootstrapExpect }

// mayAgree reports whether it is safe to agree to a new list of members. A node that forms
// a cluster alone has nobody to contradict it, so it must have found itself in --join.
func (f *Formation) mayAgree() bool {
	return !f.tooMany() && !f.candidates.partial && f.twin == "" && (f.Cfg.BootstrapExpect > 1 || f.listed)
}

// formAlone forms a cluster of one.
func (f *Formation) formAlone() error {
	f.Identity.Agreed = &Agreement{ClusterID: f.newClusterID(), Members: []Member{f.Self}}
	f.Identity.Formed = true
	return f.Identity.Save(f.Cfg.DataDir)
}

// step looks at the answers of this round, and takes at most one step that is
// written down. It reports whether the cluster is formed.
func (f *Formation) step(seen map[string]Hello) (formed bool, err error) {
	if f.Identity.Agreed == nil {
		if err := f.refuseFormed(seen); err != nil {
			return false, err
		}
		list := f.choose(seen)
		if list == nil {
			return false, nil
		}
		f.Identity.Agreed = list
		if err := f.Identity.Save(f.Cfg.DataDir); err != nil {
			return false, err
		}
	}
	for _, m := range f.Identity.Agreed.Members {
		if m.ID == f.Identity.NodeID {
			continue
		}
		peer, ok := seen[m.ID]
		if !ok || peer.Agreed == nil || peer.Agreed.ClusterID != f.Identity.Agreed.ClusterID {
			return false, nil
		}
		if peer.Formed {
			break // somebody saw all members agree
		}
	}
	f.Identity.Formed = true
	return true, f.Identity.Save(f.Cfg.DataDir)
}

// refuseFormed ends the start if a formed cluster counts this node among its founders, but this data
// directory never agreed. The disk was lost then, and with it votes that the node may have cast (I25).
// There is no other explanation, because a cluster is formed only when all founders have agreed.
func (f *Formation) refuseFormed(seen map[string]Hello) error {
	for _, id := range slices.Sorted(maps.Keys(seen)) {
		p := seen[id]
		if p.Formed && p.Agreed != nil && p.Agreed.has(f.Identity.NodeID) {
			return fmt.Errorf("%w: node %s is an initial member of cluster %s, but this data directory is empty: check --data-dir and that the volume is mounted. If its disk was lost, move this directory aside and start it with a different --node-id, or with a certificate for a different ID", local.ErrIdentity, f.Identity.NodeID, p.Agreed.ClusterID)
		}
	}
	return nil
}

// choose returns the list to agree to, or nil. It is a list that names this node and to which
// another node has agreed. If there is none, the node with the smallest id makes a new one.
func (f *Formation) choose(seen map[string]Hello) *Agreement {
	if !f.mayAgree() {
		return nil
	}
	members := []Member{f.Self}
	for _, id := range slices.Sorted(maps.Keys(seen)) {
		p := seen[id]
		if p.Agreed != nil {
			if p.Agreed.has(f.Identity.NodeID) {
				return p.Agreed
			}
			continue // agreed to a list without this node
		}
		if p.Expect == f.Cfg.BootstrapExpect {
			members = append(members, p.Self)
		}
	}
	slices.SortFunc(members, func(a, b Member) int { return strings.Compare(a.ID, b.ID) })
	n := f.Cfg.BootstrapExpect
	if len(members) < n || max(len(members), f.candidates.nodes) > n && !f.settled(members) {
		return nil
	}
	members = members[:n] // the others join
	if members[0].ID != f.Identity.NodeID {
		return nil // the smallest id proposes
	}
	return f.propose(members)
}

// settled reports whether the same nodes have been there for some rounds. While more nodes come up than the
// cluster needs, each sees different ones first. They could agree to lists of which none is ever complete.
func (f *Formation) settled(members []Member) bool {
	if !slices.EqualFunc(f.possible, members, func(a, b Member) bool { return a.ID == b.ID }) {
		f.possible, f.unchanged = members, 0
	}
	f.unchanged++
	return f.unchanged > unchangedRounds
}

// Hello is what this node tells others now.
func (f *Formation) Hello() Hello {
	h := Hello{Self: f.Self, Expect: f.Cfg.BootstrapExpect, Formed: f.Identity.Formed}
	if f.Identity.Agreed != nil {
		copied := *f.Identity.Agreed
		h.Agreed = &copied
	}
	return h
}

func (f *Formation) ask(ctx context.Context, addr, nonce string) (Hello, error) {
	say := f.Hello()
	say.Nonce = nonce
	return f.Dial.Say(ctx, addr, say)
}

// HelloDialer opens a connection for one hello.
type HelloDialer func(ctx context.Context, addr string) (net.Conn, error)

// Say sends a hello to an address, and returns the answer.
func (dial HelloDialer) Say(ctx context.Context, addr string, h Hello) (Hello, error) {
	ctx, cancel := context.WithTimeout(ctx, HelloTimeout)
	defer cancel()
	conn, err := dial(ctx, addr)
	if err != nil {
		return Hello{}, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(HelloTimeout)); err != nil {
		return Hello{}, err
	}
	if err := json.NewEncoder(conn).Encode(h); err != nil {
		return Hello{}, err
	}
	return readHello(conn)
}

func readHello(r io.Reader) (Hello, error) {
	var h Hello
	if err := json.NewDecoder(io.LimitReader(r, helloMaxBytes)).Decode(&h); err != nil {
		return Hello{}, fmt.Errorf("read hello: %w", err)
	}
	if h.Self.ID == "" {
		return Hello{}, errors.New("read hello: the node ID is missing")
	}
	return h, nil
}
