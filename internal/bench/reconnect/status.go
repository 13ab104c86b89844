package reconnect

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// statusBatch is below the number of messages that common brokers queue for a client by default.
const statusBatch = 500

// notOnline returns the status topics whose retained message is not "online". It reads them with a wildcard
// first. A broker may truncate that replay, so it then reads the remaining ones by name.
func (s *scenario) notOnline(ctx context.Context) ([]string, error) {
	pending := make(map[string]bool, s.Devices)
	for n := range s.Devices {
		pending["status/"+s.deviceID(n)] = true
	}
	var err error
	filters, expected := []string{"status/+"}, s.Devices
	for broker, progress := 0, time.Now(); len(pending) > 0 && time.Since(progress) < s.Drain && sleep(ctx, pollInterval); broker++ {
		before := len(pending)
		err = s.readStatus(ctx, broker, filters, expected, pending)
		if len(pending) < before {
			progress = time.Now()
		}
		if err == nil {
			expected = min(len(pending), statusBatch)
			filters = slices.Collect(maps.Keys(pending))[:expected]
		}
	}
	return slices.Sorted(maps.Keys(pending)), err
}

// readStatus deletes the topics that are "online" from pending. It returns when the expected number of
// pending topics has arrived, or when none has arrived for two seconds.
func (s *scenario) readStatus(ctx context.Context, broker int, filters []string, expected int, pending map[string]bool) error {
	arrived, remaining := make(chan struct{}, expected), expected
	opt := s.options(s.Prefix+"-check", 0, broker)
	opt.OnMessage = func(_ *mqttc.Client, p *mqtt.Publish) {
		if !p.Retain || !pending[string(p.Topic)] || remaining == 0 {
			return
		}
		if string(p.Payload) == online {
			delete(pending, string(p.Topic))
		}
		remaining--
		arrived <- struct{}{}
	}
	c, err := s.connect(ctx, opt)
	if err != nil {
		return err
	}
	defer disconnect(ctx, c)
	if err := s.subscribe(ctx, c, 0, filters); err != nil {
		return err
	}
	for range expected {
		select {
		case <-arrived:
		case <-time.After(2 * time.Second):
			return nil
		}
	}
	return nil
}
