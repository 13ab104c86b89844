package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/link"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// longSession holds the queue at a broker that cannot keep one without members. It does not expire.
	longSession = math.MaxUint32
	// smallWindowLasts is how long a window stays small after large messages.
	smallWindowLasts = 10 * time.Minute
)

// Source is one durable session of a connector.
type Source struct {
	connector *config.Connector
	broker    *config.Broker
	clientID  string
	lg        *zap.Logger
	given     *givenIDs

	// These change only while there is no connection, or are read only then.
	terms      terms
	agreed     bool // the broker has been asked for its terms
	mustCopy   bool // retained messages
	connected  bool // once at least
	hadSession bool // the broker has made a session for this source

	copies copyRecord // Open and then feed.tend use it

	mu     sync.Mutex
	size   int             // of the window; 0 is the full one
	former map[string]bool // filters
}

var _ flow.Source = (*Source)(nil)

// givenIDs are the ids that this process made, until PUBACK is written. After that an equal message under the
// same packet id may be a new one, and a target would drop it if it had the old id.
type givenIDs struct {
	mu       sync.Mutex
	byPacket map[uint16]givenID
}

type givenID struct {
	id      string
	content uint64
}

// New makes the nth session of a connector. Before are the filters that the connector had until now.
func New(c *config.Connector, n int, before []string, lg *zap.Logger) *Source {
	s := &Source{
		connector: c, broker: c.SourceBroker(), clientID: c.Group(), lg: lg,
		former: map[string]bool{}, given: &givenIDs{byPacket: map[uint16]givenID{}},
	}
	if c.From.Shared() {
		s.clientID = fmt.Sprintf("%s.%s.%d", c.Group(), c.Main.Instance, n)
		s.mustCopy = c.Retained && n == 0
	}
	if from := c.From.MQTT; from != nil {
		s.clientID = cmp.Or(from.ClientID, s.clientID)
	}
	for _, filter := range slices.Concat(before, c.Leave) {
		s.addFormer(filter)
	}
	return s
}

// Inherit takes over the ids of the source that had the same session before a reload.
func (s *Source) Inherit(before *Source) {
	if s.clientID == before.clientID && s.broker.Is(before.broker) {
		s.given = before.given
	}
}

// feed is one connection.
type feed struct {
	*Source
	client  *mqttc.Client
	window  *flow.Window
	renew   chan struct{} // asks for the subscriptions to be made again
	stop    context.CancelFunc
	workers sync.WaitGroup

	noteGone atomic.Bool // another instance has left a former queue
}

// Open connects and subscribes.
func (s *Source) Open(ctx context.Context, w *flow.Window) (flow.Feed, error) {
	if s.connector.From.Shared() && !s.agreed {
		if err := s.agree(ctx); err != nil {
			return nil, err
		}
	}
	if s.mustCopy {
		filters, err := s.uncopied(ctx)
		if err != nil {
			return nil, err
		}
		if s.mustCopy = len(filters) > 0; s.mustCopy {
			return s.openRetained(ctx, w, filters)
		}
	}
	if s.copies.due.IsZero() { // only a connected feed renews the record, which must not outlive the queue
		s.recordCopy(ctx)
	}
	f := &feed{Source: s, window: w, renew: make(chan struct{}, 1)}
	opt := mqttc.Options{ClientID: s.clientID, SessionExpiry: longSession, OnMessage: f.onMessage}
	if expiry := s.connector.Main.SessionExpiry; s.terms.keep {
		opt.SessionExpiry, opt.KeepAlive = expiry.Seconds(), time.Duration(expiry)
	}
	var err error
	if f.client, err = s.dial(ctx, w, opt); err != nil {
		return nil, err
	}
	// Only a kept queue outlives the session.
	if s.hadSession && !s.terms.keep && !f.client.Connack().SessionPresent {
		w.SessionLost()
		s.lg.Warn("the source broker lost the session and its queued messages: check that it persists sessions",
			zap.String("event", "connector.session_lost"), zap.String("client_id", s.clientID))
		s.mustCopy, s.copies.newQueue = s.recordsCopies(), true
	}
	s.hadSession = true
	ctx, f.stop = context.WithCancel(ctx)
	if err := f.subscribeAll(ctx); err != nil {
		f.Close()
		return nil, err
	}
	s.connected = true
	if s.mustCopy { // the new queue exists now, so newer values will follow the copy
		s.hadSession = false // otherwise a broker that keeps no sessions would cause endless copies
		w.End(flow.ErrRenew)
		return f, nil
	}
	f.workers.Go(func() { w.End(f.tend(ctx)) })
	f.workers.Go(func() { w.End(f.tendFormer(ctx)) })
	return f, nil
}

// dial makes a connection whose end is that of the window.
func (s *Source) dial(ctx context.Context, w *flow.Window, opt mqttc.Options) (*mqttc.Client, error) {
	s.mu.Lock()
	opt.ManualAck, opt.ReceiveMaximum = true, uint16(cmp.Or(s.size, flow.WindowSize))
	s.mu.Unlock()
	opt.OnClose = func(_ *mqttc.Client, err error) {
		if told, ok := errors.AsType[*mqttc.DisconnectError](err); ok && told.Code == mqtt.SessionTakenOver {
			err = sink.Refuse(fmt.Errorf("another instance has the client id %s (see --instance)", opt.ClientID))
		}
		w.End(err)
	}
	return link.Dial(ctx, s.broker, opt)
}

func (f *feed) onMessage(c *mqttc.Client, p *mqtt.Publish) {
	if f.onNote(p) {
		return
	}
	m := message.FromPublish(p, time.Now())
	if m.Retain && !f.connector.Retained && f.broker.Old() { // MQTT 3.1.1 cannot decline them
		link.Ack(c, []*message.Message{m})
		return
	}
	if !f.terms.identify {
		m.Client = "" // any publisher could have written it
	}
	if !f.terms.username {
		m.Username = ""
	}
	if m.ID == "" {
		m.SetID(f.idFor(p))
	}
	f.put(f.window, m)
}

// put asks for a smaller window when this one takes too much memory.
func (s *Source) put(w *flow.Window, m *message.Message) {
	held, size := w.Put(m)
	if size <= flow.WindowBytes || held == 1 || s.broker.Old() {
		return
	}
	s.mu.Lock()
	s.size = min(held, flow.WindowSize) / 2
	s.mu.Unlock()
	w.End(flow.ErrRenew)
}

// idFor makes an id. A message that the broker repeats under its packet id gets the same one again.
func (s *Source) idFor(p *mqtt.Publish) string {
	if p.QoS == 0 {
		return message.NewID()
	}
	content := xxhash.Sum64(p.Topic)*31 + xxhash.Sum64(p.Payload)
	s.given.mu.Lock()
	defer s.given.mu.Unlock()
	if old, known := s.given.byPacket[p.PacketID]; !known || !p.Dup || old.content != content {
		s.given.byPacket[p.PacketID] = givenID{message.NewID(), content}
	}
	return s.given.byPacket[p.PacketID].id
}

func (f *feed) Ack(batch []*message.Message) {
	if f.client.Err() != nil {
		return // the messages come again, and need their ids
	}
	f.given.mu.Lock()
	for _, m := range batch {
		if id, ok := m.Receipt.(uint16); ok {
			delete(f.given.byPacket, id)
		}
	}
	f.given.mu.Unlock()
	link.Ack(f.client, batch)
}

func (f *feed) Close() {
	f.stop()
	f.workers.Wait()
	link.Leave(f.client, mqtt.Success)
}
