package gateway

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

const pathHeader = `# Written by FLOTILLA_GOLDEN=write go test -run TestPublishPaths ./cluster/internal/gateway
#
# Each effect is followed by the cases that have it. A missing dimension means any value, and != lists exceptions.
# The gateway is n1. Shard 1 has the topic, and shard 3 the publisher's session and the delayed messages.
#
# source  -delayed has a $delayed topic, and -due has waited for its delay.
#         pathSources has the QoS of each source.
# limit   Disk space is low, the tenant is at its quota, a queue in shard 2 is full, every shard answers with the
#         given code, or the lanes are closed. Limits are tried with subs=none,mixed, and size=large with subs=mixed.
# subs    A subscriber is on n2 unless it is -local, and in shard 2 unless it is @1. Connected and offline sessions
#         are persistent. The queue of delayed messages exists whenever a stream does.
`

// pathSet has one bit for each value of each dimension. It stands for all combinations of these values.
type pathSet uint64

func (s pathSet) has(c pathSet) bool { return c&^s == 0 }

type pathDimension struct {
	name   string
	values []string
	first  pathSet
}

func (d *pathDimension) all() pathSet { return d.first<<len(d.values) - d.first }

func (d *pathDimension) bit(value string) pathSet { return d.first << slices.Index(d.values, value) }

// pathTable holds the effects of all cases.
type pathTable struct {
	dims    []pathDimension
	cases   []pathSet
	effects map[string][]pathSet // in the order of cases
}

func newPathTable(t *testing.T) *pathTable {
	sources := "source"
	for _, s := range pathSources() {
		sources += " " + s.name
	}
	p, next := &pathTable{effects: map[string][]pathSet{}}, pathSet(1)
	for _, dim := range []string{
		sources, "qos 0 1 2", "retain no yes", "size small large", "qos0_offline off on",
		"limit " + pathLimits, "subs " + pathSubscribers,
	} {
		words := strings.Fields(dim)
		p.dims = append(p.dims, pathDimension{words[0], words[1:], next})
		next <<= len(words) - 1
	}
	if next == 0 {
		t.Fatal("the dimensions have more values than a pathSet has bits")
	}
	return p
}

func (p *pathTable) add(record map[string]string, values ...string) {
	var c pathSet
	for i, value := range values {
		c |= p.dims[i].bit(value)
	}
	p.cases = append(p.cases, c)
	for where, what := range record {
		effect := where + ": " + what
		p.effects[effect] = append(p.effects[effect], c)
	}
}

func (p *pathTable) format(s pathSet) string {
	var terms []string
	for _, d := range p.dims {
		in := slices.DeleteFunc(slices.Clone(d.values), func(v string) bool { return !s.has(d.bit(v)) })
		out := slices.DeleteFunc(slices.Clone(d.values), func(v string) bool { return s.has(d.bit(v)) })
		if len(in) <= len(out)+1 {
			terms = append(terms, d.name+"="+strings.Join(in, ","))
		} else if len(out) > 0 {
			terms = append(terms, d.name+"!="+strings.Join(out, ","))
		}
	}
	return strings.Join(terms, " ")
}

func (p *pathTable) parse(line string) pathSet {
	s := ^pathSet(0)
	for term := range strings.FieldsSeq(line) {
		name, values, _ := strings.Cut(term, "=")
		name, except := strings.CutSuffix(name, "!")
		d := p.dims[slices.IndexFunc(p.dims, func(d pathDimension) bool { return d.name == name })]
		if !except {
			s &^= d.all()
		}
		for value := range strings.SplitSeq(values, ",") {
			s ^= d.bit(value)
		}
	}
	return s
}

// cover returns a few sets that together contain the given cases, and no other case that was run.
func (p *pathTable) cover(cases []pathSet) (sets []pathSet) {
	others := pathsWithout(p.cases, cases)
	for left := slices.Clone(cases); len(left) > 0; {
		s := left[len(left)-1]
		widen := func(by pathSet) {
			if !slices.ContainsFunc(others, (s | by).has) {
				s |= by
			}
		}
		for _, d := range slices.Backward(p.dims) {
			widen(d.all())
		}
		for _, d := range slices.Backward(p.dims) {
			for _, value := range d.values {
				if other := s&^d.all() | d.bit(value); slices.ContainsFunc(cases, other.has) {
					widen(other)
				}
			}
		}
		sets, left = append(sets, s), slices.DeleteFunc(left, s.has)
	}
	for i := len(sets) - 1; i >= 0; i-- {
		if rest := slices.Concat(sets[:i], sets[i+1:]); len(pathsIn(cases, rest)) == len(cases) {
			sets = rest
		}
	}
	return sets
}

func pathsIn(cases, sets []pathSet) (in []pathSet) {
	for _, c := range cases {
		if slices.ContainsFunc(sets, func(s pathSet) bool { return s.has(c) }) {
			in = append(in, c)
		}
	}
	return in
}

func pathsWithout(cases, remove []pathSet) []pathSet {
	remove = slices.Sorted(slices.Values(remove))
	return slices.DeleteFunc(slices.Clone(cases), func(c pathSet) bool {
		_, found := slices.BinarySearch(remove, c)
		return found
	})
}

func (p *pathTable) describe(cases []pathSet) string {
	var lines []string
	for _, s := range p.cover(cases) {
		lines = append(lines, "\t"+p.format(s)+"\n")
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// compare reports the cases that have gained or lost an effect.
func (p *pathTable) compare(t *testing.T, file string) {
	if os.Getenv("FLOTILLA_GOLDEN") == "write" {
		text := pathHeader + "\n"
		for _, effect := range slices.Sorted(maps.Keys(p.effects)) {
			text += effect + "\n" + p.describe(p.effects[effect])
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	golden, heading := map[string][]pathSet{}, ""
	for effect := range p.effects {
		golden[effect] = nil
	}
	for line := range strings.Lines(string(text)) {
		if line[0] == '\t' {
			golden[heading] = append(golden[heading], p.parse(line))
		} else {
			heading = strings.TrimSpace(line)
		}
	}
	for _, effect := range slices.Sorted(maps.Keys(golden)) {
		got, want := p.effects[effect], pathsIn(p.cases, golden[effect])
		if lost := pathsWithout(want, got); len(lost) > 0 {
			t.Errorf("%d cases have lost `%s`:\n%s", len(lost), effect, p.describe(lost))
		}
		if gained := pathsWithout(got, want); len(gained) > 0 {
			t.Errorf("%d cases have gained `%s`:\n%s", len(gained), effect, p.describe(gained))
		}
	}
	t.Logf("compared %d cases", len(p.cases))
}
