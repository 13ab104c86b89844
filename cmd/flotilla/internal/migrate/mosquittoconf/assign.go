package mosquittoconf

import (
	"cmp"
	"slices"
	"strings"
)

// block holds the directives of the broker, a listener or a plugin.
type block struct {
	head    *Directive            // the line that starts it
	last    map[string]*Directive // the line that counts, by canonical name
	all     []*Directive
	plugins []*block
}

func newBlock(head *Directive) *block { return &block{head: head, last: map[string]*Directive{}} }

func (b *block) add(d *Directive) {
	name := canonical(d.Name)
	repeatable := slices.Contains([]string{"include_dir", "log_dest", "log_type", "websockets_origin"}, name)
	if !repeatable {
		b.last[name].report(NoEffect, "%s overrides it", d.Place())
	}
	b.last[name], b.all = d, append(b.all, d)
}

// position is the listener and the plugin to which the next lines belong. Each file has its own, so the lines
// at the top of an included file belong to the default listener.
type position struct {
	listener, plugin *block
	// ambiguous is a line after which 2.0 and 2.1 continue with different listeners.
	ambiguous *Directive
}

// assign distributes the directives of one file to their blocks.
func (c *converter) assign(lines []line) {
	at := position{listener: c.defaultListener}
	for _, l := range lines {
		name := canonical(l.Name)
		def, known := c.definition(name)
		// An ignored plugin keeps its place, so that its listeners require a login instead of admitting everybody.
		if l.Outcome == Ignored && !strings.HasSuffix(name, "plugin") && name != "plugin_load" {
			continue
		}
		if !known {
			l.report(Invalid, "Mosquitto 1.6 to 2.1 has no such directive")
			continue
		}
		l.public = def.scope != ofBridge && def.scope != ofPlugin && name != "tls_engine_kpass_sha1" || name == "connection"
		if err := c.parseValue(l.Directive, def.syntax); err != nil {
			l.report(Invalid, "%v", err)
			continue
		}
		c.assignOne(l.Directive, def.scope, &at)
		for _, file := range l.included {
			c.assign(file)
		}
	}
}

func (c *converter) definition(name string) (definition, bool) {
	if strings.HasPrefix(name, "plugin_opt_") {
		name = "plugin_opt_"
	}
	def, known := c.definitions[name]
	return def, known
}

func (c *converter) perListener() bool { return c.broker.last["per_listener_settings"].on() }

func (c *converter) assignOne(d *Directive, s scope, at *position) {
	name, owner := canonical(d.Name), c.broker
	if name == "port" || name == "bind_address" {
		c.defaultListener.add(d)
		if c.Version == v21 {
			at.listener = c.defaultListener
		} else if c.opt.Version == "" && at.listener != c.defaultListener {
			at.ambiguous = d
		}
		return
	}
	if s == ofListener || s == ofSecurity && c.perListener() {
		owner = at.listener
		at.ambiguous.report(Invalid, "Mosquitto 2.0 and 2.1 apply the next lines to different listeners: pass --mosquitto-version")
	}
	c.sawSecurity = c.sawSecurity || s == ofSecurity
	switch {
	case s == ofBridge:
	case s == ofPlugin && at.plugin == nil:
		d.report(Invalid, "no plugin precedes it in this file")
	case s == ofPlugin:
		at.plugin.add(d)
	case name == "listener":
		at.listener, at.ambiguous = newBlock(d), nil
		c.declared = append(c.declared, at.listener)
	case name == "plugin" || name == "global_plugin":
		at.plugin = newBlock(d)
		owner.plugins = append(owner.plugins, at.plugin)
	case name == "plugin_load":
		label, _ := firstWord(d.value)
		at.plugin = newBlock(d)
		c.loaded[label] = at.plugin
	case name == "plugin_use" && c.loaded[d.value] == nil:
		d.report(Invalid, "no plugin_load has this name")
	case name == "plugin_use":
		owner.plugins = append(owner.plugins, c.loaded[d.value])
		d.report(Carried, "see %s", c.loaded[d.value].head.Place())
	case name == "per_listener_settings" && c.perListener() && c.Version == v21:
		d.report(NoEffect, "Mosquitto 2.1 keeps the earlier true")
	case name == "per_listener_settings" && c.perListener() && !d.on() && c.opt.Version == "":
		d.report(Invalid, "Mosquitto 2.1 keeps the earlier true, and 2.0 does not: pass --mosquitto-version")
	case name == "per_listener_settings" && d.on() && !c.perListener() && c.sawSecurity:
		d.report(Invalid, "Mosquitto requires it before all other security directives")
	default:
		owner.add(d)
	}
}

// openListeners returns the listeners that Mosquitto would open.
func (c *converter) openListeners() []*block {
	def := c.defaultListener
	def.head = cmp.Or(def.last["port"], def.last["bind_address"])
	if def.head != nil {
		return append(c.declared, def)
	}
	c.localOnly = len(c.declared) == 0 && c.Version != v16
	if !c.localOnly && (len(c.declared) == 0 || len(def.plugins) > 0 || slices.ContainsFunc(def.all, c.opensDefault)) {
		def.head = c.byDefault("port", "1883")
		def.head.report(Carried, "Mosquitto's default listener, which takes the lines before a file's first listener")
		return append(c.declared, def)
	}
	for _, d := range def.all {
		d.otherwise(NoEffect, "no listener precedes it in this file, so Mosquitto does not use it either")
	}
	if c.localOnly {
		c.checkLocalOnly()
		head := c.byDefault("listener", "1883 127.0.0.1")
		head.report(Carried, "without a listener, Mosquitto 2 accepts only local clients")
		return []*block{newBlock(head)}
	}
	return c.declared
}

// checkLocalOnly demands the version for a configuration without listeners in which Mosquitto 1.6 enforces
// directives that Mosquitto 2 does not.
func (c *converter) checkLocalOnly() {
	if c.opt.Version != "" || c.Version == v21 {
		return
	}
	doubtful, plugins := slices.Clone(c.defaultListener.all), c.defaultListener.plugins
	if c.broker.last["allow_anonymous"] == nil {
		doubtful = append(doubtful, c.broker.last["password_file"], c.broker.last["psk_file"])
		plugins = slices.Concat(plugins, c.broker.plugins)
	}
	for _, p := range plugins {
		doubtful = append(doubtful, p.head)
	}
	for _, d := range doubtful {
		d.report(Invalid, "without a listener, Mosquitto 2 can admit clients that 1.6 refuses: pass --mosquitto-version")
	}
}

// opensDefault reports whether a line that belongs to the default listener makes Mosquitto open it.
func (c *converter) opensDefault(d *Directive) bool {
	name := canonical(d.Name)
	if c.Version == v21 {
		return name != "dhparamfile"
	}
	if c.defaultListener.last[name] != d {
		return false
	}
	switch name {
	case "acl_file", "auto_id_prefix", "http_dir", "max_topic_alias", "tls_version":
		return false
	case "allow_anonymous":
		return c.Version == v16
	case "allow_zero_length_clientid":
		return !d.on()
	case "max_connections":
		return d.number >= 0
	case "max_qos":
		return d.number != 2
	case "protocol":
		return !d.is("mqtt")
	case "tls_keyform":
		return d.is("engine")
	}
	return c.definitions[name].syntax != asBool || d.on()
}
