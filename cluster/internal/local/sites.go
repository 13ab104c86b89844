package local

import (
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/lib/quorum"
)

// ParseSites returns the two zones of the setting sites, sorted and in lower case, or nil for none.
func ParseSites(s string) ([]string, error) {
	if s = strings.TrimSpace(s); s == "" || s == "-" {
		return nil, nil
	}
	names := strings.Split(strings.ToLower(s), ",")
	for i := range names {
		names[i] = strings.TrimSpace(names[i])
		if err := quorum.CheckName(names[i]); err != nil {
			return nil, err
		}
	}
	if len(names) != 2 || names[0] == names[1] {
		return nil, fmt.Errorf("%q does not name two zones: write for example a,b, or - for none", s)
	}
	slices.Sort(names)
	return names, nil
}

// checkLayout validates the replicas and the sites. The sites replace the default number of replicas.
func (s *Settings) checkLayout(bad func(format string, args ...any)) {
	switch sites, err := ParseSites(s.Sites); {
	case s.Replicas < 1 || s.Replicas > 7:
		bad("settings.replicas is %d: it must be 1 to 7", s.Replicas)
	case err != nil:
		bad("settings.sites: %v", err)
	case sites != nil && s.Replicas != 3 && s.Replicas != 2*quorum.PerSite:
		bad("settings.replicas is %d, but settings.sites needs 4: remove one of them", s.Replicas)
	}
}
