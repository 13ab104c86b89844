package reconnect

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// preparers limits the concurrency of the preparation, which must not overload the broker.
const preparers = 96

// prepare stores the retained configuration and queues the commands before the measurement starts.
func (s *scenario) prepare(ctx context.Context) error {
	if !s.RetainedConfig && s.Commands == 0 {
		return nil
	}
	c, err := s.connect(ctx, s.options(s.Prefix+"-setup", 0, 0))
	if err != nil {
		return err
	}
	defer disconnect(ctx, c)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var running sync.WaitGroup
	for first := range preparers {
		running.Go(func() {
			for n := first; n < s.Devices && ctx.Err() == nil; n += preparers {
				if err := s.prepareDevice(ctx, c, n); err != nil {
					cancel(fmt.Errorf("prepare device %d: %w", n, err))
				}
			}
		})
	}
	running.Wait()
	return context.Cause(ctx)
}

func (s *scenario) prepareDevice(ctx context.Context, publisher *mqttc.Client, n int) error {
	id := s.deviceID(n)
	if s.RetainedConfig {
		if err := s.publish(ctx, publisher, "cmd/"+id+"/config", strings.Repeat("c", s.Size), true); err != nil {
			return err
		}
	}
	if s.Commands == 0 {
		return nil
	}
	opt := s.options(id, n, n)
	opt.Clean, opt.SessionExpiry = false, sessionExpiry
	c, err := s.connect(ctx, opt, deviceFilters(id)...)
	if err != nil {
		return err
	}
	disconnect(ctx, c)
	for i := range s.Commands {
		if err := s.publish(ctx, publisher, "cmd/"+id+"/run", strconv.Itoa(i), false); err != nil {
			return err
		}
	}
	return nil
}
