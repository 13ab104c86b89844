package tracecontext

import (
	"strings"
	"testing"
)

func TestHeaders(t *testing.T) {
	const valid = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	long, short := "="+strings.Repeat("x", 256), "="+strings.Repeat("x", 120)
	four := "a" + short + ",b" + short + ",c" + short + ",d" + short
	// A newline separates repeated headers.
	for name, c := range map[string]struct{ parents, states, parent, state string }{
		"empty state":        {valid, "", valid, ""},
		"several states":     {valid, "a=1 ,\t,b@c= 2\n\nd=3", valid, "a=1,b@c= 2,d=3"},
		"invalid state":      {valid, "a=1,b=\xff", valid, ""},
		"too many members":   {valid, strings.Repeat("a=1,", 33), valid, ""},
		"long members first": {valid, "a" + long + ",b" + long + ",c=1", valid, "a" + long + ",c=1"},
		"then from the end":  {valid, four + ",e" + short, valid, four},
		"later version":      {"01" + valid[2:] + "-more", "a=1", valid, "a=1"},
		"unknown flags":      {"01" + valid[2:53] + "ff", "", valid[:53] + "03", ""},
		"repeated key":       {valid, "a=1,ab=2\na=3", valid, "a=1,ab=2"},
		"repeated parent":    {valid + "\n" + valid, "a=1", "", ""},
		"uppercase parent":   {strings.ToUpper(valid), "a=1", "", ""},
		"empty parent":       {"", "a=1", "", ""},
	} {
		var h Headers
		for v := range strings.SplitSeq(c.parents, "\n") {
			h.Add("TraceParent", v)
		}
		for v := range strings.SplitSeq(c.states, "\n") {
			h.Add("TRACESTATE", v)
		}
		if got, _ := Inject(h.Attach(t.Context()), nil); got[ParentKey] != c.parent || got[StateKey] != c.state {
			t.Errorf("%s: %q", name, got)
		}
	}
}
