package router

import (
	"fmt"
	"strings"
	"testing"
)

func TestSplitDelayed(t *testing.T) {
	for topic, want := range map[string]string{
		"$delayed/5/a/b": "5 a/b", "$delayed/0//": "0 /", "$delayed/42949669/a": "42949669 a",
		"$delayed/42949670/a": "", "$delayed/-1/a": "", "$delayed/1.5/a": "", "$delayed//a": "", "$delayed/5": "",
		"$delayed/5/": "", "$delayed/5/$delayed/5/a": "", "5/a": "",
	} {
		got := ""
		if seconds, target, err := SplitDelayed([]byte(topic)); err == nil {
			got = fmt.Sprintf("%d %s", seconds, target)
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", topic, got, want)
		}
	}
}

func TestCheckStreamName(t *testing.T) {
	for name, want := range map[string]bool{
		"Az09._-": true, strings.Repeat("a", 128): true,
		strings.Repeat("a", 129): false, "": false, "..": false, "a/b": false, "a@1": false, DelayedStream: false,
	} {
		if err := CheckStreamName(name); (err == nil) != want {
			t.Errorf("%q: %v", name, err)
		}
	}
}
