package textfile

import (
	"errors"
	"strings"
	"testing"
)

func TestYAMLReplacesNoBreakSpacesOnlyOutsideValues(t *testing.T) {
	for _, c := range [][2]string{ // _ stands for a no-break space
		{"version:_ 1\n", "version:  1\n"},
		{"a:_\n__b: 1\n_-_-_c:_d\n__\n", "a: \n  b: 1\n - - c: d\n  \n"},
		{"\"a b\":_1\n'c':_2", "\"a b\": 1\n'c': 2"},
		{"a:_{b:_1, c:_{d:_'e, f:_'}}", "a: {b: 1, c: {d: 'e, f:_'}}"},
		{"- {a:_\"b\\\", c:_\",_d:_1}", "- {a: \"b\\\", c:_\", d: 1}"},
		{"dir: a,_b\n", "dir: a,_b\n"},
		{"a: b_c_\n", "a: b_c \n"},
		{"- c_# d\n- 'e_#'_\n", "- c # d\n- 'e_#' \n"},
		{"deny: [_a/#,_b_c,_'d,_e'_]", "deny: [ a/#, b_c, 'd,_e' ]"},
		{"a: b, c:_d\n", "a: b, c:_d\n"},
		{"a: b[_c]_-_d\n", "a: b[_c]_-_d\n"},
		{"a: \"b:_c\"\n- 'e:_'\n", "a: \"b:_c\"\n- 'e:_'\n"},
		{"a: it's # isn't: 'so\nb:_1", "a: it's # isn't: 'so\nb: 1"},
		{"- a:_|\n____b:_c\n\n    _-_d\n  e:_1\n", "- a: |\n    b:_c\n\n    _-_d\n  e: 1\n"},
		{"a: >- # b\nc:_1\n", "a: >- # b\nc: 1\n"},
		{"- |\n__a:_b\n-_c:_d", "- |\n  a:_b\n- c: d"},
		{"#a:_b", "#a:_b"},
	} {
		in, want := strings.ReplaceAll(c[0], "_", "\u00A0"), strings.ReplaceAll(c[1], "_", "\u00A0")
		if got, err := YAML([]byte(in)); string(got) != want || err != nil {
			t.Errorf("%q:\n got %q, %v\nwant %q", in, got, err, want)
		}
	}
	if _, err := YAML([]byte("a: 1\nb: \xFC")); !errors.Is(err, ErrEncoding) {
		t.Errorf("Latin-1: got %v", err)
	}
}

func TestTabIndentNamesTheLine(t *testing.T) {
	if err := TabIndent([]byte("a:\n \tb: 1\n")); err == nil || !strings.HasPrefix(err.Error(), "line 2:") {
		t.Errorf("got %v, want line 2", err)
	}
	if err := TabIndent([]byte("a:\tb\n")); err != nil {
		t.Errorf("a tab behind the key: got %v", err)
	}
}
