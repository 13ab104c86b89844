package config

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

const day = 24 * time.Hour

// Duration is a time with a unit: 500ms, 1h30m, 7d.
type Duration time.Duration

// Forever is the time that MQTT reads as no expiry. Only the key keep accepts it.
const Forever = Duration(math.MaxUint32 * time.Second)

// UnmarshalYAML reads what time.ParseDuration reads, behind optional whole days, or the word forever.
func (d *Duration) UnmarshalYAML(n *yaml.Node) error {
	if n.Value == "forever" {
		*d = Forever
		return nil
	}
	days, rest, found := strings.Cut(n.Value, "d")
	if found {
		rest = cmp.Or(rest, "0")
	} else {
		days, rest = "0", n.Value
	}
	whole, badDays := strconv.ParseUint(days, 10, 16)
	part, badRest := time.ParseDuration(rest)
	*d = Duration(time.Duration(whole)*day + part)
	if badDays != nil || badRest != nil || part < 0 || *d < 0 {
		return fmt.Errorf("line %d: %q is not a time: write a number with ms, s, m, h or d", n.Line, n.Value)
	}
	return nil
}

// Seconds is the time as MQTT counts it.
func (d Duration) Seconds() uint32 { return uint32(time.Duration(d) / time.Second) }

// Size is a number of bytes with an optional unit: 4MiB, 1GB.
type Size int64

// UnmarshalYAML reads a whole number and its unit.
func (s *Size) UnmarshalYAML(n *yaml.Node) error {
	factors := map[string]Size{
		"": 1, "B": 1, "kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30,
	}
	unit := strings.TrimLeft(n.Value, "0123456789")
	count, err := strconv.ParseUint(strings.TrimSuffix(n.Value, unit), 10, 32)
	factor, known := factors[strings.TrimSpace(unit)]
	if err != nil || !known {
		return fmt.Errorf("line %d: %q is not a size: write a whole number with KiB, MiB or GiB", n.Line, n.Value)
	}
	*s = Size(count) * factor
	return nil
}
