package admin

import (
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

// sessionMatcher evaluates a view.SessionSelector for the sessions of one shard.
type sessionMatcher struct {
	view.SessionSelector
	pattern idPattern
	now     int64 // the shard's clock
}

func newSessionMatcher(sel view.SessionSelector, now int64) *sessionMatcher {
	return &sessionMatcher{sel, parseIDPattern(sel.Client), now}
}

// names checks the client ID and the user.
func (m *sessionMatcher) names(in *state.SessionInfo) bool {
	return (m.User == "" || m.User == in.Username) && (m.Client == "" || m.pattern.matches(in.Key.ClientID))
}

// age checks the time offline. An unknown time is never long enough.
func (m *sessionMatcher) age(in *state.SessionInfo) bool {
	return m.OfflineS == 0 || in.OfflineSince() != 0 && m.now-in.OfflineSince() >= int64(m.OfflineS)*1000
}

// idPattern holds the literal parts of a pattern, between which any text may occur.
type idPattern []string

func parseIDPattern(text string) (p idPattern) {
	var part []byte
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\' && i+1 < len(text):
			i++
			part = append(part, text[i])
		case text[i] != '*':
			part = append(part, text[i])
		case len(p) == 0 || len(part) > 0: // a repeated * adds nothing
			p, part = append(p, string(part)), nil
		}
	}
	return append(p, string(part))
}

func (p idPattern) matches(id string) bool {
	rest, ok := strings.CutPrefix(id, p[0])
	if len(p) == 1 {
		return ok && rest == ""
	}
	for i := 1; ok && i < len(p)-1; i++ {
		_, rest, ok = strings.Cut(rest, p[i])
	}
	return ok && strings.HasSuffix(rest, p[len(p)-1])
}
