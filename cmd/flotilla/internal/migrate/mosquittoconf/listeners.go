package mosquittoconf

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

const (
	// anyIPv4 listens on IPv4 alone, as 0.0.0.0 does in Mosquitto. For a node, 0.0.0.0 includes IPv6.
	anyIPv4 = "::ffff:0.0.0.0"
	// noOrigin is the origin of no web page. Every listener of a node speaks WebSocket, so without it any page
	// could use its visitor's browser to reach a port that browsers could not use before.
	noOrigin = "https://none.invalid"

	defaultAdminPort, defaultClusterPort = 8080, 7400
)

// listener is a listener of Mosquitto and its conversion.
type listener struct {
	*block
	name, host string
	port       int
	tls        bool
	identity   *Directive // takes the user name from the certificate

	anonymous    bool
	anonymousBy  *Directive   // nil for the default
	users, rules []*Directive // name the files
	foreign      []*Directive // name plugins that cannot be converted

	out section
}

func (c *converter) convertListeners() error {
	var all []*listener
	for _, b := range c.openListeners() {
		all = append(all, c.resolve(b))
	}
	for _, port := range c.opt.OmitPorts {
		if !slices.ContainsFunc(all, func(l *listener) bool { return l.port == port }) {
			return fmt.Errorf("--omit-listener %d: the configuration has no listener on this port", port)
		}
	}
	for _, l := range all {
		if outcome, why := c.omission(l); outcome != 0 {
			l.head.report(outcome, "left out, because %s", why)
			if outcome == Narrower { // one refusal for the listener is enough
				outcome = NoEquivalent
			}
			l.reportRest(outcome, "its listener is left out")
		} else if twin := c.twinOf(l); twin != nil {
			twin.host = ""
			l.head.report(Carried, "merged with the listener at %s", twin.head.Place())
			l.reportRest(Carried, "see the listener at "+twin.head.Place())
		} else {
			c.listeners = append(c.listeners, l)
		}
	}
	if len(c.listeners) == 0 {
		all[0].head.report(Invalid, "no listener remains")
	}
	var sections []section
	for _, l := range c.listeners {
		c.convertAddress(l)
		l.convertProtocol()
		c.convertTLS(l)
		sections = append(sections, l.out)
	}
	c.config["mqtt_addr"], c.config["listeners"] = "none", sections
	c.AdminAddr = c.avoidPort(all, "admin_addr", defaultAdminPort)
	c.avoidPort(all, "cluster_addr", defaultClusterPort)
	return nil
}

func (l *listener) reportRest(o Outcome, note string) {
	for _, d := range l.all {
		d.otherwise(o, note)
	}
}

// resolve works out where a listener listens, and whom it admits.
func (c *converter) resolve(b *block) *listener {
	l := &listener{block: b, out: section{}}
	port := "1883"
	if b.head.Name == "listener" {
		words := strings.Fields(b.head.value)
		if port = words[0]; len(words) > 1 && words[1][0] != '#' {
			l.host = words[1]
		}
		b.head.value = port + " " + l.host
	}
	if d := b.last["port"]; d != nil {
		port = d.value
	}
	if d := b.last["bind_address"]; d != nil {
		l.host = d.value
	}
	n, err := c.parseNumber(port)
	if l.port = int(n); err != nil || n < 0 || n > 65535 || n == 0 && l.host == "" {
		l.port = -1
		b.head.report(Invalid, "the port must be a number from 1 to 65535")
	}
	if l.host == "lo" || l.host == "" && b.last["bind_interface"].is("lo") { // libwebsockets takes an interface for a host
		l.host = "localhost"
	}
	switch d := b.last["socket_domain"]; {
	case d.is("ipv4"):
		l.host = cmp.Or(l.host, "0.0.0.0")
	case d.is("ipv6") && l.host == "localhost":
		l.host = "::1"
	case d.is("ipv6"):
		l.host = cmp.Or(l.host, "::")
	default:
		d.report(Invalid, "the value must be ipv4 or ipv6")
	}
	c.resolveTLS(l)
	c.resolveAccess(l)
	return l
}

// omission says why a listener is not converted, or returns 0.
func (c *converter) omission(l *listener) (Outcome, string) {
	switch {
	case slices.Contains(c.opt.OmitPorts, l.port):
		return Ignored, "--omit-listener names it"
	case l.port == 0:
		return Narrower, "a node has no Unix sockets"
	case l.last["protocol"].is("http_api"):
		return NoEquivalent, "the admin API replaces Mosquitto's HTTP API"
	case l.last["psk_hint"] != nil:
		return Narrower, "pre-shared keys over TCP need a proxy: see docs/psk.md"
	case l.last["tls_keyform"].is("engine"):
		return Narrower, "a node cannot use a key in an OpenSSL engine"
	case l.last["enable_proxy_protocol"] != nil && !l.tls && l.last["use_identity_as_username"].on():
		return Narrower, "proxy_identity needs a stored user for each certificate: see docs/psk.md"
	case l.identity != nil && !l.last["require_certificate"].on():
		return NoEffect, "Mosquitto refuses every client if " + l.identity.Name + " lacks require_certificate"
	case c.Version != v16 && l.identity == nil && !l.anonymous && len(l.users)+len(l.foreign) == 0:
		return NoEffect, "Mosquitto 2 refuses every client without password_file or allow_anonymous true (for 1.6, pass --mosquitto-version)"
	}
	return 0, ""
}

// twinOf returns an earlier listener that differs only in its IP version.
func (c *converter) twinOf(l *listener) *listener {
	options := func(l *listener) (lines []string) {
		for name, d := range l.last {
			if name != "socket_domain" {
				lines = append(lines, d.String())
			}
		}
		slices.Sort(lines)
		return lines
	}
	for _, other := range c.listeners {
		if other.port == l.port && min(l.host, other.host) == "0.0.0.0" && max(l.host, other.host) == "::" &&
			slices.Equal(options(l), options(other)) && slices.Equal(l.plugins, other.plugins) && l.last["websockets_origin"] == nil {
			return other
		}
	}
	return nil
}

func (c *converter) convertAddress(l *listener) {
	scheme := "mqtt"
	if l.last["protocol"].is("websockets") {
		scheme = "ws"
	}
	if l.tls {
		scheme += "s"
	}
	l.name = fmt.Sprintf("%s-%d", scheme, l.port)
	for i, other := range c.listeners[:slices.Index(c.listeners, l)] {
		if other.port != l.port {
			continue
		}
		l.name = fmt.Sprintf("%s-%d-%d", scheme, l.port, i+2)
		if other.host == l.host || other.host == "" || l.host == "" {
			l.head.report(Invalid, "the listener at %s has the same port", other.head.Place())
		}
	}
	host := l.host
	ip, _ := netip.ParseAddr(host)
	if ip.IsUnspecified() && ip.Is4() {
		host = anyIPv4
	} else if ip.IsUnspecified() {
		l.head.report(Wider, "a node would also accept IPv4: name one IPv6 address, or none")
	}
	if host != "localhost" && !ip.IsLoopback() {
		l.last["bind_interface"].report(Wider, "a node binds to addresses: give the listener the address of this interface instead")
	}
	addr := net.JoinHostPort(host, strconv.Itoa(l.port))
	l.out["name"], l.out["addr"] = l.name, addr
	l.head.report(Carried, "listener %s on %s", l.name, addr)
}

func (l *listener) convertProtocol() {
	origins := []string{noOrigin}
	if d := l.last["protocol"]; d.is("websockets") {
		l.out.carry(d, "websocket.extra_paths", []string{"*"})
		origins = nil
		for _, d := range l.all {
			if d.Name == "websockets_origin" {
				origins = append(origins, exactOrigin(d))
			}
		}
		if origins == nil {
			origins = []string{"*"}
		}
	} else if !d.is("mqtt") {
		d.report(Invalid, "the value must be mqtt, websockets or http_api")
	}
	l.out.set("websocket.origins", origins)
	l.last["mount_point"].report(Wider, "its clients would reach all topics: isolate them in a tenant, see docs/tenants.md")
	if d := l.last["accept_protocol_versions"]; d != nil && !listsAll(d.value, "3", "4", "5") {
		d.report(Wider, "a listener accepts every MQTT version")
	}
	if d := l.last["enable_proxy_protocol"]; d != nil {
		l.out.carry(d, "proxy_protocol", "v"+d.value)
		l.out["trusted_proxies"] = []string{"0.0.0.0/0", "::/0"}
		d.report(Carried, "Mosquitto trusts any proxy, so narrow trusted_proxies")
		for _, name := range []string{"proxy_protocol_v2_require_tls", "require_certificate"} {
			if l.last[name].on() && !l.tls {
				l.last[name].report(Wider, "a node does not check this in the PROXY header: enforce it in the proxy")
			}
		}
	}
}

// exactOrigin returns a pattern for one origin. A pattern without a port would match every port.
func exactOrigin(d *Directive) string {
	origin := strings.TrimSuffix(d.value, "/")
	scheme, host, found := strings.Cut(origin, "://")
	if !found || strings.ContainsAny(origin, "*?") {
		d.report(NoEffect, "Mosquitto compares it literally, so it matches no web page")
		return noOrigin
	}
	if _, _, err := net.SplitHostPort(host); err != nil {
		origin += map[string]string{"http": ":80", "https": ":443"}[scheme]
	}
	d.report(Carried, "websocket.origins: %s", origin)
	return origin
}

func splitList(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(":, \t", r) })
}

func listsAll(list string, items ...string) bool {
	return !slices.ContainsFunc(items, func(item string) bool { return !slices.Contains(splitList(list), item) })
}

// avoidPort moves a port of the node if Mosquitto uses it, and then returns the new address.
func (c *converter) avoidPort(all []*listener, key string, port int) string {
	uses := func(l *listener) bool { return l.port == port }
	i := slices.IndexFunc(all, uses)
	if i < 0 {
		return ""
	}
	for slices.ContainsFunc(all, uses) {
		port++
	}
	addr := fmt.Sprintf("127.0.0.1:%d", port)
	c.config[key] = addr
	all[i].head.report(NoEffect, "%s moves to %s", key, addr)
	return addr
}
