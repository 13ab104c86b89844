package manifest

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/acl"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

const sectionKeys = "users, acl, streams, queues"

func (p *parser) tenant(name string, n *yaml.Node) *tenant {
	if p.m.tenants[name] == nil {
		p.m.tenants[name] = &tenant{at: p.at(n), name: name, given: map[string]bool{}}
	}
	return p.m.tenants[name]
}

func (p *parser) readTenant(n *yaml.Node) {
	if !p.require(n, "name") {
		return
	}
	t := p.tenant(p.word(valueOf(n, "name")), n)
	if err := auth.CheckTenantName(t.name); err != nil && t.name != command.DefaultTenant {
		p.check(p.at(n), err)
		return
	}
	for k, v := range p.entries(n) {
		switch {
		case k.Value == "name", p.readSection(t, k, v):
			continue
		case k.Value == "limits":
			p.readLimits(t, v)
		case !p.readField(t.options.fields(), k, v):
			p.unknown(k, t.options.fields(), "limits", sectionKeys)
		}
		p.define(p.at(k), k.Value+" of tenant "+t.name)
		t.given[k.Value] = true
	}
	p.check(p.at(n), t.validate())
}

func (p *parser) readLimits(t *tenant, n *yaml.Node) {
	limits := defaultLimits(t.name)
	t.options.limits = limits
	p.dotted("", n, func(key string, v *yaml.Node) {
		if _, known := limits[key]; !known {
			p.failf(p.at(v), "unknown limit %.64q: use %s", key, strings.Join(sortedKeys(limits), ", "))
			return
		}
		p.define(p.at(v), key+" of tenant "+t.name)
		var err error
		limits[key], err = parseLimit(key, p.word(v))
		p.check(p.at(v), err)
	})
}

// readSection reports whether k is one of sectionKeys.
func (p *parser) readSection(t *tenant, k, v *yaml.Node) bool {
	switch k.Value {
	case "users":
		if t.users == nil {
			t.users = map[string]*user{}
		}
		for _, n := range p.items(v) {
			p.readUser(t, n)
		}
	case "acl":
		p.define(p.at(k), "the ACL of tenant "+t.name)
		t.acl = p.readACL(v)
	case "streams":
		if t.streams == nil {
			t.streams = map[string]*stream{}
		}
		for _, n := range p.items(v) {
			if s := (&stream{at: p.at(n)}); p.readObject(n, s.fields(), "name", "filter", "max_age") {
				p.define(s.at, fmt.Sprintf("stream %q of tenant %s", s.Name, t.name))
				p.check(s.at, s.validate())
				t.streams[s.Name] = s
			}
		}
	case "queues":
		if t.queues == nil {
			t.queues = []*queue{}
		}
		for _, n := range p.items(v) {
			if q := (&queue{at: p.at(n)}); p.readObject(n, q.fields(), "name") {
				p.check(q.at, q.validate())
				t.queues = append(t.queues, q)
			}
		}
	default:
		return false
	}
	return true
}

func (p *parser) readObject(n *yaml.Node, fields []field, required ...string) bool {
	for k, v := range p.entries(n) {
		if !p.readField(fields, k, v) {
			p.unknown(k, fields)
		}
	}
	return p.require(n, required...)
}

func (p *parser) readUser(t *tenant, n *yaml.Node) {
	u := &user{at: p.at(n)}
	for k, v := range p.entries(n) {
		switch k.Value {
		case "password_file", "password_env", "password_hash", "psk_file", "psk_env", "psk":
			if err := p.readSecret(u, k.Value, p.word(v)); err != nil {
				p.failf(p.at(v), "%s: %v", k.Value, err)
			}
		default:
			if !p.readField(u.fields(), k, v) {
				p.unknown(k, u.fields(), "password_file, password_env, password_hash, psk_file, psk_env, psk")
			}
		}
	}
	if p.require(n, "name") {
		p.define(u.at, fmt.Sprintf("user %q of tenant %s", u.name, t.name))
		p.check(u.at, u.validate())
		t.users[u.name] = u
	}
}

func (p *parser) readSecret(u *user, key, value string) error {
	kind, source, _ := strings.Cut(key, "_")
	if kind == "psk" && u.psk != "" || kind == "password" && (u.password != "" || u.hash != "") {
		return fmt.Errorf("the user already has a %s from another key", kind)
	}
	if source == "file" || source == "env" {
		saved, err := p.secret(SecretRef{Manifest: p.file, Name: value, Env: source == "env"})
		if err != nil {
			return err
		}
		if value = string(textfile.Secret(saved)); value == "" || len(value) > MaxSecretBytes {
			return errors.New("the secret is empty or too long")
		}
	}
	switch {
	case kind == "psk":
		psk, err := auth.ParsePSK(strings.TrimSpace(value))
		u.psk = hex.EncodeToString(psk)
		return err
	case source == "hash":
		u.hash = value
		return auth.CheckHash(value)
	case strings.ContainsAny(value, "\n\x00"):
		return errors.New("the password has several lines or a NUL byte, as a file does that is still encrypted")
	}
	u.password = value
	return nil
}

func (p *parser) readACL(n *yaml.Node) *ruleList {
	l := &ruleList{at: p.at(n), RuleOptions: view.RuleOptions{Filters: "covered"}}
	for k, v := range p.entries(n) {
		if k.Value != "rules" {
			if !p.readField(l.fields(), k, v) {
				p.unknown(k, l.fields(), "rules")
			}
			continue
		}
		for _, item := range p.items(v) {
			rule, err := parseRule(item)
			if err != nil {
				line, message := splitLine(err)
				p.failf(p.file+":"+line, "%s", message)
			}
			l.rules = append(l.rules, rule)
		}
	}
	p.require(n, "default", "rules")
	p.check(l.at, l.checkOptions())
	return l
}

func parseRule(n *yaml.Node) (command.Rule, error) {
	rule, err := acl.ReadRule(n)
	if err == nil && ruleBytes(&rule) > maxRuleBytes {
		err = fmt.Errorf("line %d: the rule is larger than %d KiB: split it", n.Line, maxRuleBytes>>10)
	}
	return rule, err
}
