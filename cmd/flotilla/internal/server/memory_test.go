package server

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
)

// TestMemoryMark: a share is of the limit, a size is itself.
func TestMemoryMark(t *testing.T) {
	for _, c := range []struct {
		mark  config.Watermark
		limit int64
		want  int64
	}{
		{config.Watermark{Percent: 80}, 1000, 800}, {config.Watermark{Percent: 80}, 0, 0}, {config.Watermark{Bytes: 5 << 20}, 1000, 5 << 20},
	} {
		if got := memoryMark(c.mark, c.limit); got != c.want {
			t.Errorf("%s of %d is %d, want %d", c.mark, c.limit, got, c.want)
		}
	}
}

func TestTheWatermarkRefersToMemoryThatExists(t *testing.T) {
	for _, c := range []struct{ explicit, cgroup, machine, want int64 }{
		{0, 16, 8, 8}, {0, 4, 8, 4}, {0, 0, 8, 8}, {0, 4, 0, 4}, {6, 4, 8, 6},
	} {
		if got := chooseMemoryLimit(c.explicit, c.cgroup, c.machine); got != c.want {
			t.Errorf("%+v: the limit is %d", c, got)
		}
	}
}
