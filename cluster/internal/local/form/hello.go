package form

import (
	"encoding/json"
	"net"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm"
)

// HelloServer answers hellos with what this node has agreed to. It does so long
// after the cluster was formed, too, because a late member has to learn of it.
type HelloServer struct {
	// Admit answers a node that wants to join. It must be set before the port accepts connections.
	Admit func(*Hello) Hello
	// Recollect answers a node that comes back; from is the address from which
	// it called. It must be set when Admit is.
	Recollect func(h *Hello, from string) *Recollection
	// Report answers a survey. It may be nil.
	Report func(*Hello) any
	// Secret is the secret that founders share, "" for none.
	Secret string

	mu   sync.Mutex
	last Hello // guarded by mu
}

// Set changes what the server tells others of this node.
func (h *HelloServer) Set(v Hello) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last = v
}

// Get is what the server tells others of this node.
func (h *HelloServer) Get() Hello {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last
}

// Serve answers one hello, and closes the connection. from is the node that the port has let in. The
// hello must come from that node, because a certificate for one node proves nothing for another.
func (h *HelloServer) Serve(conn net.Conn, from string) {
	defer conn.Close()
	if conn.SetDeadline(time.Now().Add(HelloTimeout)) != nil {
		return
	}
	asked, err := readHello(conn)
	if err != nil || asked.Self.ID != from {
		return
	}
	if asked.Survey && h.Report != nil {
		_ = json.NewEncoder(conn).Encode(h.Report(&asked)) // the asker counts this node as silent
		return
	}
	answer := h.Get()
	if (asked.Joining || asked.Ephemeral != nil) && h.Admit != nil {
		answer = h.Admit(&asked)
	}
	if asked.Back != nil && h.Recollect != nil {
		answer.Known = h.Recollect(&asked, conn.RemoteAddr().String())
	}
	answer.Proof = answer.prove(h.Secret, asked.Nonce)
	_ = json.NewEncoder(conn).Encode(answer) // the asker retries
}

// Returning is what a node that comes back says of itself in a hello.
type Returning struct {
	// Run tells this process from others with the same identity.
	Run string `json:"run"`
	// Enter says that the process was let in. From now on it is the node, and no earlier process is.
	Enter bool `json:"enter,omitempty"`
}

// Recollection is what another node remembers of the one that comes back.
type Recollection struct {
	Groups map[uint32]raftfsm.Standing `json:"groups,omitempty"`
	// Twin is the address at which another process of the same node answers, "" if none does.
	Twin string `json:"twin,omitempty"`
	// Unsure says that nothing answers at the node's earlier address. The
	// earlier process may still hold a lease, so the node must ask again.
	Unsure bool `json:"unsure,omitempty"`
}
