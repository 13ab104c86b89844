package client

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// PathSites is the path of the status of the two sites.
const PathSites = "/api/v1/sites"

const (
	// promoteWait is added to Options.Timeout, because the node waits for elections before it responds.
	promoteWait = time.Minute
	// otherSiteWait is how long a promotion waits for the other endpoints once it has found a suitable one. It
	// exceeds the time that a node of the other site waits for silent nodes.
	otherSiteWait = 2 * time.Second
)

// SiteStatus says whether the cluster can lose a site, as seen from the node that responds. It needs no quorum.
func (c *Client) SiteStatus(ctx context.Context) (view.SiteStatus, error) {
	return get[view.SiteStatus](ctx, c, PathSites)
}

// PromoteSite lets a site continue without the other one. Never promote both. It returns when every group has a
// leader, which may take up to a minute longer than Options.Timeout, and it is safe to repeat. dryRun only checks
// that nothing would be lost. Without a quorum, the call needs the bootstrap key or a client certificate.
func (c *Client) PromoteSite(ctx context.Context, site string, dryRun bool) (view.SiteStatus, error) {
	if len(c.endpoints) > 1 {
		if err := c.preferSite(ctx, site); err != nil {
			return view.SiteStatus{}, err
		}
	}
	patient := *c
	patient.opt.Timeout += promoteWait
	return call[view.SiteStatus](ctx, &patient, http.MethodPost, One(PathSites, site)+"/promote", dry(dryRun), nil)
}

// preferSite directs the next request to an endpoint that can promote a site, or else to one that responds. The
// caller may reach both sites while they have no contact, so it also fails if the other site has continued alone.
func (c *Client) preferSite(ctx context.Context, site string) error {
	timed, cancel := context.WithTimeout(ctx, c.opt.Timeout)
	defer cancel()
	replies := make(chan reply, len(c.endpoints))
	for _, e := range c.endpoints {
		go func() { replies <- c.try(timed, http.MethodGet, e, PathSites, nil, 0) }()
	}
	grace := time.AfterFunc(c.opt.Timeout, cancel)
	defer grace.Stop()
	var failed []string
	var accepted, found bool
	for range c.endpoints {
		r := <-replies
		if !r.final() {
			failed = append(failed, r.endpoint+": "+reason(r.err))
			continue
		}
		st, err := decode[view.SiteStatus](r.out, r.err)
		if !found && (err == nil || !accepted) { // only some nodes may know the bootstrap key
			c.answers.Store(&r.endpoint)
			accepted = err == nil
		}
		switch i := slices.IndexFunc(st.Sites, func(s view.Site) bool { return strings.EqualFold(s.Name, site) }); {
		case i < 0:
		case continuedWithout(&st, &st.Sites[i]):
			return &Problem{
				Type: view.ProblemType(view.CodeConflict), Title: http.StatusText(http.StatusConflict),
				Status: http.StatusConflict, Code: view.CodeConflict,
				Detail: fmt.Sprintf("site %s was not promoted, because %s reports that the other site has continued alone", site, r.endpoint),
				Hints:  []string{"omit that endpoint only if its node has been cut off since before the sites were last protected"},
			}
		case st.Sites[i].Promotable && !found:
			found = true
			grace.Reset(otherSiteWait)
		}
	}
	if len(failed) == len(c.endpoints) && ctx.Err() == nil {
		return fmt.Errorf("%w: %s", ErrUnreachable, strings.Join(failed, "; "))
	}
	return context.Cause(ctx)
}

// continuedWithout reports whether the other site has taken over from one that it cannot reach. It may have lost its
// own quorum since then, so the votes count as well as the state.
func continuedWithout(st *view.SiteStatus, site *view.Site) bool {
	demoted := site.Groups == 0 && slices.ContainsFunc(st.Sites, func(s view.Site) bool { return s.Groups > 0 })
	return len(site.Nodes) == 0 && (st.State == view.SitesAlone || demoted)
}
