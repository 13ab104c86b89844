package mosquittoconf

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/acl"
)

const (
	// clusterRuleLimit is how many rules a cluster accepts.
	clusterRuleLimit = 10_000

	denyAll = "# With this file, a node denies every topic until the cluster has its ACL rules.\nrules: []\n"
)

// ruleFile is an ACL of Mosquitto, with the listeners that use it or a file with the same content.
type ruleFile struct {
	*Directive
	text      []byte
	listeners []*listener
}

func (c *converter) ruleFiles() (files []*ruleFile) {
	for _, l := range c.listeners {
		d, text := c.sharedFile("rules", l.rules, "the rules of one listener cannot be combined: merge the files")
		if d == nil {
			continue
		}
		i := slices.IndexFunc(files, func(f *ruleFile) bool { return bytes.Equal(f.text, text) })
		if i < 0 {
			i, files = len(files), append(files, &ruleFile{Directive: d, text: text})
		} else if d != files[i].Directive {
			d.report(Carried, "the same rules as at %s", files[i].Place())
		}
		files[i].listeners = append(files[i].listeners, l)
	}
	return files
}

func (c *converter) convertRules() {
	files := c.ruleFiles()
	if files == nil {
		return
	}
	var rules []command.Rule
	for _, f := range files {
		rules = append(rules, c.rulesOf(f)...)
	}
	c.writeRules(files[0].Directive, append(c.rulesOfOpenListeners(rules), rules...))
}

// rulesOf translates one ACL. Its rules name their listeners, unless these are all listeners.
func (c *converter) rulesOf(f *ruleFile) []command.Rule {
	certificates := slices.ContainsFunc(f.listeners, func(l *listener) bool { return l.identity != nil })
	im, err := acl.ImportWith(f.text, acl.ImportOptions{WithoutGroups: certificates, Mosquitto21: c.Version == v21})
	if err != nil {
		f.report(Invalid, "%v", err)
		return nil
	}
	f.report(Carried, "rules: %d", len(im.Rules))
	for _, w := range im.Losses {
		f.report(Narrower, "%s", w)
	}
	for _, w := range im.Warnings {
		if !strings.Contains(w, "vmq.acl") { // this file is known to be Mosquitto's
			f.report(NoEquivalent, "%s", w)
		}
	}
	namesUsers := slices.ContainsFunc(im.Rules, func(r command.Rule) bool { return r.Allow && strings.Join(r.Users, "") != "" })
	var names []string
	for _, l := range f.listeners {
		names = append(names, l.name)
		if im.TrustsClientID() && !l.last["use_username_as_clientid"].on() {
			f.report(Carried, "as in Mosquitto, a client of %s can choose any client ID, and with it the topics of a %%c pattern", l.name)
		}
		if namesUsers && l.identity == nil && len(l.users)+len(l.foreign) == 0 {
			f.report(Narrower, "its users need no password on %s, but a node verifies each name: add a password_file", l.name)
		}
	}
	for i := 0; i < len(im.Rules) && len(names) < len(c.listeners); i++ {
		im.Rules[i].Listeners = names
	}
	c.checkNames(f.Directive, im.Rules)
	checkTabs(f.Directive, f.text)
	return im.Rules
}

// writeRules generates the ACL file, and reports its problems for d.
func (c *converter) writeRules(d *Directive, rules []command.Rule) {
	var file strings.Builder
	file.WriteString("# flotilla acl apply FILE --default deny --filters any\nrules:")
	if len(rules) == 0 {
		file.WriteString(" []")
	}
	for i := range rules {
		file.WriteString("\n  - " + acl.Format(&rules[i]))
	}
	onNodes := c.generate(ACLFile, []byte(file.String()+"\n"))
	if _, err := acl.Parse(c.files[ACLFile]); err != nil {
		d.report(Invalid, "%v", err)
	}
	c.HasACL, c.ACLOnNodes = true, len(rules) > clusterRuleLimit
	if c.ACLOnNodes {
		d.report(Carried, "a cluster stores at most %d rules, so each node loads them from auth.acl.file", clusterRuleLimit)
	} else {
		onNodes = c.generate("deny-all.yaml", []byte(denyAll))
	}
	c.config.set("auth.acl", section{"default": "deny", "file": onNodes})
}

// rulesOfOpenListeners allows everything on the listeners that have no ACL while others have one. No filter matches
// all topics that begin with $, so the rule lists those that the other rules allow.
func (c *converter) rulesOfOpenListeners(others []command.Rule) []command.Rule {
	open := command.Rule{Allow: true, Publish: true, Subscribe: true, Topics: []string{"#", "$SYS/#"}}
	for _, r := range others {
		for _, topic := range r.Topics {
			first, _, _ := strings.Cut(topic, "/")
			system := strings.HasPrefix(first, "$") && !strings.Contains(first, "${") && first != "$share"
			if system && r.Allow && !slices.Contains(open.Topics, first+"/#") {
				open.Topics = append(open.Topics, first+"/#")
			}
		}
	}
	for _, l := range c.listeners {
		if len(l.rules)+len(l.foreign) == 0 { // a plugin may have had an ACL
			open.Listeners = append(open.Listeners, l.name)
			l.head.report(Carried, "it has no ACL, so a rule allows its clients %s", strings.Join(open.Topics, ", "))
		}
	}
	if open.Listeners == nil {
		return nil
	}
	return []command.Rule{open}
}

// checkTabs reports a line that allows nothing in Mosquitto, which splits only at spaces, and so takes the access
// type and a tab for the start of the topic.
func checkTabs(d *Directive, text []byte) {
	joined := regexp.MustCompile(`^(topic|pattern) +(read|write|readwrite)\t`)
	for n, line := range textfile.Lines(text) {
		if joined.MatchString(line) {
			d.report(Wider, "line %d allows nothing in Mosquitto, because a tab precedes its topic: remove the line, or use a space", n)
			return
		}
	}
}

// checkNames reports users with a slash in their name, which replaces the %u of an allow rule in Mosquitto but not in
// Flotilla.
func (c *converter) checkNames(d *Directive, rules []command.Rule) {
	if c.nameWithSlash == "" {
		return
	}
	for _, r := range rules {
		byName := slices.ContainsFunc(r.Topics, func(topic string) bool { return strings.Contains(topic, "${username}") })
		if byName && r.Allow {
			d.report(Narrower, "%%u allows nothing to a name with a slash, such as %.80q: list its topics", c.nameWithSlash)
		}
	}
}
