package manifest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// parse names the files a, b and so on. Every secret is "beef", except those named empty and vault.
func parse(texts ...string) (*Manifest, error) {
	var files []view.ManifestFile
	for i, text := range texts {
		files = append(files, view.ManifestFile{Name: string(rune('a' + i)), Content: text})
	}
	return Parse(context.Background(), files, func(ref SecretRef) ([]byte, error) {
		if ref.Name == "empty" {
			return []byte("\n"), nil
		}
		if ref.Name == "vault" {
			return []byte("$ANSIBLE_VAULT;1.1;AES256\nhunter2\n"), nil
		}
		return []byte("beef\n"), nil
	})
}

func mistakes() map[string]string {
	return map[string]string{
		"# nothing\n---\n":     "b:1: the file is empty",
		"version: 2":           "b:1: this program",
		"\nuser: []":           `b:2: unknown key "user"`,
		"users:\nqueues: []":   "b:1: a value is missing",
		"users: []\nusers: []": "b:2: duplicate key",
		"users: {ann: {}}":     "b:1: expected a list",
		"users:\n\t- name: x":  "b:2: ",
		"users: &x [*x]":       "aliases",

		"users: []\n---\nusers: [{name: ann}]":                        `b:3: user "ann" of tenant default is already defined at a:1`,
		"tenants: [{name: default, users: [{name: ann}]}]":            "already defined",
		"users: [{name: x, password: hunter2}]":                       "unknown key",
		"users: [{name: x, password_hash: hunter2}]":                  "b:1: password_hash",
		"users: [{name: x, psk: hunter2}]":                            "b:1: psk",
		"users: [{name: x, password_env: empty}]":                     "empty",
		"users: [{name: x, password_env: A, password_file: b}]":       "already has a password",
		"users: [{name: x, password_file: vault}]":                    "still encrypted",
		"users: [{name: !secret x}]":                                  "tags",
		"x-a: &a [b]\nusers: [{<<: *a, name: x}]":                     "b:1: expected a mapping",
		"users: [{name: x, disabled: maybe}]":                         "neither true nor false",
		"users:\n- {name: 'a:b'}\n- {name: x, groups: [a b]}":         "\nb:3: invalid group name",
		"users: [{name: x, psk: “hunter2”}]":                          "b:1: the value has typographic quotes",
		"users:\n- name: x\n  groups:\n   -a\n   -b":                  `b:4: "-a -b" is read as one value`,
		"acl:\n default: deny\n rules:\n - deny: all\n   topics: a,b": `b:5: topics: "a,b" is ambiguous`,
		"acl: {rules: []}":                                            "default is missing",
		"acl:\n default: deny\n rules:\n - {allow: all}":              "b:4: the rule has no topics",
		"streams: [{name: s, filter: a}]":                             "max_age is missing",
		"streams: [{name: s, filter: a, max_age: 7}]":                 "not a time",
		"streams: [{name: s, filter: a/#/b, max_age: 0}]":             "b:1: filter",
		"queues: [{name: q, filter: a, from: earliest}]":              "consumer group",
		"tenants: [{name: t, limits: {quota.user: 1}}]":               "unknown limit",
		"settings: {mqtt.max_qos: 1, mqtt: {max_qos: 2}}":             "already defined",

		"\nusers:\n  - name: a\n  - name: b\n   groups: x\n  - name: c\n":             "b:5: did not find",
		"users:\n- name: a\n- {name: b, groups: [x}":                                  "b:3: did not find",
		"acl:\n  rules:\n  - {allow: all, topics: [d/${username}/#]}":                 "in quotes",
		"users: []\n---\nusers:\n- name: *x\n":                                        "b:4: unknown anchor",
		"users:\n- name: a\n- name: 'b\n- name: c\n- name: d\n- name: e\n- name: f\n": "b:3: found unexpected end",
		"users:\n- name: a\x01\n- name: b\n":                                          "b:2: control",
		"queues:\n- name: q\n  filter: >\n    a/b\n":                                  "b:3: the value would end",
	}
}

func TestListsAndBooleansAreReadAsInTheConfiguration(t *testing.T) {
	m, err := parse("users:\n- name: x\n  disabled: yes\n  groups: a, b\n- {name: y, disabled: no}\n" +
		"acl:\n default: deny\n rules:\n - deny: all\n   users: a, b\n   topics: 'c, d'")
	if err != nil {
		t.Fatal(err)
	}
	d := m.tenants["default"]
	x, rule := d.users["x"], d.acl.rules[0]
	if got := fmt.Sprintf("%v %v %q %q %q", x.disabled, d.users["y"].disabled, x.groups, rule.Users, rule.Topics); got !=
		`true false ["a" "b"] ["a" "b"] ["c, d"]` {
		t.Error(got)
	}
}

func TestMistakesHaveFileAndLineButNoSecret(t *testing.T) {
	for text, want := range mistakes() {
		_, err := parse("users: [{name: ann}]", text)
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestAliasesAndMergeKeysMeanTheirValues(t *testing.T) {
	got, err := parse(`{x-device: &device {groups: &meters [meters], disabled: True}, x-old: &old {disabled: false, password_env: A},
users: [{<<: [*device, *old], name: !!str 7}, {<<: *device, name: b, groups: []}], settings: {mqtt.retain_available: FALSE},
acl: {default: deny, rules: [&rule {allow: all, groups: *meters, topics: [a]}, *rule]}}`)
	want, wantErr := parse(`{
users: [{groups: [meters], disabled: true, password_env: A, name: "7"}, {disabled: true, name: b}], settings: {mqtt.retain_available: false},
acl: {default: deny, rules: [{allow: all, groups: [meters], topics: [a]}, {allow: all, groups: [meters], topics: [a]}]}}`)
	if err != nil || wantErr != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the results differ, or have errors: %v, %v", err, wantErr)
	}
}

func TestAliasesAreBounded(t *testing.T) {
	text := "x-0: &a0 [x, x]\n"
	for i := range 60 {
		text += fmt.Sprintf("x-%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	keys := ""
	for i := range 1000 {
		keys += fmt.Sprintf("k%d: 1, ", i)
	}
	for _, text := range []string{
		text + "acl: {default: deny, rules: [{allow: all, topics: *a60}]}",
		"x-a: " + strings.Repeat("&a {<<: ", 200) + "{" + keys + "}" + strings.Repeat("}", 200),
	} {
		_, err := parse(text)
		if got := fmt.Sprint(err); !strings.Contains(got, "times the size of the file") || strings.Contains(got, "\n") {
			t.Errorf("%.20s: got %s, want one problem about the size", text, got)
		}
	}
}

// countingContext counts the reads of the decoder, and is cancelled after some of them.
type countingContext struct {
	context.Context
	reads, most int
}

func (c *countingContext) Err() error {
	if c.reads++; c.reads > c.most {
		return context.Canceled
	}
	return nil
}

func TestSyntaxErrorInALongFileTakesFewPasses(t *testing.T) {
	const users = 2000
	files := []view.ManifestFile{{Name: "a", Content: "users:\n" + strings.Repeat("  - name: a\n", users) + " - name: b\n  - name: c\n"}}
	_, err := Parse(&countingContext{Context: t.Context(), most: 5 * users}, files, nil)
	if want := fmt.Sprintf("a:%d: did not find", users+2); !strings.HasPrefix(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %s", err, want)
	}
	ctx := &countingContext{Context: t.Context(), most: 10}
	if _, err := Parse(ctx, files, nil); !errors.Is(err, context.Canceled) || ctx.reads > 20 {
		t.Errorf("got %v after %d reads, want an early cancellation", err, ctx.reads)
	}
}

func TestJSONEscapes(t *testing.T) {
	m, err := parse(`{"queues": [{"name": "q", "filter": "a\/\ud83d\uDE00\\/\"\u00e9"}]}`)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := m.tenants["default"].queues[0].Filter, "a/\U0001F600\\/\"é"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestExampleOfTheManualAlsoFromWindows(t *testing.T) {
	page, err := os.ReadFile("../../docs/apply.md")
	if err != nil {
		t.Fatal(err)
	}
	text := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(string(page))[1]
	want, err := parse(text)
	got, windowsErr := parse("\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"))
	if err != nil || windowsErr != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the results differ, or have errors: %v, %v", err, windowsErr)
	}
}

// An option that is added to the API must also be added to the manifest, or an export would lose it.
func TestEveryOptionHasAField(t *testing.T) {
	for of, n := range map[reflect.Type]int{
		reflect.TypeFor[view.NewStream]():    len(new(stream).fields()),
		reflect.TypeFor[view.NewQueue]():     len(new(queue).fields()) + 1,         // and the embedded struct
		reflect.TypeFor[view.TenantChange](): len(new(tenantOptions).fields()) + 2, // and the limits, and restored
		reflect.TypeFor[view.RuleOptions]():  len(new(ruleList).fields()),
	} {
		if want := len(reflect.VisibleFields(of)); n != want {
			t.Errorf("%v has %d fields, and the manifest covers %d", of, want, n)
		}
	}
}

func FuzzParse(f *testing.F) {
	for text := range mistakes() {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := parse(text); err != nil && !strings.HasPrefix(err.Error(), "a:") {
			t.Errorf("an error without a location: %v", err)
		}
	})
}
