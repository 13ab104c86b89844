package ui

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

//go:embed page
var files embed.FS

// Dashboard serves the page of one node.
type Dashboard struct {
	// Members returns the addresses of all nodes without asking any.
	Members func() []view.Node
	// ClusterID is empty until the cluster is formed.
	ClusterID func() string
	// TokenEndpoint returns the URL at which the page gets its tokens, or "". Nil: there is none.
	TokenEndpoint func() string
}

// ServeFile answers with a file of the page. It writes nothing and returns false if there is no such file.
func (d Dashboard) ServeFile(w http.ResponseWriter, r *http.Request, name string) bool {
	if name == proofName {
		return d.serveProof(w, r)
	}
	content, err := files.ReadFile("page/" + name)
	if name == bundleName {
		content, err = bundleFor(r, w.Header())
	}
	if err != nil {
		return false
	}
	h := w.Header()
	if path.Ext(name) == ".js" { // the machine's table of types may name one that browsers refuse for modules
		h.Set("Content-Type", "text/javascript; charset=utf-8")
	}
	h.Set("Content-Security-Policy", d.policy(r))
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cache-Control", "no-cache") // a new page must not meet an old script
	h.Set("ETag", fmt.Sprintf(`"%.12x"`, sha256.Sum256(content)))
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
	return true
}

// hostLetters are what a policy allows in the name of a host.
const hostLetters = "abcdefghijklmnopqrstuvwxyz0123456789.-"

// policy lets the page run its own files and nothing else, because it shows names that clients chose. The
// page may connect to its own host, to the ports that members use, and to the provider's token endpoint. The
// policy does not name the hosts of members, because strangers can read it.
func (d Dashboard) policy(r *http.Request) string {
	to := []string{"'self'"}
	if host, _ := split(r.Host); host != "" && strings.Trim(host, hostLetters) == "" {
		to = append(to, "ws://"+host+":*", "wss://"+host+":*")
	}
	for _, n := range d.Members() {
		if _, port := split(n.AdminAddr); port != "" {
			to = append(to, "*:"+port)
		}
		if _, port := split(n.MQTTAddr); port != "" {
			to = append(to, "ws://*:"+port)
		}
	}
	if d.TokenEndpoint != nil {
		to = append(to, sourceOf(d.TokenEndpoint())...)
	}
	slices.Sort(to)
	return "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
		"connect-src " + strings.Join(slices.Compact(to), " ") + "; base-uri 'none'; form-action 'none'; " +
		"frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"
}

// sourceOf returns the source that allows exactly one URL, or nothing if a policy cannot express it.
func sourceOf(address string) []string {
	u, err := url.Parse(address)
	if err != nil {
		return nil
	}
	if host, _ := split(u.Host); host == "" || strings.Trim(host, hostLetters) != "" {
		return nil
	}
	return []string{u.Scheme + "://" + u.Host + strings.NewReplacer(";", "%3B", ",", "%2C").Replace(u.EscapedPath())}
}

// split returns the host in lower case, and the port if it is a number.
func split(addr string) (host, port string) {
	u := url.URL{Host: strings.ToLower(addr)}
	return u.Hostname(), u.Port()
}
