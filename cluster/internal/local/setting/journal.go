package setting

import (
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

// keyJournalExcludes lists the tenants whose messages are not recorded. No configuration file has it.
const keyJournalExcludes = "journal.exclude_tenants"

// noTenants is the value of an empty list of tenants. It cannot be the name of one.
const noTenants = "-"

// maxTenantsBytes limits the length of a list of tenants.
const maxTenantsBytes = 16 << 10

// JournalExcludes returns the names of the tenants for which no node writes message records.
func JournalExcludes(v *state.ControlView) []string {
	list := v.Settings[keyJournalExcludes]
	if list == "" || list == noTenants {
		return nil
	}
	return strings.Split(list, ",")
}

// parseTenants returns a comma-separated list of tenant names in its stored form: sorted and without spaces.
func parseTenants(s string) (string, error) {
	if s = strings.TrimSpace(s); s == "" || s == noTenants {
		return noTenants, nil
	}
	if len(s) > maxTenantsBytes {
		return "", fmt.Errorf("the list has %d bytes, and the limit is %d", len(s), maxTenantsBytes)
	}
	var names []string
	for name := range strings.SplitSeq(s, ",") {
		if name = strings.TrimSpace(name); name != command.DefaultTenant && auth.CheckTenantName(name) != nil {
			return "", fmt.Errorf("%q is not a tenant name: separate names with commas, or use %s for none", name, noTenants)
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ","), nil
}
