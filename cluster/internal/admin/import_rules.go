package admin

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// maxImportedFilterBytes bounds the filters of a session, and maxImportedProperties the properties of a message.
// Neither can be divided among commands. Together with a payload and all names, they must fit into a log entry of 4 MiB,
// because a lane would propose a larger command again and again, ahead of those of all clients.
const maxImportedFilterBytes, maxImportedProperties = 1 << 20, 1 << 20

// subscriptionBytes is more than an encoded subscription needs besides its filter.
const subscriptionBytes = 24

// errBrokerTopic refuses a message that could pass for one of the broker.
var errBrokerTopic = errors.New("the topic is reserved for the broker")

// importRules holds imported entries to the limits of clients.
type importRules struct {
	ad         *Admin
	limits     session.Limits
	settings   command.ShardSettings
	fromBackup bool
}

// convert fills an entry, or says why it is refused. It sets the key of the command if the key itself is valid.
func (r *importRules) convert(e *importEntry, item view.ImportEntry) error {
	if item.Session != nil {
		return r.session(e, item.Session)
	}
	m := *item.Retained
	if err := router.CheckTopic([]byte(m.Topic), 0, 0); err != nil {
		return err
	}
	e.cmd.Retained, e.cmd.Key.ClientID, m.Retain = true, m.Topic, true
	if most := r.settings.RetainedExpiryS; most != 0 && (m.ExpiryS == nil || *m.ExpiryS > most) {
		e.result.ShortenedBy = "retained.expiry"
	}
	if len(m.Payload) == 0 {
		return errors.New("a retained message needs a payload")
	}
	return cmp.Or(exceeds("retained.max_payload", uint64(r.settings.RetainedMaxPayload), uint64(len(m.Payload))), r.message(e, &m))
}

// exceeds returns an error if n is above a setting for which 0 means no limit.
func exceeds(setting string, limit, n uint64) error {
	if limit == 0 || n <= limit {
		return nil
	}
	return fmt.Errorf("%s is %d, and would have to be %d", setting, limit, n)
}

func (r *importRules) session(e *importEntry, s *view.ImportSession) error {
	if most := r.ad.Cfg.Session.MaxClientIDBytes; s.ClientID == "" || len(s.ClientID) > most || strings.ContainsRune(s.ClientID, 0) {
		return fmt.Errorf("a client ID must have 1 to %d bytes, and no null character", most)
	}
	maxReaders := uint64(session.MaxStreamReaders)
	if router.IsKafkaGroup(s.ClientID) {
		if !r.fromBackup {
			return fmt.Errorf("client IDs that begin with %s are reserved for Kafka consumer groups", router.KafkaGroupPrefix)
		}
		maxReaders = 0 // the limit bounds the work of a connection, and a group has none
	}
	c, set := &e.cmd, &r.settings
	c.Key.ClientID, c.Username, c.ExpiryS, c.RemainingS = s.ClientID, s.Username, s.ExpiryS, s.RemainingS
	c.Continues, c.More = s.Continues, s.More
	if most := set.MaxSessionExpiryS; most != 0 && cmp.Or(s.RemainingS, s.ExpiryS) > most {
		e.result.ShortenedBy = "mqtt.max_session_expiry"
	}
	filterBytes, last := 0, uint32(0)
	for i := 0; i < len(s.Subscriptions) && !s.Continues; i++ {
		u := &s.Subscriptions[i]
		if err := r.subscription(e, u); err != nil {
			e.result.Problems = append(e.result.Problems, fmt.Sprintf("subscription %.200q: %v", u.Filter, err))
			e.result.RefusedSubscriptions++
		}
		filterBytes += len(u.Filter) + subscriptionBytes
	}
	for i := 0; i < len(s.Readers) && !s.Continues; i++ {
		u := &s.Readers[i]
		if err := r.reader(e, u); err != nil {
			e.result.Problems = append(e.result.Problems, fmt.Sprintf("subscription %.200q: %v", u.Filter, err))
			e.result.RefusedSubscriptions++
		}
		filterBytes += len(u.Filter) + len(u.Cursor) + subscriptionBytes
	}
	for i := range s.Messages {
		m := &s.Messages[i]
		if m.Number <= last {
			return errors.New("the numbers of its messages must grow from 1")
		}
		if err := r.message(e, m); err != nil {
			e.result.Problems = append(e.result.Problems, fmt.Sprintf("message %d to %.200q: %v", m.Number, m.Topic, err))
			e.result.RefusedMessages++
		}
		last = m.Number
	}
	return cmp.Or(
		exceeds("mqtt.max_subscriptions", uint64(set.MaxSubscriptions), uint64(len(c.Subs))),
		exceeds("the limit for subscriptions to streams", maxReaders, uint64(len(s.Readers))),
		exceeds("the size limit for imported filters", maxImportedFilterBytes, uint64(filterBytes)),
		exceeds("inbox.max_messages", set.InboxMaxMessages, max(s.TotalMessages, uint64(len(e.msgs)))),
		exceeds("inbox.max_bytes", set.InboxMaxBytes, max(s.TotalBytes, e.usage().InboxBytes)),
	)
}

func (r *importRules) subscription(e *importEntry, u *view.NewSubscription) error {
	sub, err := r.ad.server.Subscription(subscribeRequest(u))
	if err != nil {
		return err
	}
	if _, _, shared, _ := router.SplitShare(sub.Filter); shared && !r.fromBackup {
		return errors.New("a shared subscription cannot be imported: use flotilla subscription add")
	}
	if sub.QoS < u.QoS {
		return fmt.Errorf("its QoS is %d, and mqtt.max_qos is %d", u.QoS, sub.QoS)
	}
	e.cmd.Subs = append(e.cmd.Subs, sub)
	return nil
}

func (r *importRules) reader(e *importEntry, u *view.ImportReader) error {
	if _, positions, _ := session.ParseCursor(u.Cursor); !router.IsStream(u.Filter) || len(positions) == 0 || len(positions) > router.MaxPartitions {
		return errors.New("a reader needs the filter of a stream and a valid cursor")
	}
	if err := cmp.Or(router.CheckFilter(u.Filter, r.limits.MaxTopicBytes, 0), router.UnsupportedFilter(u.Filter)); err != nil {
		return err
	}
	e.cmd.Subs = append(e.cmd.Subs, command.Subscription{
		Filter: u.Filter, QoS: min(u.QoS, 1), NoLocal: u.NoLocal, RetainAsPublished: u.RetainAsPublished, RetainHandling: u.RetainHandling,
		ID: u.SubscriptionID, Cursor: u.Cursor,
	})
	return nil
}

func packetOf(m *view.ImportMessage) *mqtt.Publish {
	return &mqtt.Publish{Topic: []byte(m.Topic), Payload: m.Payload, QoS: m.QoS, Retain: m.Retain, Props: m.Properties, HasExpiry: m.ExpiryS != nil}
}

// wellFormed has the checks for the messages of all kinds of entries.
func (r *importRules) wellFormed(m *view.ImportMessage) error {
	if n := len(m.ID); n != 0 && n != len(command.MessageID{}) {
		return errors.New("a message ID has 16 bytes")
	}
	if m.StreamPlace != 0 && !r.fromBackup {
		return errors.New("stream_place needs from_backup")
	}
	packet := packetOf(m)
	return cmp.Or(
		router.CheckTopic(packet.Topic, 0, 0),
		exceeds("mqtt.max_packet_size", uint64(r.limits.MaxPacketSize), uint64(mqtt.PublishSize(mqtt.V5, packet))),
		exceeds("the size limit for imported properties", maxImportedProperties, uint64(len(m.Properties))),
		mqtt.ReadProps(m.Properties, func(mqtt.Property) bool { return true }),
	)
}

func (r *importRules) message(e *importEntry, m *view.ImportMessage) error {
	l, topic, state := &r.limits, []byte(m.Topic), importedState(m.State)
	err := cmp.Or(
		router.UnsupportedTopic(topic),
		exceeds("mqtt.max_topic_bytes", uint64(l.MaxTopicBytes), uint64(len(topic))),
		exceeds("mqtt.max_topic_levels", uint64(l.MaxTopicLevels), uint64(strings.Count(m.Topic, "/")+1)),
		r.wellFormed(m),
	)
	if err == nil && r.ad.Cfg.Session.RefuseControlCharacters {
		if found := mqtt.CheckControlCharacters(topic, m.Properties); found != nil {
			err = fmt.Errorf("%w, and limits.refuse_control_characters is true", found)
		}
	}
	switch {
	case err != nil:
		return err
	case session.BrokerTopic(topic) && (e.cmd.Retained || !r.fromBackup): // a session may have had client events
		return errBrokerTopic
	case m.QoS > l.MaxQoS:
		return fmt.Errorf("its QoS is %d, and mqtt.max_qos is %d", m.QoS, l.MaxQoS)
	case m.Retain && !l.RetainAvailable:
		return errors.New("mqtt.retain_available is false")
	case state >= command.ImportedSent && (m.PacketID == 0 || m.QoS == 0), state >= command.ImportedReceived && m.QoS != 2:
		return fmt.Errorf("the state %s is impossible with QoS %d and packet ID %d", m.State, m.QoS, m.PacketID)
	}
	r.add(e, m)
	return nil
}

// add appends a checked message to an entry.
func (r *importRules) add(e *importEntry, m *view.ImportMessage) {
	msg := command.Message{
		Topic: []byte(m.Topic), Payload: m.Payload, Props: m.Properties, QoS: m.QoS, Retain: m.Retain, Publisher: m.Publisher,
		PublishedAt: r.ad.Now(), Username: m.Username, KeepUsername: m.Username != "", Place: command.StreamPlace(m.StreamPlace),
	}
	if copy(msg.ID[:], m.ID); !m.PublishedAt.IsZero() {
		msg.PublishedAt = max(0, m.PublishedAt.UnixMilli())
	}
	if m.ExpiryS != nil {
		msg.HasExpiry, msg.Expiry = true, *m.ExpiryS
	}
	imported := command.ImportedMessage{Number: m.Number, SubscriptionID: m.SubscriptionID, State: importedState(m.State), PacketID: m.PacketID}
	if imported.State == command.ImportedInbound {
		imported.Fingerprint = session.Fingerprint(packetOf(m))
	}
	e.msgs, e.cmd.Messages = append(e.msgs, msg), append(e.cmd.Messages, imported)
}

func importedState(name string) command.ImportedState {
	switch name {
	case view.ImportSent:
		return command.ImportedSent
	case view.ImportReceived:
		return command.ImportedReceived
	case view.ImportInbound:
		return command.ImportedInbound
	}
	return command.ImportedQueued
}
