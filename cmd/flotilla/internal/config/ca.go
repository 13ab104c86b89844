package config

import (
	"net"
	"path/filepath"
	"regexp"
	"time"
)

// minValidity leaves the five minutes that safe-to-stop demands when a certificate is renewed.
const minValidity = 20 * time.Minute

// CA configures the certificate authorities that flotilla init has created.
type CA struct {
	Dir      string   `key:"dir" help:"Directory in which flotilla init or flotilla join has stored the cluster's CAs. If set, the node renews node.pem and server.pem there, and serves flotilla join."`
	Names    []string `key:"names" help:"Further host names and IP addresses for the server certificate, such as that of a load balancer. Nodes that join through this one take them over."`
	Validity Duration `key:"validity" help:"Validity of the certificates that the node issues, at least 20m. It renews them after two thirds of this time."`
}

var hostName = regexp.MustCompile(`^(\*\.)?[A-Za-z0-9_-]{1,63}(\.[A-Za-z0-9_-]{1,63})*$`)

// ServerNames returns the names that the server certificate from ca.dir covers.
func (c *Config) ServerNames() []string {
	names := append([]string{"localhost", "127.0.0.1"}, c.CA.Names...)
	for _, addr := range []Addr{c.ClusterAddr, c.AdvertiseAddr, c.MQTTSAddr, c.AdminAddr} {
		if host, _, err := net.SplitHostPort(string(addr)); err == nil && !addr.Wildcard() {
			names = append(names, host)
		}
	}
	return names
}

func (c *Config) checkCA(bad badFn) {
	if c.CA.Dir == "" {
		if len(c.CA.Names) > 0 || c.CA.Validity != Default().CA.Validity {
			bad("ca.names and ca.validity need ca.dir")
		}
		return
	}
	if want := filepath.Join(c.CA.Dir, "node.pem"); filepath.Clean(c.Cluster.TLS.Cert) != want {
		bad("ca.dir is set, so cluster.tls.cert must be %s", want)
	}
	if c.Ephemeral {
		bad("an ephemeral gateway cannot have ca.dir: give it a pool certificate from flotilla cluster ca issue")
	}
	if time.Duration(c.CA.Validity) < minValidity {
		bad("ca.validity must be at least 20m")
	}
	for _, name := range c.CA.Names {
		if net.ParseIP(name) == nil && !hostName.MatchString(name) {
			bad("ca.names: %q is neither a host name nor an IP address", name)
		}
	}
}
