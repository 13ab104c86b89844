package mosquittoconf

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

// maxAccessBytes bounds a file of users or ACLs. It is the limit of flotilla user import.
const maxAccessBytes = 1 << 30

// security returns the block with the security directives of a listener.
func (c *converter) security(l *listener) *block {
	if c.perListener() {
		return l.block
	}
	return c.broker
}

// resolveAccess finds the users and rules of a listener, and whether it admits anonymous clients.
func (c *converter) resolveAccess(l *listener) {
	s := c.security(l)
	if d := s.last["password_file"]; d != nil {
		l.users = append(l.users, d)
	}
	if d := s.last["acl_file"]; d != nil {
		l.rules = append(l.rules, d)
	}
	for _, p := range slices.Concat(c.broker.plugins, l.plugins) {
		l.resolvePlugin(p)
	}
	l.anonymousBy = s.last["allow_anonymous"]
	for _, d := range l.all {
		if d.Name == "listener_allow_anonymous" || d == s.last["allow_anonymous"] {
			l.anonymousBy = d
		}
	}
	l.anonymous = l.anonymousBy.on()
	if l.anonymousBy == nil {
		l.anonymous = c.localOnly || c.Version == v16 && len(l.users)+len(l.foreign) == 0 && s.last["psk_file"] == nil
	}
	if l.identity != nil {
		l.users, l.anonymous = nil, false
	}
}

// resolvePlugin recognizes the plugins that come with Mosquitto by their file names.
func (l *listener) resolvePlugin(p *block) {
	library := p.head.value[strings.LastIndexAny(p.head.value, "/\\ \t")+1:]
	library, _, _ = strings.Cut(library, ".")
	option := func(name string) []*Directive {
		d := p.last["plugin_opt_"+name]
		if d == nil {
			p.head.report(Invalid, "plugin_opt_%s is missing", name)
			return nil
		}
		d.public = true
		if p.head.Outcome == Ignored { // that applies only to plugins that cannot be converted
			p.head.Outcome = Carried
		}
		p.head.report(Carried, "see %s", d.Place())
		return []*Directive{d}
	}
	switch library {
	case "mosquitto_dynamic_security":
		file := option("config_file")
		l.users, l.rules = append(l.users, file...), append(l.rules, file...)
	case "mosquitto_password_file":
		l.users = append(l.users, option("password_file")...)
	case "mosquitto_acl_file":
		l.rules = append(l.rules, option("acl_file")...)
	case "mosquitto_persist_sqlite":
		p.head.report(NoEquivalent, "its sessions cannot be imported, but flotilla migrate retained copies the retained messages")
	default:
		l.foreign = append(l.foreign, p.head)
	}
}

// admitsAnonymous reports whether a client without a user name can connect.
func (l *listener) admitsAnonymous() bool {
	return l.anonymous && !l.last["use_username_as_clientid"].on()
}

func (c *converter) convertAccess() {
	c.broker.last["clientid_prefixes"].report(Wider, "a node accepts every client ID")
	var certificates, passwords, restricted bool
	for _, l := range c.listeners {
		certificates, passwords = certificates || l.identity != nil, passwords || l.identity == nil
		restricted = restricted || !l.anonymous || len(l.users)+len(l.rules)+len(l.foreign) > 0
	}
	var chain []section
	if certificates {
		chain = append(chain, section{"type": "certificate"})
	}
	if passwords && restricted {
		chain = append(chain, section{"type": "builtin"})
	}
	if restricted {
		c.config.set("auth.chain", chain)
	}
	c.convertUsers()
	c.convertRules()
	if restricted && !c.HasACL { // as in Mosquitto, every user may use every topic
		c.config.set("bootstrap_acl_default", "unset")
	}
	for _, l := range c.listeners {
		c.convertLogin(l, restricted)
		c.convertIdentity(l, certificates)
	}
}

func (c *converter) convertLogin(l *listener, restricted bool) {
	for _, d := range l.foreign {
		if slices.Contains(c.opt.Ignore, d.Name) {
			d.report(Ignored, "add its users and its ACL rules before you move clients")
			continue
		}
		d.report(Wider, "a node cannot run this plugin, which may refuse clients or topics: see docs/mosquitto.md#other-plugins")
	}
	if d := c.security(l).last["allow_zero_length_clientid"]; !d.on() {
		d.report(Wider, "a node accepts an empty client ID, and generates one")
	}
	if d := l.last["use_username_as_clientid"]; d.on() {
		l.out.carry(d, "username_as_client_id", true)
	}
	anonymous := l.admitsAnonymous() || !restricted
	l.out["allow_anonymous"] = anonymous
	if l.anonymousBy == nil {
		l.anonymousBy = c.byDefault("allow_anonymous", strconv.FormatBool(l.anonymous))
	}
	l.anonymousBy.report(Carried, "allow_anonymous: %t on %s", anonymous, l.name)
	if restricted && l.identity == nil && len(l.users)+len(l.foreign) == 0 {
		l.head.report(NoEquivalent, "Mosquitto accepts any user name here, but a node verifies each name that is sent: add these users")
	}
}

// convertIdentity checks the effect of the certificate backend, which serves all listeners of a node.
func (c *converter) convertIdentity(l *listener, certificates bool) {
	d := l.identity
	if d == nil {
		if require := l.last["require_certificate"]; certificates && l.tls && require.on() {
			require.report(Wider, "another listener takes user names from certificates, so a certificate would replace the password here too")
		}
		return
	}
	d.report(Carried, "auth.chain: certificate")
	if d.Name == "use_identity_as_username" {
		d.report(NoEquivalent, "if a certificate has several CNs, the last one is the user name instead of the first: check that yours have one")
	}
	if c.Users > 0 {
		d.report(Carried, "a client whose valid certificate has no CN can still log in with a password")
	}
	if d.Name == "use_subject_as_username" {
		d.report(NoEquivalent, "the user name is the CN instead of the whole subject")
		if c.HasACL || l.last["use_username_as_clientid"].on() {
			d.report(Wider, "different subjects could become one user: change to use_identity_as_username first")
		}
	}
}

// sharedFile reads files of users or ACLs that must agree. conflict says why they must.
func (c *converter) sharedFile(what string, files []*Directive, conflict string) (first *Directive, text []byte) {
	for _, d := range files {
		if d == first {
			continue
		}
		own, err := textfile.Read(c.path(d.value), maxAccessBytes)
		switch {
		case err != nil:
			d.report(Invalid, "%v", err)
		case first == nil:
			first, text = d, own
		case bytes.Equal(own, text):
			d.report(Carried, "the same %s as at %s", what, first.Place())
		default:
			d.report(Wider, "its %s differ from those at %s, and %s", what, first.Place(), conflict)
		}
	}
	return first, text
}

func (c *converter) convertUsers() {
	var files []*Directive
	for _, l := range c.listeners {
		files = append(files, l.users...)
	}
	d, text := c.sharedFile("users", files, "a node has one set for all listeners: merge the files, or give one listener a tenant")
	if d == nil {
		return
	}
	if !isDynamicSecurity(d) && countPasswords(d, text) == 0 {
		d.report(Carried, "users: 0")
		return
	}
	im, err := auth.ImportWith(text, auth.ImportOptions{})
	if err != nil {
		d.report(Invalid, "%v", err)
		return
	}
	c.Users, c.BadUsers = len(im.Users), im.Bad
	c.generate(UsersFile, text)
	d.report(Carried, "users: %d", c.Users)
	if lost := im.Bad - im.WithoutPassword; lost > 0 {
		d.report(Narrower, "entries that cannot be imported, and so cannot log in: %d", lost)
	}
	for _, problem := range im.Problems {
		d.report(NoEquivalent, "%v", problem)
	}
	for _, u := range im.Users {
		if strings.Contains(u.Name, "/") {
			c.nameWithSlash = u.Name
		}
	}
	c.checkHashes(d, im.Users)
}

// checkHashes reports users that Mosquitto locks out because it does not know their hash function.
func (c *converter) checkHashes(d *Directive, users []auth.ImportedUser) {
	if isDynamicSecurity(d) {
		return
	}
	var locked []string
	for _, u := range users {
		if known := strings.HasPrefix(u.Hash, "$6$") || strings.HasPrefix(u.Hash, "$7$") && c.Version != v16; !known {
			locked = append(locked, u.Name)
		}
	}
	if locked != nil {
		d.report(Wider, "users whose hash a node accepts, but Mosquitto %s does not: %d, such as %.80q: remove them, "+
			"or set their passwords with mosquitto_passwd", c.Version, len(locked), locked[0])
	}
}

func isDynamicSecurity(d *Directive) bool { return canonical(d.Name) == "plugin_opt_config_file" }

// countPasswords counts the users of a password file. It refuses a repeated name, because the import could
// keep a password that Mosquitto does not accept.
func countPasswords(d *Directive, text []byte) int {
	lineOf := map[string]int{}
	for n, line := range textfile.Lines(text) {
		if line[0] == '#' {
			continue
		}
		name, _, _ := strings.Cut(line, ":")
		name = strings.TrimSpace(name)
		if lineOf[name] = cmp.Or(lineOf[name], n); lineOf[name] != n {
			d.report(Invalid, "lines %d and %d have the same user name: remove one", lineOf[name], n)
			break
		}
	}
	return len(lineOf)
}
