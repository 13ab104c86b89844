package timerange

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// ParseSeconds reads a duration in whole seconds, such as 90s or 1d12h, that fits 32 bits.
func ParseSeconds(text string) (int64, error) {
	days, rest := "0", text
	if before, after, ok := strings.Cut(text, "d"); ok {
		days, rest = before, cmp.Or(after, "0")
	}
	n, daysErr := strconv.ParseUint(days, 10, 16)
	d, err := time.ParseDuration(rest)
	total := int64(n)*86400 + int64(d/time.Second)
	if daysErr != nil || err != nil || d < 0 || d%time.Second != 0 || total > math.MaxUint32 {
		return 0, fmt.Errorf("%q is not a time in whole seconds: use a number with s, m, h or d, up to 49710d", text)
	}
	return total, nil
}
