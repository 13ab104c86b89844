package router

import (
	"strings"
	"testing"
)

func TestOverlap(t *testing.T) {
	for pair, want := range map[string]bool{
		"a/b a/b": true, "a/+ +/b": true, "a a/#": true, "# a/b": true, "a/ a/+": true, "$SYS/# $SYS/x": true,
		"a/b a/c": false, "a a/+": false, "a/+ a/b/c": false, "# $SYS/x": false, "+/x $SYS/x": false,
	} {
		a, b, _ := strings.Cut(pair, " ")
		if Overlap(a, b) != want || Overlap(b, a) != want {
			t.Errorf("overlap of %s and %s is not %v", a, b, want)
		}
	}
}
