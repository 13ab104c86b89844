package setup

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/cluster/offline"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/server"
	"github.com/flotilla-mqtt/flotilla/internal/pki"
	"github.com/flotilla-mqtt/flotilla/internal/pki/ca"
)

// The paths that the packages use.
const (
	PackageConfig  = "/etc/flotilla/flotilla.yaml"
	PackageDataDir = "/var/lib/flotilla"
)

// Plan is what an operator has asked for. Only ConfigFile and DataDir are required.
type Plan struct {
	ConfigFile, DataDir string
	NodeID, Zone        string
	Roles               []string
	// ClusterAddr may lack its port. The other two are complete or empty.
	ClusterAddr, AdvertiseAddr        string
	MQTTSAddr, AdminAddr, ProxiedAddr string
	// TLSCert and TLSKey replace the server certificate from the cluster's own CA.
	TLSCert, TLSKey string
	pki.Shared
	// Join has the cluster addresses of members, and is empty for the first node.
	Join []string
}

// Dir returns the directory of the certificates.
func (p *Plan) Dir() pki.Dir { return pki.Dir(filepath.Join(p.DataDir, offline.CADir)) }

// Addr returns the address at which other nodes reach this one.
func (p *Plan) Addr() string { return cmp.Or(p.AdvertiseAddr, p.ClusterAddr) }

// complete fills in the defaults, and makes the paths absolute.
func (p *Plan) complete() (err error) {
	for _, path := range []*string{&p.DataDir, &p.TLSCert, &p.TLSKey} {
		if *path == "" {
			continue
		}
		if *path, err = filepath.Abs(*path); err != nil {
			return err
		}
	}
	if id, err := p.Dir().Identity(); err == nil { // an earlier attempt got this far
		if p.NodeID != "" && p.NodeID != id.NodeID {
			return fmt.Errorf("%s has the certificate of node %s: omit --node-id, or remove that node and delete the directory", p.Dir(), id.NodeID)
		}
		p.NodeID = id.NodeID
	}
	if len(p.Join) == 0 && len(p.Roles) > 0 && !slices.Contains(p.Roles, "store") {
		return errors.New("the first node needs the role store: add a gateway or a witness with flotilla join")
	}
	if p.NodeID == "" {
		name, _ := os.Hostname() // ValidNode refuses an empty name
		p.NodeID, _, _ = strings.Cut(name, ".")
	}
	if err := ca.ValidNode(p.NodeID); err != nil {
		return fmt.Errorf("%w: set --node-id", err)
	}
	if p.ClusterAddr == "" {
		if p.ClusterAddr, err = ownAddress(p.Join); err != nil {
			return err
		}
	}
	p.ClusterAddr, p.AdvertiseAddr = withPort(p.ClusterAddr), withPort(p.AdvertiseAddr)
	host := "0.0.0.0"
	if config.Addr(p.ClusterAddr).Loopback() {
		host, _, _ = net.SplitHostPort(p.ClusterAddr)
	}
	p.MQTTSAddr = cmp.Or(p.MQTTSAddr, net.JoinHostPort(host, "8883"))
	p.ProxiedAddr = cmp.Or(p.ProxiedAddr, net.JoinHostPort(host, "8884"))
	p.AdminAddr = cmp.Or(p.AdminAddr, net.JoinHostPort(host, "8080"))
	return nil
}

func withPort(addr string) string {
	if _, _, err := net.SplitHostPort(addr); err == nil || addr == "" {
		return addr
	}
	return net.JoinHostPort(strings.Trim(addr, "[]"), "7400")
}

// ownAddress returns the address from which this machine reaches a member. Without members, it must have only one.
func ownAddress(members []string) (string, error) {
	for _, member := range members {
		if conn, err := net.Dial("udp", member); err == nil { // this sends nothing
			host, _, err := net.SplitHostPort(conn.LocalAddr().String())
			return host, errors.Join(err, conn.Close())
		}
	}
	if len(members) > 0 {
		return "", fmt.Errorf("this machine cannot resolve or has no route to %s, which the token names", strings.Join(members, ", "))
	}
	all, err := net.InterfaceAddrs()
	if err != nil {
		return "", err
	}
	var own []string
	for _, addr := range all {
		if n, ok := addr.(*net.IPNet); ok && n.IP.To4() != nil && n.IP.IsGlobalUnicast() {
			own = append(own, n.IP.String())
		}
	}
	if len(own) != 1 {
		return "", fmt.Errorf("set --cluster-addr to the address at which the other nodes reach this machine; its IPv4 addresses are %v", own)
	}
	return own[0], nil
}

// text returns the configuration file.
func (p *Plan) text() []byte {
	var b strings.Builder
	line := func(format string, values ...any) {
		for i, v := range values {
			values[i], _ = json.Marshal(v) // strings and lists of them, for which JSON is also YAML
		}
		fmt.Fprintf(&b, format+"\n", values...)
	}
	d, join := p.Dir(), p.Join
	if len(join) == 0 {
		join = []string{p.Addr()} // so that the node never bootstraps a second cluster
	}
	line("# You may edit this file. Check it with flotilla config check, and then restart the node.")
	line("version: 1\ndata_dir: %s", p.DataDir)
	if p.Zone != "" {
		line("zone: %s", p.Zone)
	}
	if len(p.Roles) > 0 {
		line("role: %s", p.Roles)
	}
	line("\ncluster_addr: %s", p.ClusterAddr)
	if p.AdvertiseAddr != "" {
		line("advertise_addr: %s", p.AdvertiseAddr)
	}
	line("join: %s", join)
	line("cluster:\n  tls:\n    ca: %s\n    cert: %s\n    key: %s", d.Path(ca.CertFile), d.Path(ca.NodeCertFile), d.Path(ca.NodeKeyFile))
	line("ca:\n  dir: %s", d)
	if len(p.Names) > 0 {
		line("  names: %s", p.Names)
	}
	cert, key := cmp.Or(p.TLSCert, d.Path(pki.ServerCertFile)), cmp.Or(p.TLSKey, d.Path(pki.ServerKeyFile))
	line("\nmqtt_addr: none")
	if len(p.Roles) == 0 || slices.Contains(p.Roles, "gateway") {
		line("mqtts_addr: %s\ntls:\n  cert: %s\n  key: %s", p.MQTTSAddr, cert, key)
		if len(p.TrustedProxies) > 0 {
			line("listeners:\n  - {name: %s, addr: %s, tls: true, proxy_protocol: v2, trusted_proxies: %s}", server.ProxiedListener, p.ProxiedAddr, p.TrustedProxies)
		}
	}
	line("auth:\n  chain: [{type: builtin}]")
	line("\nadmin_addr: %s\nadmin:\n  auth: [api_key]\n  tls:\n    cert: %s\n    key: %s", p.AdminAddr, cert, key)
	return []byte(b.String())
}
