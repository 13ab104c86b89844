package setting

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/flotilla-mqtt/flotilla/session"
)

// These settings select clients. No configuration file has them.
const (
	keyCopies        = "mqtt.copy_per_subscription"
	keyNoAliases     = "mqtt.no_topic_aliases"
	keyBridgeClients = "mqtt.bridge_clients"
	keyDropOldestFor = "inbox.drop_oldest_for"
)

// noClients is the value of an empty list of clients.
const noClients = "-"

// allClients is the list that selects every client.
const allClients = "*"

// maxClientsBytes limits a list of clients, because every CONNECT scans it.
const maxClientsBytes = 4 << 10

func clientList(list string) session.ClientList {
	if list != noClients {
		return session.ClientList(list)
	}
	return ""
}

// parseClients returns a session.ClientList in its stored form: sorted, and without spaces around the patterns.
func parseClients(s string) (string, error) {
	if s = strings.TrimSpace(s); s == "" || s == noClients {
		return noClients, nil
	}
	if len(s) > maxClientsBytes {
		return "", fmt.Errorf("the list has %d bytes, and the limit is %d", len(s), maxClientsBytes)
	}
	var patterns []string
	for p := range strings.SplitSeq(s, ",") {
		p = strings.TrimSpace(p)
		if slices.Contains([]string{"", noClients, "client:", "user:", "tenant:"}, p) ||
			strings.Contains(strings.TrimSuffix(p, "*"), "*") || !utf8.ValidString(p) || strings.ContainsFunc(p, unicode.IsControl) {
			return "", fmt.Errorf("%q is not a client ID, user:NAME or tenant:NAME: separate them with commas, use * only at "+
				"the end of one, or use %s for none", p, noClients)
		}
		patterns = append(patterns, p)
	}
	slices.Sort(patterns)
	return strings.Join(slices.Compact(patterns), ","), nil
}
