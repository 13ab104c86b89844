package backfill

import (
	"cmp"
	"context"
	"errors"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/group/origin"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// quotaShare is the part of a tenant's free quota that copies may take. An assigned message counts twice, and the
	// figure is up to a second old.
	quotaShare = 8
	// leastAllowance lets a queue drain however little space there is.
	leastAllowance = 64 << 10
)

// allowance returns up to how many bytes each of so many queues may be filled, so that publishers still find space.
func (s *Service) allowance(tenant string, queues int) uint64 {
	if s.Limits.DiskShort() || s.Limits.DiskLow() {
		return leastAllowance
	}
	return max(s.Limits.Quotas.FreeInboxBytes(tenant)/quotaShare/uint64(max(queues, 1)), leastAllowance)
}

// queueCopy returns a stream's message as a queue gets it.
func queueCopy(m command.Message, expires bool) command.Message {
	m.QoS, m.Retain, m.HasExpiry = max(m.QoS, 1), false, m.HasExpiry && expires
	return m
}

// pipeline proposes commands to one partition of a queue. It uses one incarnation of a lane, which applies them in
// order or loses only a suffix. It has no timeout, because the lane keeps the commands through an outage.
type pipeline struct {
	*Service
	lane        *lane.Lane
	incarnation uint64
	outcomes    []chan error
}

func (s *Service) openPipeline(ctx context.Context, tenant, key string) (*pipeline, error) {
	routing := s.Groups.Routing()
	if routing == nil {
		return nil, errNoAnswer
	}
	p := &pipeline{Service: s, lane: routing.Lane(routing.SlotShard(router.KeySlot(tenant, key))), incarnation: s.Groups.LaneIncarnation()}
	return p, cmp.Or(p.lane.Room(ctx), ctx.Err())
}

// upload copies the payload of a message that has it in parts, and makes the message name the copy.
func (p *pipeline) upload(ctx context.Context, m *command.Message) error {
	if m.Body.Size == 0 {
		return nil
	}
	upload := p.Payloads.NextUpload()
	err := p.Payloads.UploadThrough(ctx, p.lane, upload, m)
	if errors.Is(err, origin.ErrPayloadGone) {
		return errPayloadGone
	}
	m.Body = command.Body{Size: m.Body.Size, Upload: upload}
	return err
}

// propose calls encode before it returns. A failure is reported by wait.
func (p *pipeline) propose(encode func([]byte) []byte) {
	outcome := make(chan error, 1)
	p.outcomes = append(p.outcomes, outcome)
	err := p.lane.AddKept(p.incarnation, encode, func(res command.Result, _ uint64, err error) { outcome <- cmp.Or(err, errorOf(res.Code)) })
	if err != nil {
		outcome <- err
	}
}

// wait returns how many commands were applied before the first failure.
func (p *pipeline) wait(ctx context.Context) (int, error) {
	for i, outcome := range p.outcomes {
		select {
		case err := <-outcome:
			if err != nil {
				return i, err
			}
		case <-ctx.Done():
			return i, context.Cause(ctx)
		}
	}
	return len(p.outcomes), nil
}
