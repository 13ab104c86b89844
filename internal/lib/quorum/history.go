package quorum

import (
	"fmt"
	"strconv"
	"strings"
)

// maxSiteName keeps an encoded History within one field of the cluster port's preamble.
const maxSiteName = 40

// CheckName returns an error if a zone cannot be the name of a site. The name must be in lower case.
func CheckName(site string) error {
	if site == "" || len(site) > maxSiteName || strings.Trim(site, "abcdefghijklmnopqrstuvwxyz0123456789._-") != "" {
		return fmt.Errorf("%q is not the name of a site: use up to %d letters, digits, dots, hyphens and underscores", site, maxSiteName)
	}
	return nil
}

// History says which site was promoted in each epoch. It keeps the last two runs of promotions of one site.
// Forgetting older ones is safe, because it only takes quorums away. The zero value has no promotion.
type History struct{ runs [2]run }

// run covers the epochs from first up to, but not including, next.
type run struct {
	site        string
	first, next uint64
}

// Next is the first epoch without a promotion.
func (h History) Next() uint64 { return h.runs[0].next }

// Last is the site that was promoted last, or "".
func (h History) Last() string { return h.runs[0].site }

// At returns the site that was promoted in an epoch, or "".
func (h History) At(epoch uint64) string {
	for _, r := range h.runs {
		if r.first <= epoch && epoch < r.next {
			return r.site
		}
	}
	return ""
}

// With adds a promotion. It changes nothing if the epoch is over.
func (h History) With(site string, epoch uint64) History {
	switch {
	case epoch == h.Next() && site == h.Last():
		h.runs[0].next++
	case epoch >= h.Next():
		h.runs = [2]run{{site, epoch, epoch + 1}, h.runs[0]}
	}
	return h
}

// Conflicts reports whether the two histories give one epoch to different sites.
func (h History) Conflicts(other History) bool {
	for _, a := range h.runs {
		for _, b := range other.runs {
			if a.site != b.site && max(a.first, b.first) < min(a.next, b.next) {
				return true
			}
		}
	}
	return false
}

// String returns the stored form, such as "a:2:3,b:0:2".
func (h History) String() string {
	var runs []string
	for _, r := range h.runs {
		if r.site != "" {
			runs = append(runs, fmt.Sprintf("%s:%d:%d", r.site, r.first, r.next))
		}
	}
	return strings.Join(runs, ",")
}

// ParseHistory is the inverse of String.
func ParseHistory(s string) (History, error) {
	var h History
	if s == "" {
		return h, nil
	}
	for i, text := range strings.SplitN(s, ",", len(h.runs)) {
		site, epochs, _ := strings.Cut(text, ":")
		from, to, _ := strings.Cut(epochs, ":")
		first, errFirst := strconv.ParseUint(from, 10, 32)
		next, errNext := strconv.ParseUint(to, 10, 32)
		if errFirst != nil || errNext != nil || CheckName(site) != nil || first >= next || i > 0 && next > h.runs[0].first {
			return History{}, fmt.Errorf("%q is not a list of promotions", s)
		}
		h.runs[i] = run{site, first, next}
	}
	return h, nil
}
