package router

import "testing"

func TestCovers(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"a/#", "a/#"}: true, {"a/#", "a"}: true, {"a/#", "a/+/c"}: true, {"a/+", "a/b"}: true, {"$a/#", "$a/b"}: true,
		{"a/+", "a/#"}: false, {"a/b", "a/+"}: false, {"a/#", "#"}: false, {"a/+", "a"}: false, {"a", "a/#"}: false, {"#", "$a"}: false,
	} {
		if got := Covers(pair[0], pair[1]); got != want {
			t.Errorf("%q: got %v, want %v", pair, got, want)
		}
	}
}
