package kafka

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/session"
	"github.com/flotilla-mqtt/flotilla/session/acl"
)

// service denies the topic a/secret, and has one result for all others.
type service struct{ result atomic.Int32 }

func (*service) Serves(string) bool                           { return true }
func (*service) Reduce(c authorizer.Client) authorizer.Client { return c }

func (s *service) Decide(_ context.Context, _ authorizer.Client, q authorizer.Question) (authorizer.Result, error) {
	switch result := authorizer.Result(s.result.Load()); {
	case q.Topic == "a/secret":
		return authorizer.Deny, nil
	case result == authorizer.Unknown:
		return result, errors.New("the service is down")
	default:
		return result, nil
	}
}

func runWithService(t *testing.T, test func(*rig, *service)) {
	s := &service{}
	s.result.Store(int32(authorizer.Allow))
	run(t, func(cfg *session.Config) { cfg.Delegate = authorizer.New(s, authorizer.Limits{TTL: time.Second}) }, func(r *rig) {
		r.sessions.Enforce(acl.NewPolicy(nil).Delegating(s.Serves))
		test(r, s)
	})
}

func TestAuthorizerDecidesEachTopic(t *testing.T) {
	runWithService(t, func(r *rig, _ *service) {
		r.publish(0, "a", "secret", "c")
		r.change(0, func(p *fakePartition) { p.messages[1].Topic = []byte("a/secret") })
		c := r.dial()
		wantRecords(r.t, c.fetch(fetchAt(1))[0], "1=a")
		wantCode(r.t, "the denied topic", c.fetch(fetchAt(2))[0].ErrorCode, kerr.TopicAuthorizationFailed)
	})
}

func TestConsumerWaitsWhileTheAuthorizerFails(t *testing.T) {
	for _, failure := range []authorizer.Result{authorizer.Unknown, authorizer.Unclear} {
		runWithService(t, func(r *rig, s *service) {
			r.publish(0, "a")
			c := r.dial()
			wantRecords(r.t, c.fetch(fetchAt(1))[0], "1=a")
			s.result.Store(int32(failure))
			time.Sleep(2 * time.Second)
			for _, topics := range [][]kmsg.MetadataRequestTopic{nil, {{Topic: new("s")}}} {
				got := do[*kmsg.MetadataResponse](c, &kmsg.MetadataRequest{Version: 8, Topics: topics}).Topics
				if len(got) != 1 || len(got[0].Partitions) != 2 {
					r.t.Fatalf("the topics are %+v", got)
				}
			}
			wantCode(r.t, "a fetch during the failure", c.fetch(fetchAt(1))[0].ErrorCode, kerr.NotLeaderForPartition)
			s.result.Store(int32(authorizer.Allow))
			time.Sleep(time.Minute)
			wantRecords(r.t, c.fetch(fetchAt(1))[0], "1=a")
		})
	}
}
