package rounds

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestCallersShareOnlyARequestThatStartsAfterThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(func(fn func()) { go fn() }, func(_ string, args []int) ([]int, error) {
			time.Sleep(time.Second)
			return args, nil
		})
		first := g.Join("a", 1)
		synctest.Wait()
		joined := []*Round[int, []int]{first, g.Join("a", 2), g.Join("a", 3), g.Join("b", 4)}
		for i, want := range [][]int{{1}, {2, 3}, {2, 3}, {4}} {
			if got, err := joined[i].Wait(t.Context()); err != nil || !slices.Equal(got, want) {
				t.Errorf("caller %d got %v, %v, want %v", i+1, got, err, want)
			}
		}
	})
}
