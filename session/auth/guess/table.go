package guess

// table is a map that forgets what was not used for long. It holds up to twice its size.
type table[K comparable, V any] struct {
	size       int
	young, old map[K]V
}

// get returns the zero value for a key that is not there.
func (t *table[K, V]) get(k K) V {
	v, ok := t.young[k]
	if !ok {
		if v, ok = t.old[k]; ok {
			t.put(k, v)
		}
	}
	return v
}

func (t *table[K, V]) put(k K, v V) {
	if t.young == nil || len(t.young) >= t.size {
		t.young, t.old = map[K]V{}, t.young
	}
	t.young[k] = v
}
