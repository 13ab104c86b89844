package health

import (
	"maps"
	"slices"
	"strings"
)

// authHints names the gateways that do not enforce the users and rules, and those whose auth sections differ.
// A difference is no fault: each change of the section passes through it. Nodes without clients report neither.
func authHints(answers map[string]*LocalStatus) (hints []string) {
	alike := map[string][]string{}
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		if warning := answers[id].AuthWarning; warning != "" {
			hints = append(hints, warning)
		}
		if hash := answers[id].AuthHash; hash != "" {
			alike[hash] = append(alike[hash], id)
		}
	}
	if len(alike) < 2 {
		return hints
	}
	var sides []string
	for _, ids := range slices.SortedFunc(maps.Values(alike), slices.Compare) {
		sides = append(sides, "("+strings.Join(ids, ", ")+")")
	}
	return append(hints, "the auth section differs between the nodes "+strings.Join(sides, " and "))
}
