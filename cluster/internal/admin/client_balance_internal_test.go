package admin

import (
	"slices"
	"testing"
)

func TestRoundOfARebalance(t *testing.T) {
	for name, tc := range map[string]struct {
		lan, other, want []int
	}{
		"after a rolling restart":    {lan: []int{45, 45, 0}, want: []int{5, 4, 0}},
		"within a tenth":             {lan: []int{33, 30, 27}, want: []int{0, 0, 0}},
		"too few to spread":          {lan: []int{1, 1, 0}, want: []int{0, 0, 0}},
		"only the excess":            {lan: []int{34, 30, 26}, want: []int{4, 0, 0}},
		"a listener of its own name": {lan: []int{10, 10}, other: []int{500}, want: []int{0, 0, 0}},
	} {
		var b balance
		for _, n := range tc.lan {
			b = append(b, balance{{Name: "lan", Connections: n}}...)
		}
		for _, n := range tc.other {
			b = append(b, balance{{Name: "other", Connections: n}}...)
		}
		if got := b.round(); !slices.Equal(got, tc.want) {
			t.Errorf("%s: a round moves %v, want %v", name, got, tc.want)
		}
	}
}
