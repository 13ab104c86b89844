package router

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"testing"
)

// The model is the list of the positions of all offsets, of which the last is the end.
func TestStreamNumberingFollowsAList(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var n StreamNumbering
		model := []uint64{0, 1}
		for range 30 {
			switch end := len(model) - 1; {
			case rng.IntN(4) == 0:
				to := model[end] + rng.Uint64N(9) - 1
				n, model[end] = n.Jump(uint64(end), to), max(model[end], to)
			case rng.IntN(6) == 0 && end > 1:
				gone := 1 + rng.IntN(end-1)
				n, model = n.Without(uint64(gone)), slices.Delete(model, gone, gone+1)
			default:
				model = append(model, model[end]+1)
			}
		}
		var sent StreamNumbering
		if text, err := json.Marshal(n); err != nil || json.Unmarshal(text, &sent) != nil || sent != n {
			t.Fatalf("seed %d: %s does not decode, %v", seed, text, err)
		}
		for offset, want := range model {
			if got := n.Position(uint64(offset)); got != want {
				t.Fatalf("seed %d: offset %d has position %d, want %d", seed, offset, got, want)
			}
		}
		for position := range model[len(model)-1] + 2 {
			if want, _ := slices.BinarySearch(model, position); n.Offset(position) != uint64(want) {
				t.Fatalf("seed %d: position %d has offset %d, want %d", seed, position, n.Offset(position), want)
			}
		}
	}
}

func TestStreamNumberingRefusesMalformedBytes(t *testing.T) {
	var n StreamNumbering
	early, late := n.Jump(5, 100).Append(nil), n.Jump(9, 104).Append(nil)
	for name, b := range map[string][]byte{
		"truncated": early[:15], "zero": make([]byte, 16), "descending": slices.Concat(late, early), "no jump": slices.Concat(early, late),
	} {
		if n.Decode(b) == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}
