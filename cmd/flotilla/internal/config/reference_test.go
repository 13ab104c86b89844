package config

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/internal/lib/reference"
)

const referenceIntro = `# Configuration reference

This page lists every configuration key of a node. [Configuration](../configuration.md) explains how to work
with them.

A dotted key is nested in the YAML file: 'raft.heartbeat' is 'heartbeat' in the 'raft' section. A flag overrides
an environment variable, which overrides the file. You can also set a key with '--set KEY=VALUE'. A key with
'[]' in its name belongs to an item of a list. Outside the file, set the whole list in one line of YAML, as in
'--set "auth.chain=[{type: builtin}]"'.

| Type | Syntax |
|---|---|
| address | 'HOST:PORT', or 'none'. An empty host means all interfaces. |
| duration | A number with 'us', 'ms', 's', 'm', 'h' or 'd', as in '1h30m', or '0'. |
| size | A number of bytes, or a number with 'KiB', 'MiB' or 'GiB'. |
| rate, byte rate | A number or a size per second, as in '500/s' and '1MiB/s', or '0'. |
| list | A YAML list, or items separated by commas. |

A node reads its configuration file only at startup. The column "Changes apply" tells how to apply a change:

- **restart**: restart the node.
- **reload**: on SIGHUP ('systemctl reload flotilla'), the node reads the file that the key names again.
  Changing the key itself needs a restart.
- **settings set**: the node uses the key only when it bootstraps a cluster. After that, change the value with
  'flotilla settings set'. See [Cluster settings](settings.md).
- **never**: the value is fixed when the cluster is bootstrapped.
`

func TestReferenceIsCurrent(t *testing.T) {
	var titles []string
	tables := map[string]string{}
	c := Default()
	for _, l := range withItems(leaves(&c)) {
		help := l.tag.Get("help")
		if help == "" {
			t.Fatalf("%s has no help tag", l.path)
		}
		help = strings.ToUpper(help[:1]) + strings.TrimSuffix(help[1:], ".") + "."
		if types := strings.Fields(l.tag.Get("for")); len(types) > 0 {
			help += " Applies to: " + strings.Join(types, ", ") + "."
		}
		title := sectionOf(l)
		if tables[title] == "" {
			titles = append(titles, title)
		}
		var byDefault, setWith string
		if !strings.Contains(l.path, "[]") { // the zero value of an item means unset
			byDefault, setWith = l.defaultText(), reference.Code(EnvName(l.path))
		}
		if flag := l.tag.Get("flag"); flag != "" {
			setWith += ", " + reference.Code("--"+flag)
		}
		tables[title] += reference.Row(reference.Code(l.path), typeOf(l), reference.Code(byDefault),
			reference.Text(help), changesApply(l), setWith)
	}
	page := strings.ReplaceAll(referenceIntro, "'", "`")
	for _, title := range titles {
		page += fmt.Sprintf("\n## %s\n\n%s%s", title,
			reference.Header("Key", "Type", "Default", "Description", "Changes apply", "Variable, flag"), tables[title])
	}
	reference.Check(t, "configuration.md", page)
	checkChartSchema(t)
}

// withItems inserts the keys of a list's items after the list.
func withItems(all []leaf) (out []leaf) {
	for _, l := range all {
		out = append(out, l)
		if isStructs(l) {
			out = append(out, withItems(leavesOf(l.path+"[].", reflect.New(l.value.Type().Elem()).Elem()))...)
		}
	}
	return out
}

func sectionOf(l leaf) string {
	section, _, nested := strings.Cut(l.path, ".")
	if !nested && !isStructs(l) {
		return "Top-level keys"
	}
	return strings.TrimSuffix(section, "[]")
}

func typeOf(l leaf) string {
	if words := strings.Fields(l.tag.Get("oneof")); len(words) > 0 {
		return "`" + strings.Join(words, "`, `") + "`"
	}
	switch {
	case isStructs(l):
		return "list of sections"
	case isList(l):
		return "list"
	case takesMany(l):
		return "string or list"
	}
	return cmp.Or(map[string]string{
		"Addr": "address", "Duration": "duration", "Size": "size", "Rate": "rate", "ByteRate": "byte rate",
		"Count": "integer or `auto`", "Watermark": "percentage or size", "URL": "URL", "Fields": "map of strings",
		"ListenerTLS": "boolean or section", "int": "integer", "bool": "boolean", "Ratio": "number", "Override": "boolean",
	}[l.value.Type().Name()], l.value.Kind().String())
}

func changesApply(l leaf) string {
	for _, d := range cluster.SettingDefs() {
		if l.path == "settings."+d.Name && d.Changes == cluster.SettingChangesNever {
			return "never"
		} else if l.path == "settings."+d.Name {
			return "settings set"
		}
	}
	if l.tag.Get("reload") == "file" {
		return "reload"
	}
	return "restart"
}
