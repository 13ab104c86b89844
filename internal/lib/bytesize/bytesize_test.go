package bytesize

import "testing"

func TestParse(t *testing.T) {
	for text, want := range map[string]int64{"0": 0, "1000": 1000, "1.5KiB": 1536, "2 MiB": 2 << 20, "16GiB": 16 << 30} {
		if got, err := Parse(text); got != want || err != nil {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "KiB", "1.5", "-1", "-1KiB", "1MB", "NaNKiB", "InfMiB", "9000000000GiB"} {
		if got, err := Parse(text); err == nil {
			t.Errorf("%q is accepted as %d", text, got)
		}
	}
}
