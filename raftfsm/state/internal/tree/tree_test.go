package tree

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

// Every version stays balanced and equal to a plain map, whatever happens to later versions.
func TestVersionsAgainstMaps(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	versions := []Map[int]{FromSorted([]Entry[int]{{"1", 1}, {"2", 2}, {"3", 3}, {"4", 4}})}
	models := []map[string]int{{"1": 1, "2": 2, "3": 3, "4": 4}}
	for i := range 2000 {
		m, model, key := versions[i], maps.Clone(models[i]), strconv.Itoa(rnd.IntN(100))
		if rnd.IntN(2) == 0 {
			m, model[key] = m.With(key, i), i
		} else {
			m = m.Without(key)
			delete(model, key)
		}
		versions, models = append(versions, m), append(models, model)
	}
	for i, m := range versions {
		if m.Len() != len(models[i]) || !maps.Equal(maps.Collect(m.From("")), models[i]) || !balanced(m.root) {
			t.Fatalf("version %d differs from its model, or leans", i)
		}
		var got []string
		for k := range m.From("50") {
			got = append(got, k)
		}
		want := slices.DeleteFunc(slices.Sorted(maps.Keys(models[i])), func(k string) bool { return k < "50" })
		if below := m.Rank("50"); below != m.Len()-len(want) {
			t.Fatalf("version %d has %d keys below 50, want %d", i, below, m.Len()-len(want))
		}
		if !slices.Equal(got, want) {
			t.Fatalf("version %d from 50: %v, want %v", i, got, want)
		}
	}
}

func balanced(n *node[int]) bool {
	if n == nil {
		return true
	}
	lean := n.left.height() - n.right.height()
	return lean >= -1 && lean <= 1 && balanced(n.left) && balanced(n.right)
}
