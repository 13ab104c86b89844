package backlog

import (
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// maxName is how many bytes of a client ID or filter a label keeps.
const maxName = 128

// labels are the tenant and then either the filter and the partition, or the client ID and its state.
type labels [3]string

func labelsOf(b *state.Backlog) labels {
	tenant := LabelValue(command.TenantName(b.Key.Tenant))
	switch {
	case b.Share:
		filter, partition := router.CutPartition(b.Key.ClientID)
		return labels{tenant, LabelValue(filter), strconv.Itoa(int(partition.Index))}
	case b.Consumers > 0:
		return labels{tenant, LabelValue(b.Key.ClientID), "connected"}
	}
	return labels{tenant, LabelValue(b.Key.ClientID), "offline"}
}

// LabelValue makes a name short, printable and valid UTF-8. If that changes the name, a hash keeps it distinct.
func LabelValue(name string) string {
	value := strings.Map(func(r rune) rune {
		if r == utf8.RuneError || !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, name[:min(len(name), maxName)])
	if value == name {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%s~%x", value, sum[:8])
}
