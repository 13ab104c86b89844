package fragment

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

type pair struct{ key, value []byte }

func divided(key string, size int) (value []byte, pairs []pair) {
	value = make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{key[0]}).Read(value) // it never fails
	for k, v := range Divide([]byte(key), value) {
		pairs = append(pairs, pair{k, v})
	}
	return value, pairs
}

func TestARecordThatFitsIsNotDivided(t *testing.T) {
	value, pairs := divided("S", 4<<20-1<<10-1)
	if len(pairs) != 1 || string(pairs[0].key) != "S" || !bytes.Equal(pairs[0].value, value) {
		t.Errorf("got %d pairs, the first with key %q", len(pairs), pairs[0].key)
	}
}

// Raft logs and stores of format 7 hold these bytes.
func TestStoredFormat(t *testing.T) {
	value, pairs := divided("Sab", 5<<20)
	if got, want := string(pairs[1].key), "f\x00\x00\x00\x03Sab\x00\x04\x00\x00"; got != want {
		t.Errorf("the second key is %q, want %q", got, want)
	}
	if want := append([]byte{0, 0x50, 0, 0}, value[256<<10:512<<10]...); !bytes.Equal(pairs[1].value, want) {
		t.Errorf("the second value begins with %.8x, want %.8x", pairs[1].value, want)
	}
}

func TestJoin(t *testing.T) {
	_, other := divided("H", 5<<20)
	for name, incomplete := range map[string][]pair{
		"alone":               nil,
		"after a lost start":  other[1:],
		"after a lost middle": slices.Concat(other[:3], other[4:]),
		"after a lost end":    other[:len(other)-1],
		"after a short value": {{other[0].key, []byte{1}}},
	} {
		for _, size := range []int{maxWhole, 4 << 20, 4<<20 + 1} {
			value, own := divided("S", size)
			all := slices.Concat(incomplete, own)
			var r Record
			last := slices.IndexFunc(all, func(p pair) bool { return r.Add(p.key, p.value) })
			if last != len(all)-1 || string(r.Key) != "S" || !bytes.Equal(r.Value, value) {
				t.Fatalf("%s, %d bytes: fragment %d of %d completes %q with %d bytes", name, size, last, len(all), r.Key, len(r.Value))
			}
			lo, hi := r.Span()
			for i, p := range all {
				if in := bytes.Compare(lo, p.key) <= 0 && bytes.Compare(p.key, hi) < 0; in != (i >= len(incomplete)) {
					t.Errorf("%s, %d bytes: the span contains %q: %v", name, size, p.key, in)
				}
			}
		}
	}
}

func TestRecordKey(t *testing.T) {
	for key, want := range map[string]string{
		"": "", "Sab": "Sab", "f": "", "f\x00\x00\x00\x02Sa0000": "Sa", "f\x00\x00\x00\x03Sa0000": "", "f\x00\x00\x00\x000000": "",
	} {
		if got := RecordKey([]byte(key)); string(got) != want {
			t.Errorf("RecordKey(%q) = %q, want %q", key, got, want)
		}
	}
}
