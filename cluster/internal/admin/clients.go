package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// clientAt is a connected client, with the node that it is connected to.
type clientAt struct {
	node string
	session.ClientInfo
}

func (c *clientAt) info() view.ClientInfo {
	return c.withTraffic(view.ClientInfo{
		ClientID: c.ClientID, Node: c.node, Username: c.Username, Peer: c.Peer, Transport: c.Transport, MQTTVersion: c.version(),
		CleanStart: c.CleanStart, KeepaliveS: int(c.KeepAliveS), ConnectedAt: c.ConnectedAt.UTC(), Listener: c.Listener,
	})
}

// version is 3.1, 3.1.1 or 5. It is empty for a Kafka connection, although the session server stores 5.
func (c *clientAt) version() string {
	if isKafka(c.Transport) {
		return ""
	}
	return strings.TrimSuffix(c.Version.String(), ".0")
}

// clientQuery asks a node for its clients: a page, or one.
type clientQuery struct {
	Tenant string `json:"tenant,omitempty"`
	After  string `json:"after,omitempty"`
	Limit  int    `json:"limit,omitempty"`
	ID     string `json:"id,omitempty"`
	// IDs asks for several clients.
	IDs []string `json:"ids,omitempty"`
	// Kick closes the connection of ID with this reason code.
	Kick byte `json:"kick,omitempty"`
	// Epoch limits Kick to a connection with this epoch or an older one. 0 means any.
	Epoch uint64 `json:"epoch,omitempty"`
	// Move disconnects clients for a rebalance.
	Move *session.Move `json:"move,omitempty"`
}

// clientPage is the answer to a clientQuery.
type clientPage struct {
	Items  []session.ClientInfo `json:"items,omitempty"`
	Kicked bool                 `json:"kicked,omitempty"`
	Moved  int                  `json:"moved,omitempty"`
	// Busy means that no client was moved, because the node is overloaded.
	Busy bool `json:"busy,omitempty"`
}

func (ad *Admin) answerClients(ctx context.Context, body []byte) ([]byte, error) {
	var q clientQuery
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, wire.ErrMalformed
	}
	if q.Limit > 0 {
		done, err := ad.lists.take(ctx)
		if err != nil {
			return nil, err
		}
		defer done()
	}
	return json.Marshal(ad.localClients(&q))
}

func (ad *Admin) localClients(q *clientQuery) *clientPage {
	key := sessionKey(q.Tenant, q.ID)
	switch {
	case q.Move != nil && ad.Admission.Congested():
		return &clientPage{Busy: true}
	case q.Move != nil:
		return &clientPage{Moved: ad.server.SendAway(*q.Move)}
	case q.Kick != 0:
		epoch := q.Epoch
		if epoch == 0 {
			epoch = math.MaxUint64
		}
		return &clientPage{Kicked: ad.server.Kick(key, epoch, mqtt.ReasonCode(q.Kick))}
	case q.ID != "":
		if info, ok := ad.server.Client(key); ok {
			return &clientPage{Items: []session.ClientInfo{info}}
		}
		return &clientPage{}
	case len(q.IDs) > 0:
		page := new(clientPage)
		for _, id := range q.IDs[:min(len(q.IDs), sessionPageMax)] {
			if info, ok := ad.server.Client(sessionKey(q.Tenant, id)); ok {
				page.Items = append(page.Items, info)
			}
		}
		return page
	default:
		return &clientPage{Items: ad.server.Clients(q.Tenant, q.After, min(q.Limit, sessionPageMax))}
	}
}

func (ad *Admin) clientsOf(ctx context.Context, node string, q clientQuery) (*clientPage, error) {
	q.Tenant = view.TenantOf(ctx)
	if node == ad.NodeID {
		if q.Limit > 0 {
			done, err := ad.lists.take(ctx)
			if err != nil {
				return nil, err
			}
			defer done()
		}
		return ad.localClients(&q), nil
	}
	return ask.JSON[clientPage](ctx, ad.peers, node, wire.AskClients, q, local.ErrUnreachable)
}

// ClientList lists the connected clients of all nodes that are up, in the order of node, then client id. It
// fails if a node does not answer. With q.Stale it leaves that node out instead.
func (ad *Admin) ClientList(ctx context.Context, q view.Query) (view.Page[view.ClientInfo], error) {
	page := view.Page[view.ClientInfo]{Count: ad.counts(ctx).Clients}
	items, next, err := ad.clientsFrom(ctx, q)
	for i := range items {
		page.Items = append(page.Items, items[i].info())
	}
	page.Next = next
	return page, err
}

func (ad *Admin) clientsFrom(ctx context.Context, o view.Query) (items []clientAt, next string, err error) {
	from, after, _ := strings.Cut(o.After, "/")
	for _, id := range ad.groups.NodesUp() {
		if id < from {
			continue
		}
		if id != from {
			after = ""
		}
		for {
			p, err := ad.clientsOf(ctx, id, clientQuery{After: after, Limit: min(o.Limit-len(items)+1, sessionPageMax)})
			if err != nil {
				if o.Stale {
					break
				}
				return nil, "", err
			}
			for i := range p.Items {
				if len(items) == o.Limit {
					last := &items[len(items)-1]
					return items, last.node + "/" + last.ClientID, nil
				}
				items = append(items, clientAt{id, p.Items[i]})
				after = p.Items[i].ClientID
			}
			if len(p.Items) == 0 || len(items) < o.Limit {
				break
			}
		}
	}
	return items, "", nil
}

// ClientOf finds a connected client wherever it is. An error means that it was
// not found, and that not every node could be asked.
func (ad *Admin) ClientOf(ctx context.Context, clientID string) (view.ClientInfo, bool, error) {
	c, ok, err := ad.findClient(ctx, clientID)
	if !ok {
		return view.ClientInfo{}, false, err
	}
	return c.info(), true, nil
}

func (ad *Admin) findClient(ctx context.Context, clientID string) (clientAt, bool, error) {
	var out []clientAt
	err := ad.askClients(ctx, clientQuery{ID: clientID}, func(node string, p *clientPage) {
		for _, c := range p.Items {
			out = append(out, clientAt{node, c})
		}
	})
	if len(out) == 0 {
		return clientAt{}, false, err
	}
	// During a takeover two nodes have a connection. The one with the newer epoch counts.
	slices.SortFunc(out, func(a, b clientAt) int { return cmp.Compare(b.Epoch, a.Epoch) })
	return out[0], true, nil
}

// KickClient closes the connection of a client wherever it is, with a reason
// code of DISCONNECT.
func (ad *Admin) KickClient(ctx context.Context, clientID string, reason byte) (node string, ok bool, err error) {
	err = ad.askClients(ctx, clientQuery{ID: clientID, Kick: reason}, func(at string, p *clientPage) {
		if p.Kicked {
			node = at
		}
	})
	if node != "" {
		return node, true, nil
	}
	return "", false, err
}

// askClients asks every node at the same time. fn is not called concurrently.
func (ad *Admin) askClients(ctx context.Context, q clientQuery, fn func(node string, p *clientPage)) error {
	var failed error
	ad.eachNodeUp(func(id string) func() {
		p, err := ad.clientsOf(ctx, id, q)
		return func() {
			if err != nil {
				failed = err
				return
			}
			fn(id, p)
		}
	})
	return failed
}

// EndSession ends a session and disconnects its client. It returns after the commit, and reports whether the
// session existed.
func (ad *Admin) EndSession(ctx context.Context, clientID string) (bool, error) {
	for {
		p, err := ad.sessionsOf(ctx, sessionQuery{ID: clientID})
		switch {
		case err != nil && ad.lease.Held() && local.Sleep(ctx, lane.Retry) == nil:
			continue // the shard elects a leader
		case err != nil:
			return false, err
		case len(p.Items) == 0:
			return false, nil
		}
		// The command names the current epoch, because a lane may deliver it very late. By then the operator
		// may have ended the session through another node, and the client may have a new session.
		code, err := ad.endEpoch(ctx, clientID, p.Items[0].Epoch)
		if err != nil {
			return false, err
		}
		if code != command.StaleEpoch { // else the client has connected since
			return code == command.OK, nil
		}
	}
}
