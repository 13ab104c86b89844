package flow

import (
	"fmt"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

func TestCollisionsDoNotStopAConnector(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.do(func() { r.storeErr = fmt.Errorf("item 0: %w", sink.Collision(errUnknown)) })
		r.put("a b c")
		r.expect(t, Running, "dead:a ack:a dead:b dead:c ack:b ack:c")
	})
}
