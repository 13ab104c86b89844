package bytesize

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Parse returns the number of bytes in s, which is an integer, or a number followed by KiB, MiB or GiB. It
// drops fractions of a byte.
func Parse(s string) (int64, error) {
	if n, err := strconv.ParseUint(s, 10, 63); err == nil {
		return int64(n), nil
	}
	for unit, bytes := range map[string]float64{"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30} {
		number, ok := strings.CutSuffix(s, unit)
		n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
		if ok && err == nil && n >= 0 && n*bytes < math.MaxInt64 { // NaN fails both comparisons
			return int64(n * bytes), nil
		}
	}
	return 0, fmt.Errorf("%q is not a size: use a number of bytes, or a number with KiB, MiB or GiB", s)
}
