package filterset

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSetAgainstAMap(t *testing.T) {
	rng, names := rand.New(rand.NewPCG(1, 1)), []string{"a", "b/#", "c/+", "d"}
	var s Set
	model := map[string]bool{}
	for step := range 2000 {
		switch name := names[rng.IntN(len(names))]; rng.IntN(20) {
		case 0:
			for f := range s.All() {
				s.Delete(f)
			}
			clear(model)
		case 1, 2, 3, 4, 5, 6, 7, 8:
			s.Delete(name)
			delete(model, name)
		default:
			s.Add(name)
			model[name] = true
		}
		got, want := slices.Sorted(s.All()), slices.Sorted(maps.Keys(model))
		if !slices.Equal(got, want) || s.Len() != len(want) {
			t.Fatalf("step %d: %q, which it counts as %d; want %q", step, got, s.Len(), want)
		}
		for _, name := range append(names, "") {
			if s.Has(name) != model[name] {
				t.Fatalf("step %d: Has(%q) is %v among %q", step, name, s.Has(name), want)
			}
		}
	}
}

func TestOneFilterNeedsNoMemory(t *testing.T) {
	s := new(Set)
	if n := testing.AllocsPerRun(10, func() { *s = Set{}; s.Add("a") }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
