package clients

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	compatPage   = "../../docs/compatibility.md"
	compatHeader = "| Client | Version | MQTT | Connected | Backlog | Killed node |\n|---|---|---|---|---|---|\n"
)

// checkCompatPage compares the results with the page's table, or writes them. An entry that was not run keeps its
// rows. The comparison ignores the clients' versions, so that an update matters only if it changes a result.
func checkCompatPage(t *testing.T, entries []*compatEntry) {
	before, rest, found := strings.Cut(readText(t, compatPage), compatHeader)
	if !found {
		t.Fatalf("%s lacks the table header\n%s", compatPage, compatHeader)
	}
	old := regexp.MustCompile(`^(\|.*\n)*`).FindString(rest)
	var table string
	for _, e := range entries {
		table += e.rows()
		for row := range strings.Lines(old) {
			if e.runs == nil && strings.HasPrefix(row, "| "+e.title()+" |") {
				table += row
			}
		}
	}
	if os.Getenv("FLOTILLA_COMPATIBILITY") == "write" {
		if err := os.WriteFile(compatPage, []byte(before+compatHeader+table+rest[len(old):]), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	version := regexp.MustCompile(`(?m)^(\|[^|]*)\|[^|]*`)
	if version.ReplaceAllString(old, "$1") != version.ReplaceAllString(table, "$1") {
		t.Errorf("%s says\n%s\nbut the results are\n%s\nIf the change is intended, run `make compatibility`.", compatPage, old, table)
	}
}

func (e *compatEntry) title() string {
	if e.setting != "" {
		return e.name + ", with `" + e.setting + "`"
	}
	return e.name
}

// rows formats the results. Protocol versions with equal results share a row.
func (e *compatEntry) rows() (text string) {
	var protocols grouping
	for runs := range slices.Chunk(e.runs, 3) {
		var cells []string
		for scenario := range runs[0].faults {
			cells = append(cells, compatCell(runs, scenario))
		}
		protocols.add(strings.Join(cells, " | "), runs[0].protocol)
	}
	for _, g := range protocols {
		text += fmt.Sprintf("| %s | %s | %s | %s |\n", e.title(), e.version, g.members, g.key)
	}
	return text
}

func compatCell(runs []*compatRun, scenario int) string {
	var levels grouping
	for _, r := range runs {
		for _, fault := range r.faults[scenario] {
			levels.add(fault, fmt.Sprint(r.qos))
		}
	}
	if levels == nil {
		return "ok"
	}
	var parts []string
	for _, g := range levels {
		parts = append(parts, fmt.Sprintf("**%s** (QoS %s)", g.key, g.members))
	}
	return strings.Join(parts, ", ")
}

// grouping lists the members of each key, in the order in which they were added.
type grouping []struct{ key, members string }

func (g *grouping) add(key, member string) {
	for i := range *g {
		if (*g)[i].key == key {
			(*g)[i].members += ", " + member
			return
		}
	}
	*g = append(*g, grouping{{key, member}}...)
}

func readText(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
