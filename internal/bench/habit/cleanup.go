package habit

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func cleanUp(ctx context.Context, scenes []*scene) error {
	for _, s := range scenes {
		if err := s.removeState(ctx); err != nil {
			return err
		}
	}
	return nil
}

// removeState removes the sessions and retained messages of a closed scene by their exact names. The sessions go
// first, so that the broker does not queue the deletions for them.
func (s *scene) removeState(ctx context.Context) error {
	ctx, abort := context.WithCancelCause(ctx)
	cleaner := newScene(ctx, abort, s.cfg, s.prefix)
	var watchdog sync.WaitGroup
	defer watchdog.Wait()
	defer abort(nil)
	watchdog.Go(func() {
		defer cleaner.close()
		for quiet := newQuietTimer(); cleaner.sleep(time.Second); {
			if quiet.observe(cleaner.steps.Load()) >= s.cfg.Drain {
				abort(fmt.Errorf("no progress for %s", s.cfg.Drain))
			}
		}
	})
	names := slices.Collect(maps.Keys(s.sessions))
	cleaner.parallel(len(names), connecting, func(i int) { cleaner.connect(names[i], clean, nil).leave() })
	cleaner.load(s.retained, func(c *client, i int) bool {
		return c.publishPacket(&mqtt.Publish{Topic: []byte(s.prefix + s.retainedTopic(i)), QoS: 1, Retain: true})
	})
	return context.Cause(ctx)
}
