package reconnect

import (
	"context"
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/internal/bench/loadconn"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Config describes a run. Child processes receive a copy, so it holds only plain data.
type Config struct {
	URLs              []string
	Version           mqtt.Version
	Username          string // "{n}" is replaced by the device's number
	Password          []byte
	CACert, Cert, Key string // file names

	Prefix    string // of the client IDs; empty selects a random one
	Devices   int
	Workers   int
	Processes int // 0 selects as many as the descriptor limit requires
	Rate      int // arrivals per second; 0 starts all devices at once

	NoShare            bool // each worker has its own devices, for brokers without shared subscriptions
	Clean              bool
	RetainedConfig     bool // a device is ready only once it has its retained configuration
	Commands           int  // queued for each device before the run; it is ready only once it has them all
	KeepAlive          time.Duration
	GiveUp             time.Duration // limit for each step of a connection attempt
	RetryMin, RetryMax time.Duration

	Interval time.Duration // between the telemetry messages of one device
	Size     int
	Window   int

	Load     int // messages per second that the fleet offers for LoadTime
	LoadTime time.Duration
	Hold     time.Duration
	Timeout  time.Duration // limit for each wait until the fleet has converged
	Drain    time.Duration // the final checks fail after this long without progress
}

const (
	headerSize    = 8  // a telemetry payload starts with the device's number and a sequence number
	maxCommands   = 64 // the bits of device.commands
	sessionExpiry = 3600
	online        = "online"
)

func (c *Config) validate() error {
	for _, rule := range []struct {
		ok   bool
		text string
	}{
		{len(c.URLs) > 0, "a broker is required"},
		{c.Devices > 0 && c.Workers > 0, "--devices and --workers must be at least 1"},
		{c.Processes >= 0 && c.Processes <= c.Devices, "--processes must be between 0 and --devices"},
		{c.Commands >= 0 && c.Commands <= maxCommands, "--commands must be between 0 and 64"},
		{c.Commands == 0 || !c.Clean, "--commands needs persistent sessions, so it excludes --clean"},
		{c.RetryMin <= c.RetryMax, "--retry must name the shorter time first"},
		{min(c.Interval, c.GiveUp, c.Timeout, c.Drain) > 0, "--interval, --give-up, --timeout and --drain must be positive"},
		{c.Load == 0 || c.LoadTime > 0, "--load-time must be positive"},
		{c.Size >= headerSize, "--size must be at least 8"},
		{c.Window > 0 && c.Window < 65535, "--window must be between 1 and 65534"},
	} {
		if !rule.ok {
			return fmt.Errorf("%w: %s", ErrConfig, rule.text)
		}
	}
	return nil
}

// scenario is a Config prepared for use in one process.
type scenario struct {
	Config
	tls *tls.Config
}

func newScenario(cfg Config) (*scenario, error) {
	files := client.Credentials{CACert: cfg.CACert, Cert: cfg.Cert, Key: cfg.Key}
	tlsConfig, err := files.TLS()
	return &scenario{Config: cfg, tls: tlsConfig}, err
}

func (s *scenario) deviceID(n int) string { return s.Prefix + "-" + strconv.Itoa(n) }

// telemetryPrefix precedes the client ID in the topic of device n, and in the topics that worker n receives.
func (s *scenario) telemetryPrefix(n int) string {
	if s.NoShare {
		return "telemetry/" + strconv.Itoa(n%s.Workers) + "/"
	}
	return "telemetry/"
}

// options returns the options of a client with a clean session that logs in like device n.
func (s *scenario) options(id string, n, broker int) mqttc.Options {
	return mqttc.Options{
		URL: s.URLs[broker%len(s.URLs)], TLS: s.tls, Version: s.Version, ClientID: id, Clean: true,
		Username: strings.ReplaceAll(s.Username, "{n}", strconv.Itoa(n)), Password: s.Password,
		KeepAlive: s.KeepAlive, Dial: loadconn.Dialer(n),
	}
}

// otherBroker picks at random, so that the clients of a lost node spread over all the others.
func (s *scenario) otherBroker(broker int) int {
	if len(s.URLs) == 1 {
		return 0
	}
	return (broker + 1 + rand.N(len(s.URLs)-1)) % len(s.URLs)
}

// connect dials and subscribes at QoS 1.
func (s *scenario) connect(ctx context.Context, opt mqttc.Options, filters ...string) (*mqttc.Client, error) {
	c, err := s.dial(ctx, opt)
	if err != nil {
		return nil, err
	}
	return s.resume(ctx, c, filters)
}

func (s *scenario) dial(ctx context.Context, opt mqttc.Options) (*mqttc.Client, error) {
	dialCtx, cancel := context.WithTimeout(ctx, s.GiveUp)
	defer cancel()
	c, err := mqttc.Dial(dialCtx, opt)
	if err != nil {
		return nil, fmt.Errorf("CONNECT: %w", err)
	}
	return c, nil
}

// resume resends the unacknowledged messages and subscribes. It closes c if that fails.
func (s *scenario) resume(ctx context.Context, c *mqttc.Client, filters []string) (*mqttc.Client, error) {
	_, err := c.Resend(ctx)
	if err == nil && len(filters) > 0 {
		err = s.subscribe(ctx, c, 1, filters)
	}
	if err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("SUBSCRIBE: %w", err)
	}
	return c, nil
}

func (s *scenario) subscribe(ctx context.Context, c *mqttc.Client, qos byte, filters []string) error {
	ctx, cancel := context.WithTimeout(ctx, s.GiveUp)
	defer cancel()
	list := make([]mqtt.SubscribeFilter, len(filters))
	for i, filter := range filters {
		list[i] = mqtt.SubscribeFilter{Filter: filter, QoS: qos}
	}
	codes, err := c.Subscribe(ctx, list...)
	for _, code := range codes {
		if failed(code) {
			return fmt.Errorf("%w: %s", errRejected, code)
		}
	}
	return err
}

func (s *scenario) publish(ctx context.Context, c *mqttc.Client, topic, payload string, retain bool) error {
	ctx, cancel := context.WithTimeout(ctx, s.GiveUp)
	defer cancel()
	ack, err := c.Publish(ctx, &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: 1, Retain: retain})
	if err != nil {
		return fmt.Errorf("PUBLISH: %w", err)
	}
	if failed(ack.Code) {
		return fmt.Errorf("PUBLISH: %w: %s", errRejected, ack.Code)
	}
	return nil
}

func failed(code mqtt.ReasonCode) bool { return code >= 0x80 }

// disconnect closes a connection without triggering its will, even if ctx is already cancelled.
func disconnect(ctx context.Context, c *mqttc.Client) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	_ = c.Disconnect(ctx, mqtt.Success) // The connection is closed in either case.
}

// sleep reports whether ctx is still active after d.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
