package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// DefaultTopic begins with $, so that subscribers of # receive no probes.
const DefaultTopic = "$probe"

const (
	// sessionExpiry is the number of seconds after which the broker deletes the session of a failed probe.
	sessionExpiry = 30
	// perNode limits the concurrent probes through one node.
	perNode = 8
)

// Node is a node's ID and the URL of one of its listeners.
type Node struct{ ID, URL string }

// Shard is a shard with its range of slots.
type Shard struct {
	ID          uint32
	first, last uint16
}

// Shards returns the shards among the groups of a status.
func Shards(groups []view.Group) (out []Shard) {
	for _, g := range groups {
		if g.FirstSlot != nil && g.LastSlot != nil && *g.FirstSlot <= *g.LastSlot && *g.LastSlot < router.Slots {
			out = append(out, Shard{ID: g.ID, first: *g.FirstSlot, last: *g.LastSlot})
		}
	}
	return out
}

// ClientID returns a random client ID whose session is stored in the shard.
func (s Shard) ClientID(tenantID string) string {
	for {
		id := fmt.Sprintf("flotilla-probe-%016x", rand.Uint64())
		if slot := router.Slot(tenantID, id); s.first <= slot && slot <= s.last {
			return id
		}
	}
}

// Prober holds what all probes of a cluster have in common.
type Prober struct {
	// Login has the credentials and the TLS configuration.
	Login mqttc.Options
	// TenantID is the ID of the tenant that Login selects. It is empty for the default tenant.
	TenantID string
	// Topic is the prefix of the topics, to which a probe adds its client ID. The default is DefaultTopic.
	Topic string
	// Timeout limits each probe.
	Timeout time.Duration
}

// Result is the outcome of one probe.
type Result struct {
	Node  Node
	Shard uint32
	// Took is the time until the message arrived or the probe failed.
	Took time.Duration
	// Err begins with the step that failed.
	Err error
}

// All probes every shard through every node, and returns the results by node and shard. A node that denies the
// first probe gets no others, because repeated login failures would throttle the caller's address.
func (p *Prober) All(ctx context.Context, nodes []Node, shards []Shard) []Result {
	results := make([]Result, len(nodes)*len(shards))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			own, slots := results[i*len(shards):], make(chan struct{}, perNode)
			for j, s := range shards {
				switch {
				case j == 0:
					own[j] = p.One(ctx, n, s)
				case errors.Is(own[0].Err, ErrDenied):
					own[j] = Result{Node: n, Shard: s.ID, Err: own[0].Err}
				default:
					slots <- struct{}{}
					wg.Go(func() { own[j] = p.One(ctx, n, s); <-slots })
				}
			}
		})
	}
	wg.Wait()
	return results
}

// One probes one shard through one node.
func (p *Prober) One(ctx context.Context, n Node, s Shard) Result {
	ctx, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	o := p.Login
	o.URL, o.ClientID, o.Version, o.SessionExpiry = n.URL, s.ClientID(p.TenantID), mqtt.V5, sessionExpiry
	arrived := make(chan struct{})
	signal := sync.OnceFunc(func() { close(arrived) })
	o.OnMessage = func(_ *mqttc.Client, m *mqtt.Publish) {
		if string(m.Payload) == o.ClientID {
			signal()
		}
	}
	began, step := time.Now(), "connect"
	c, err := mqttc.Dial(ctx, o)
	if err == nil {
		defer deleteSession(ctx, c)
		step, err = exchange(ctx, c, cmp.Or(p.Topic, DefaultTopic)+"/"+o.ClientID, arrived)
	}
	var refused *mqttc.RefusedError
	switch {
	case errors.As(err, &refused) && denies(refused.Code):
		err = fmt.Errorf("login: %w: %w", ErrDenied, err)
	case errors.Is(err, context.DeadlineExceeded):
		err = fmt.Errorf("%s: timed out after %v", step, p.Timeout)
	case err != nil:
		err = fmt.Errorf("%s: %w", step, err)
	}
	return Result{Node: n, Shard: s.ID, Took: time.Since(began), Err: err}
}

// exchange sends the client a message through its own subscription. It returns the last step that it began.
func exchange(ctx context.Context, c *mqttc.Client, topic string, arrived <-chan struct{}) (step string, _ error) {
	codes, err := c.Subscribe(ctx, mqtt.SubscribeFilter{Filter: topic, QoS: 1})
	for _, code := range codes {
		err = cmp.Or(err, refusal(code))
	}
	if err != nil {
		return "subscribe", err
	}
	ack, err := c.Publish(ctx, &mqtt.Publish{Topic: []byte(topic), Payload: []byte(c.ClientID()), QoS: 1})
	if err = cmp.Or(err, refusal(ack.Code)); err != nil {
		return "publish", err
	}
	select {
	case <-arrived:
	case <-c.Done():
		err = c.Err()
	case <-ctx.Done():
		err = ctx.Err()
	}
	return "receive", err
}

func denies(code mqtt.ReasonCode) bool {
	return code == mqtt.BadUserNameOrPassword || code == mqtt.NotAuthorized || code == mqtt.Banned
}

func refusal(code mqtt.ReasonCode) error {
	switch {
	case denies(code):
		return fmt.Errorf("%w: %v", ErrDenied, code)
	case code >= mqtt.UnspecifiedError:
		return fmt.Errorf("refused: %v", code)
	}
	return nil
}

// deleteSession disconnects with a Session Expiry Interval of 0. If that fails, the session expires.
func deleteSession(ctx context.Context, c *mqttc.Client) {
	// The ping puts the PUBACK before the DISCONNECT, so that the message does not count as dropped.
	if c.Ping(ctx) == nil && c.Write(&mqtt.Disconnect{HasSessionExpiry: true}) == nil {
		select {
		case <-c.Done():
		case <-ctx.Done():
		}
	}
	_ = c.Close() // it cannot fail
}
