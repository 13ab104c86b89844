package lookup

import (
	"errors"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/gateway/publish"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session"
)

// leased is a publish.Node whose messages have passed the check of the routing lease.
type leased struct{ Node }

func (leased) MayRoute() bool                        { return true }
func (leased) AwaitRouting() error                   { return nil }
func (leased) Extension(time.Duration) time.Duration { return 0 }

// kind describes a message.
type kind struct{ will, retained, large bool }

// sender connects a publish.Sequencer to a Client, as the gateway does.
type sender struct {
	publish.Message
	client *Client
	store  func()
	route  func(found publish.Routes) bool
}

func newSender(c *Client, topic string, k kind, route func(publish.Routes) bool) *sender {
	m, from := &command.Message{Topic: []byte(topic), QoS: 1, Retain: k.retained}, publish.Client
	if k.will {
		from = publish.Shard
	}
	if k.large {
		m.Body.Size = 1 << 20
	}
	plan := publish.NewPlan(from, m, 0, publish.Limits{})
	return &sender{Message: publish.Message{Message: m, Plan: plan}, client: c, route: route}
}

func (s *sender) enqueue(seq *publish.Sequencer, failed func(error)) {
	seq.Enqueue(&s.Message, s, 0, 0, func(out session.Outcome) {
		if out.Err != nil {
			failed(out.Err)
		}
	})
}

func (*sender) Abandon(publish.Stored) {}

func (s *sender) Store(path publish.Path, done func(publish.Stored)) {
	s.store()
	done(publish.Stored{Path: path})
}

func (s *sender) LookUp(sending func(), done func(publish.Routes, error)) {
	s.client.Start("", string(s.Topic), sending, func(found *Result, err error) {
		switch {
		case err == nil:
			done(found.With, nil)
		case s.Plan.Source() != publish.Client && errors.Is(err, ErrNoHolder):
			s.LookUp(sending, done)
		default:
			done(nil, err)
		}
	})
}

func (s *sender) Route(_ publish.Stored, found publish.Routes, done func(session.Outcome)) bool {
	routed := s.route(found)
	if routed {
		done(session.Outcome{})
	}
	return routed
}
