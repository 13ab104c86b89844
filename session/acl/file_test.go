package acl

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/session"
)

const plant = `
rules:
  - {allow: publish, users: [sensor-1, sensor-2], topics: ["plant/+/temperature"]}
  - allow: [publish, subscribe]
    topics: ["devices/${username}/#"]
  - deny: subscribe
    topics: plant/secret/#
  - allow: subscribe
    users: &staff [ann, ""]
    topics: ["plant/#", "$SYS/#"]
  - {deny: all, users: bob, topics: ["#"]}
  - {allow: all, users: *staff, topics: ["board/#"]}
`

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, text string, allow bool) *File {
	t.Helper()
	path := filepath.Join(t.TempDir(), "acl.yaml")
	write(t, path, text)
	f, err := Open(path, allow)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func who(name string) *session.Identity {
	return &session.Identity{Principal: session.Principal{Username: name}, ClientID: "c"}
}

func TestFirstRuleDecides_I30(t *testing.T) {
	deny, allow := open(t, plant, false), open(t, plant, true)
	if deny.Len() != 6 {
		t.Errorf("%d rules", deny.Len())
	}
	for _, c := range []struct {
		user, subject string
		a             Action
		ok            bool
		line          int // 0: the default, which is ok if it allows
	}{
		{"sensor-1", "plant/7/temperature", Publish, true, 3},
		{"sensor-2", "plant/7/temperature", Publish, true, 3},
		{"sensor-1", "plant/7/humidity", Publish, false, 0},
		{"sensor-1", "plant/7/temperature", Subscribe, false, 0},
		{"ann", "plant/7/temperature", Publish, false, 0},
		{"sensor-1", "devices/sensor-1/x", Publish, true, 4},
		{"sensor-1", "devices/sensor-1/#", Subscribe, true, 4},
		{"sensor-1", "devices/sensor-2/x", Publish, false, 0},
		{"ann", "plant/#", Subscribe, true, 8}, // wider than what she may read
		{"ann", "plant/secret/x", Subscribe, false, 6},
		{"ann", "plant/secret/+", Subscribe, false, 6},
		{"ann", "plant/7/x", Subscribe, true, 8},
		{"ann", "$SYS/broker/version", Subscribe, true, 8},
		{"sensor-1", "$SYS/broker/version", Subscribe, false, -1},
		{"", "plant/#", Subscribe, true, 8},
		{"", "board/x", Publish, true, 12},
		{"bob", "devices/bob/x", Publish, true, 4},
		{"bob", "board/x", Publish, false, 11},
	} {
		for _, f := range []*File{deny, allow} {
			want, line := c.ok || c.line == 0 && f == allow, max(c.line, 0)
			ok, got := f.Judge(who(c.user), c.a, []byte(c.subject))
			if ok != want || got != line {
				t.Errorf("%s, action %d, %q, default %t: %t by line %d, want %t by line %d", c.user, c.a, c.subject, f == allow, ok, got, want, line)
			}
		}
	}
	id := who("sensor-1")
	topic := []byte("plant/7/temperature")
	if !deny.MayPublish(id, topic, 1, true) || deny.MayReceive(id, topic) || deny.MaySubscribe(id, string(topic), 1) {
		t.Error("the session's questions are not those of the rules")
	}
	if n := testing.AllocsPerRun(100, func() { deny.MayPublish(id, topic, 1, true); deny.MayReceive(id, topic) }); n != 0 {
		t.Errorf("%v allocations for a publish and a delivery", n)
	}
}

func TestRulesFileFailsClosed(t *testing.T) {
	rule := func(text string) string { return "rules:\n  - " + text + "\n" }
	for text, want := range map[string]string{
		"":                                "it is empty",
		"# later\n":                       "",
		"rules:\n":                        "rules must be a list",
		"rules: []\nrule: []\n":           `line 2: unknown key "rule"`,
		"rules: []\nrules: []\n":          "line 2: duplicate key \"rules\"",
		"rules: []\n---\nrules: []":       "only one YAML document",
		"- a\n":                           "line 1: expected a mapping",
		"rules: [\n":                      "line ",
		rule("{allow: publish}"):          "line 2: the rule has no topics",
		rule("{topics: a}"):               "line 2: the rule has neither",
		rule("{allow: write, topics: a}"): `line 2: allow: "write" is not publish`,
		rule("{allow: all, deny: all, topics: a}"):        "split it into two rules",
		rule("{allow: all, topics: a, topics: b}"):        "duplicate key",
		rule("{allow: all, topics: a, user: b}"):          "line 2: user: unknown key",
		rule("{allow: all, topics: a, users: []}"):        "users is empty",
		rule("{allow: all, topics: a, users: [~]}"):       "users: it has no value",
		rule("{allow: all, topics: a, users: {b: c}}"):    "users: list items must be single values",
		rule("deny: all\n    topics:\n    - a\n     - b"): `line 4: topics: "a - b" is read as one value`,
		rule("{allow: all, topics: a/#/b}"):               `line 2: topics: "a/#/b"`,
		rule("allow: all\n    topics: #"):                 "topics: it has no value; quote a value that begins with #",
		rule("allow"):                                     "line 2: expected a mapping",
		"rules:\n\t- {allow: all, topics: a}\n":           "line 2: indented with a tab",
		"rules:\n  - {deny: all, topics: M\xFCll}\n":      "line 2: the file is not UTF-8",
		"# x\n\ntopic read $SYS/#\nuser ann\n": `line 3: this is an acl_file of mosquitto. flotilla acl import writes its rules as YAML; ` +
			`this one is rules: [{allow: subscribe, users: [""], topics: ["$SYS/#"]}]`,
		"user ann\r\ntopic readwrite my own/#": `rules: [{allow: all, users: ["ann"], topics: ["my own/#"]}`,
		"user ann\ntopic a/b":                  `rules: [{allow: all, users: ["ann"], topics: ["a/b"]}`,
		"pattern deny dev/%c/x/%u":             `rules: [{deny: all, topics: ["dev/${clientid}/x/${username}"]}`,
	} {
		path := filepath.Join(t.TempDir(), "acl.yaml")
		write(t, path, text)
		if _, err := Open(path, true); !errors.Is(err, ErrRulesFile) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
	if _, err := Open(filepath.Join(t.TempDir(), "missing"), true); !errors.Is(err, ErrRulesFile) || !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
}

// The example that an error shows must itself be a file of rules.
func TestRuleOfMosquittoIsOneHere(t *testing.T) {
	err := ofMosquitto([]byte("user \"zo\\u00eb\" x\ntopic deny a\"b/#"))
	if err == nil {
		t.Fatal("not recognised")
	}
	text := err.Error()
	text = text[strings.Index(text, "rules:"):]
	if rs, err := parse([]byte(text)); err != nil || len(rs.all) != 1 {
		t.Errorf("%s\n%v", text, err)
	}
}

func TestRulesFileAsPeopleSaveIt(t *testing.T) {
	for name, text := range map[string]string{
		"BOM and CRLF":    "\uFEFF" + strings.ReplaceAll(plant, "\n", "\r\n"),
		"other letters":   strings.NewReplacer("deny: subscribe", "deny: Subscribe", "allow: publish", "allow: PUBLISH").Replace(plant),
		"CR":              strings.ReplaceAll(plant, "\n", "\r"),
		"no-break spaces": strings.ReplaceAll(plant, ": ", ":\u00A0"),
	} {
		f := open(t, text, false)
		if ok, line := f.Judge(who("ann"), Subscribe, []byte("plant/secret/x")); f.Len() != 6 || ok || line != 6 {
			t.Errorf("%s: %d rules, allowed %t by line %d", name, f.Len(), ok, line)
		}
	}
}

// What other brokers write for names must not be taken for the name of a topic or of a user: a deny would
// deny nobody.
func TestNamesAsOtherBrokersWriteThem(t *testing.T) {
	f := open(t, `rules:
  - {deny: all, topics: ["private/%u/#", "private/x-%c", "private/{username}-/{client_id}"]}
  - {deny: all, users: ["*"], topics: ["secret/#"]}
  - {deny: all, users: [eve, "s*-1*x", "*-old"], topics: ["plant/#"]}
  - {allow: all, topics: ["#"]}
`, false)
	for _, c := range []struct {
		user, topic string
		line        int
	}{
		{"ann", "private/ann/x", 2}, {"ann", "private/bob/x", 5}, {"ann", "private/x-c", 2}, {"ann", "private/ann-/c", 2},
		{"ann", "secret/x", 3}, {"", "secret/x", 3}, {"ann", "plant/x", 5}, {"eve", "plant/x", 4},
		{"s-1-x", "plant/x", 4}, {"sx", "plant/x", 5}, {"s-1", "plant/x", 5}, {"a-old", "plant/x", 4}, {"a-older", "plant/x", 5}, {"", "plant/x", 5},
	} {
		if _, line := f.Judge(who(c.user), Publish, []byte(c.topic)); line != c.line {
			t.Errorf("%q, %s: the rule in line %d decides, want %d", c.user, c.topic, line, c.line)
		}
	}
	for in, want := range map[string]string{"100%clean %ux": "100%clean %ux", "%u%c": "${username}${clientid}", "${username}%u": "${username}%u"} {
		if got := respell(in); got != want {
			t.Errorf("%q became %q, want %q", in, got, want)
		}
	}
}

func TestReloadKeepsTheRulesOnAMistake(t *testing.T) {
	f := open(t, "rules: [{allow: all, topics: a}]", false)
	may := func(topic string) bool { return f.MayPublish(who("ann"), []byte(topic), 0, false) }
	write(t, f.path, "rules: [{allow: all, topics: b}")
	if err := f.Reload(); err == nil || !may("a") || may("b") {
		t.Errorf("after a mistake (%v): a %t, b %t", err, may("a"), may("b"))
	}
	write(t, f.path, "rules: [{allow: all, topics: b}]")
	if err := f.Reload(); err != nil || may("a") || !may("b") {
		t.Errorf("after a change (%v): a %t, b %t", err, may("a"), may("b"))
	}
}

// No file makes the reader or a question panic.
func FuzzRulesFile(f *testing.F) {
	for _, s := range []string{plant, "rules: &a [*a]", "rules: [&a {allow: *a}]", "rules: [{<<: {allow: all}, topics: a}]", "- 1", "'", "rules: [{allow: all, topics: ['${username}']}]"} {
		f.Add([]byte(s), "a/b")
	}
	f.Fuzz(func(_ *testing.T, text []byte, topic string) {
		if rs, err := parse(text); err == nil && topic != "" {
			rs.first(who("a"), Publish, []byte(topic))
		}
	})
}

// A publish does not look at the rules of other users.
func BenchmarkJudge(b *testing.B) {
	text := "rules:\n"
	for i := range 10_000 {
		text += fmt.Sprintf("  - {allow: all, users: u%d, topics: ['u/%d/#']}\n", i, i)
	}
	rs, err := parse([]byte(text + "  - {allow: subscribe, topics: ['plant/#']}\n"))
	if err != nil {
		b.Fatal(err)
	}
	id, topic := who("u9999"), []byte("plant/7/temperature")
	b.ReportAllocs()
	for b.Loop() {
		if rs.first(id, Subscribe, topic) == nil {
			b.Fatal("no rule fits")
		}
	}
}
