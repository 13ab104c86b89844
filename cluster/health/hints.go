package health

import (
	"maps"
	"slices"
	"strings"
)

// authHints names the gateways that let clients in by different auth sections. That is no fault: each change
// of the section passes through it. Nodes of older versions and nodes without clients report no hash.
func authHints(answers map[string]*LocalStatus) []string {
	alike := map[string][]string{}
	for _, id := range slices.Sorted(maps.Keys(answers)) {
		if hash := answers[id].AuthHash; hash != "" {
			alike[hash] = append(alike[hash], id)
		}
	}
	if len(alike) < 2 {
		return nil
	}
	var sides []string
	for _, ids := range slices.SortedFunc(maps.Values(alike), slices.Compare) {
		sides = append(sides, "("+strings.Join(ids, ", ")+")")
	}
	return []string{"the auth section differs between the nodes " + strings.Join(sides, " and ")}
}
