package typed

import (
	"fmt"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// outcome reads the value of a key in line 1, and returns its items or the line of its problem.
func outcome(t *testing.T, read func(*yaml.Node) ([]string, error), value string) string {
	t.Helper()
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte("key: "+value), &doc); err != nil {
		t.Fatal(err)
	}
	n := doc.Content[0].Content[1]
	items, err := read(n)
	if err != nil {
		return fmt.Sprint("line ", Line(n, err))
	}
	return strings.Join(items, "|")
}

func TestListIsReadAsMeantOrRefusedWithItsLine(t *testing.T) {
	for value, want := range map[string]string{
		"a": "a", "[a, b]": "a|b", "a, b": "a|b", "a , b": "a|b", "\n - a, b\n - c": "a|b|c", "a,\n b": "a|b", "[]": "",
		"[living room/lamp]": "living room/lamp", "\n - a,b": "a,b", "[-1, a-b]": "-1|a-b", "a[0]": "a[0]", "[&x a, *x]": "a|a",
		`"a, b"`: "a, b", `'-a - b'`: "-a - b", `["“a”", ""]`: "“a”|",
		"CN=pump 7,O=Acme": "CN=pump 7,O=Acme", "\n - CN=a,O=Acme\\, Inc.": `CN=a,O=Acme\, Inc.`,

		"a,b": "line 1", "a b": "line 1", "a; b": "line 1", "a,": "line 1", "a, b]": "line 1", `a, "b"`: "line 1", "CN=a, O=b": "line 1",
		"“a”": "line 1", "[“a”, b]": "line 1", "!a": "line 1", "#": "line 1", "{a: b}": "line 1", "|\n a\n b": "line 1",
		"\n a\n b": "line 2", "\n -a": "line 2", "\n -a\n -b": "line 2", "\n - a\n - b\n  - c": "line 3", "\n - a,\n - b": "line 2",
	} {
		if got := outcome(t, List, value); got != want {
			t.Errorf("%q gives %q, want %q", value, got, want)
		}
	}
}

func TestWordsAreSplitAtCommasAndSpaces(t *testing.T) {
	for value, want := range map[string]string{
		"a,b c": "a|b|c", `"[a, b]"`: "a|b", `["a,b", "", c]`: "a|b|c", "a,,b": "a||b", "|\n a\n b": "a|b",
		"\n - a\n  - b": "line 2", "\n -a\n -b": "line 2", "[[a]]": "line 1",
	} {
		if got := outcome(t, Words, value); got != want {
			t.Errorf("%q gives %q, want %q", value, got, want)
		}
	}
}

func TestBool(t *testing.T) {
	for want, words := range map[bool]string{true: "true True yes YES on 1", false: "false FALSE no No off 0"} {
		for word := range strings.FieldsSeq(words) {
			if got, err := Bool(word); got != want || err != nil {
				t.Errorf("%s gives %v, %v", word, got, err)
			}
		}
	}
	if _, err := Bool("nope"); err == nil {
		t.Error("nope is accepted")
	}
}
