package gateway

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// RegisterTopic implements session.Devices. Topic IDs count toward the tenant's quota.inbox_bytes. At that quota
// the broker may still introduce a topic, because the client could not drain its inbox otherwise.
func (gw *Gateway) RegisterTopic(ctx context.Context, ref command.SessionRef, req session.TopicRequest) (uint16, []uint16, error) {
	if req.New && !req.ByBroker && gw.limits.Quotas.InboxesFull(ref.Tenant) {
		return 0, nil, fmt.Errorf("%w: the tenant has reached quota.inbox_bytes", session.ErrUnavailable)
	}
	cmd := command.Register{Ref: ref, Topic: req.Topic, ByBroker: req.ByBroker}
	if !req.FromOne {
		cmd.Skip = topicIDSkip(ref.SessionKey)
	}
	res, err := gw.commitDevice(ctx, ref, func(dst []byte) []byte { return command.AppendRegister(dst, &cmd) })
	switch {
	case res.Code == command.Full:
		return 0, nil, session.ErrRefused(mqtt.QuotaExceeded, "the session has no room for another topic ID")
	case err != nil:
		return 0, nil, err
	case res.SN == nil:
		return 0, nil, session.ErrUnavailable
	}
	return res.SN.TopicID, res.SN.Forgotten, nil
}

// topicIDSkip spreads the first topic IDs of sessions over the lower half of the range. A device to which a NAT
// has given the port of another then finds its IDs refused, instead of publishing on the other's topics.
func topicIDSkip(key command.SessionKey) uint16 {
	sum := sha256.Sum256([]byte(key.Tenant + "\x00" + key.ClientID))
	return binary.BigEndian.Uint16(sum[:]) / 2
}

// MarkTopic implements session.Devices.
func (gw *Gateway) MarkTopic(ctx context.Context, ref command.SessionRef, id uint16, known bool) error {
	cmd := command.Register{Ref: ref, Known: []uint16{id}}
	if !known {
		cmd.Known, cmd.Unknown = nil, cmd.Known
	}
	_, err := gw.commitDevice(ctx, ref, func(dst []byte) []byte { return command.AppendRegister(dst, &cmd) })
	return err
}

// SetWill implements session.Devices.
func (gw *Gateway) SetWill(ctx context.Context, ref command.SessionRef, message []byte) error {
	cmd := command.SetWill{Ref: ref, Message: message}
	_, err := gw.commitDevice(ctx, ref, func(dst []byte) []byte { return command.AppendSetWill(dst, &cmd) })
	return err
}

// commitDevice commits a command of a session. Any result other than OK comes with an error.
func (gw *Gateway) commitDevice(ctx context.Context, ref command.SessionRef, encode func([]byte) []byte) (command.Result, error) {
	res, _, err := gw.ProposeThrough(ctx, gw.sessionLane(ref.SessionKey), encode, nil)
	if err != nil {
		return command.Result{}, err
	}
	if res.Code != command.OK {
		return res, refusal(res.Code)
	}
	return res, nil
}

// Sleep implements session.Devices. The session's acknowledgements are already in the same lane, which applies
// them first.
func (gw *Gateway) Sleep(ref command.SessionRef, info session.DisconnectInfo, done func(error)) {
	gw.disconnect(ref, info, func(res command.Result, err error) {
		switch {
		case err != nil:
			done(fmt.Errorf("%w: %w", session.ErrUnavailable, err))
		case res.Code != command.OK:
			done(refusal(res.Code))
		default:
			done(nil)
		}
	})
}
