package habit

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/bench/loadconn"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// These limits bound the memory of the ledgers.
const (
	maxScale   = 100
	maxTimeout = 24 * time.Hour
)

// Config describes a run.
type Config struct {
	URLs    []string
	Client  mqttc.Options // the version, login and keep alive of all clients
	Habits  []string      // They run at the same time.
	Scale   float64       // multiplies the Count of each habit
	Name    string        // follows "bench" in client IDs and topics; empty selects a random one
	Timeout time.Duration // for the setup, and again for the work
	Drain   time.Duration // The work stops after this long without progress.
	Keep    bool          // leave the sessions and retained messages on the broker
}

func (c *Config) count(h Habit) int { return max(1, int(math.Round(float64(h.Count)*c.Scale))) }

// resolve validates the configuration and returns its habits.
func (c *Config) resolve(descriptors int) ([]Habit, error) {
	switch {
	case len(c.URLs) == 0 || len(c.Habits) == 0:
		return nil, fmt.Errorf("%w: it needs a broker and a habit", ErrConfig)
	case math.IsNaN(c.Scale) || c.Scale <= 0 || c.Scale > maxScale:
		return nil, fmt.Errorf("%w: --scale must be above 0 and at most %d", ErrConfig, maxScale)
	case c.Timeout <= 0 || c.Timeout > maxTimeout:
		return nil, fmt.Errorf("%w: --timeout must be above 0 and at most 24h", ErrConfig)
	case c.Drain < 2*time.Second:
		return nil, fmt.Errorf("%w: --drain must be at least 2s, because some habits pause", ErrConfig)
	}
	var names []string
	all := All()
	for _, h := range all {
		names = append(names, h.Name)
	}
	var habits []Habit
	needed := loadconn.SpareDescriptors
	for _, name := range c.Habits {
		i := slices.Index(names, name)
		if i < 0 {
			return nil, fmt.Errorf("%w: unknown habit %q: use %s", ErrConfig, name, strings.Join(names, ", "))
		}
		habits = append(habits, all[i])
		needed += min(c.count(all[i]), cmp.Or(all[i].atOnce, math.MaxInt))
	}
	if needed > descriptors {
		return nil, fmt.Errorf("%w: it needs %d file descriptors, but the limit is %d: lower --scale, "+
			"raise ulimit -n, or run each habit in its own process", ErrConfig, needed, descriptors)
	}
	return habits, nil
}
