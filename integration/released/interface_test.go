package released

import (
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// set is a list without order; a line is one thing that a script may use.
type set map[string]bool

// offered is what this version offers: a list for each file of testdata/interface.
func offered(t *testing.T) map[string]set {
	t.Helper()
	c := harness.Start(t, harness.Options{})
	reader, source := connect(t, c.Nodes[0], "reader"), connect(t, c.Nodes[0], "source")
	reader.subscribe(t, "a/#", 2)
	for qos := range byte(3) {
		source.publish(t, message("a/b", "x", qos))
	}
	reader.wait(t, 3)
	out := map[string]set{"commands": {}, "configuration": {}, "settings": {}, "api": {}, "metrics": {}, "events": {}}
	addCommands(t, out["commands"])
	addConfiguration(t, out["configuration"])
	addSettings(t, out["settings"], fetch(t, c.Nodes[0], "/api/v1/settings"))
	addAPI(t, out["api"], fetch(t, c.Nodes[0], "/openapi.json"))
	for _, m := range regexp.MustCompile(`(?m)^# TYPE (flotilla_\S+ \S+)$`).FindAllSubmatch(fetch(t, c.Nodes[0], "/metrics"), -1) {
		out["metrics"][string(m[1])] = true
	}
	addEvents(t, out["events"], out["configuration"])
	return out
}

// removedNames are the names of the latest release that were removed on purpose. A name excuses each line of the
// lists that contains it, provided that docs/upgrade.md has a step for it.
func removedNames() []string {
	return []string{"inbox.qos0_retained"}
}

// TestInterfaceIsKept checks that this version offers what scripts, dashboards and configuration files of the latest
// release use.
func TestInterfaceIsKept(t *testing.T) {
	harness.Long(t)
	steps := upgradeSteps(t)
	for list, have := range offered(t) {
		text, err := os.ReadFile(filepath.Join("testdata", "interface", list+".txt"))
		check(t, err)
		for line := range strings.Lines(string(text)) {
			line = strings.TrimSpace(line)
			i := slices.IndexFunc(removedNames(), func(name string) bool { return strings.Contains(line, name) })
			switch {
			case have[line]:
			case i < 0:
				t.Errorf("%s: %q was released and is gone", list, line)
			case !strings.Contains(steps, removedNames()[i]):
				t.Errorf("%s: %q is removed, but docs/upgrade.md has no step for it", list, line)
			}
		}
	}
}

// upgradeSteps returns the section of docs/upgrade.md for users of the latest release.
func upgradeSteps(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/upgrade.md")
	check(t, err)
	_, notes, _ := strings.Cut(string(page), "\n## From ")
	steps, _, _ := strings.Cut(notes, "\n## ")
	return steps
}

// TestWriteInterface writes the lists of the program that FLOTILLA_BIN names: see doc.go.
func TestWriteInterface(t *testing.T) {
	dir := writes(t)
	for list, have := range offered(t) {
		if len(have) < 10 {
			t.Errorf("%s: only %d lines", list, len(have))
		}
		text := strings.Join(slices.Sorted(maps.Keys(have)), "\n") + "\n"
		if err := os.WriteFile(filepath.Join(dir, list+".txt"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func fetch(t *testing.T, n *harness.Node, path string) []byte {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.AdminAddr()+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		t.Fatalf("GET %s: %s, %v", path, res.Status, err)
	}
	return body
}

var (
	helpHeading = regexp.MustCompile(`^[A-Za-z][A-Za-z ]*:$`)
	helpCommand = regexp.MustCompile(`^  ([a-z][a-z-]*(?:, [a-z][a-z-]*)*)  +\S`)
	helpFlags   = regexp.MustCompile(`^  (-.*?)(?:  |$)`)
	helpFlag    = regexp.MustCompile(`(?:^|[ ,])(--?[a-zA-Z][a-zA-Z0-9-]*)`)
	helpEnv     = regexp.MustCompile(`\[\$([A-Z_]+)\]`)
)

// addCommands walks through the help pages: a line for each command, and for each flag and variable of one.
func addCommands(t *testing.T, out set, path ...string) {
	t.Helper()
	code, text := command(t, append(slices.Clone(path), "--help")...)
	if code != 0 {
		t.Fatalf("flotilla %v --help: exit code %d\n%s", path, code, text)
	}
	name, section := strings.Join(path, " "), ""
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		switch m := helpCommand.FindStringSubmatch(line); {
		case helpHeading.MatchString(line):
			section = line
		case section == "flags:":
			if f := helpFlags.FindStringSubmatch(line); f != nil {
				for _, flag := range helpFlag.FindAllStringSubmatch(f[1], -1) {
					out[name+" "+flag[1]] = true
				}
			}
			for _, env := range helpEnv.FindAllStringSubmatch(line, -1) {
				out[name+" $"+env[1]] = true
			}
		case section != "" && m != nil:
			for i, sub := range strings.Split(m[1], ", ") {
				out[strings.TrimSpace(name+" "+sub)] = true
				if i == 0 && sub != "help" {
					addCommands(t, out, append(slices.Clone(path), sub)...)
				}
			}
		}
	}
}

// addConfiguration lists the keys of the configuration file.
func addConfiguration(t *testing.T, out set) {
	t.Helper()
	code, text := command(t, "config", "dump", "--effective")
	var root map[string]any
	if err := yaml.Unmarshal([]byte(text), &root); err != nil || code != 0 {
		t.Fatalf("config dump: exit code %d, %v", code, err)
	}
	var walk func(prefix string, m map[string]any)
	walk = func(prefix string, m map[string]any) {
		for key, v := range m {
			if sub, ok := v.(map[string]any); ok {
				walk(prefix+key+".", sub)
				continue
			}
			out[prefix+key] = true
		}
	}
	walk("", root)
}

// addSettings lists the cluster settings and the words that they accept. The configuration file has only some of them.
func addSettings(t *testing.T, out set, response []byte) {
	t.Helper()
	var settings struct{ Items []view.Setting }
	check(t, json.Unmarshal(response, &settings))
	for _, s := range settings.Items {
		out[s.Key] = true
		for _, word := range s.Words {
			out[s.Key+" "+word] = true
		}
	}
}

// noEvent are files, cluster settings and their keys in the control group.
var noEvent = regexp.MustCompile(`\.(json|pem|key|yaml|db|go|crl|identity|jsonl|d|tls)$|_ms$|^settings\.(replicas|shards)$`)

// addEvents lists the names of log events, as they stand in the source: alerts and log searches of others
// rest on them.
func addEvents(t *testing.T, out, keys set) {
	t.Helper()
	name := regexp.MustCompile(`"((?:server|config|node|lease|alarm|guard|listener|raft|storage|client|` +
		`session|inbox|message|auth|acl|api|tls|settings|backup|restore|apikey|ban|cluster|connect|connector|` +
		`log|operation|quota|reload|tenant|token|user|webhook)\.[a-z_]+)"`)
	err := filepath.WalkDir("../..", func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.IsDir() && (e.Name() == "integration" || e.Name() == "node_modules" || e.Name() == ".git"):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		text, err := os.ReadFile(path)
		for _, m := range name.FindAllSubmatch(text, -1) {
			if event := string(m[1]); !keys["settings."+event] && !keys[event] && !noEvent.MatchString(event) {
				out[event] = true
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// apiWalk flattens an OpenAPI document into lines: a route, a parameter, a member of a body with its type.
type apiWalk struct {
	out     set
	schemas map[string]any
}

func addAPI(t *testing.T, out set, document []byte) {
	t.Helper()
	var doc struct {
		Paths      map[string]map[string]map[string]any
		Components struct{ Schemas map[string]any }
	}
	if err := json.Unmarshal(document, &doc); err != nil {
		t.Fatal(err)
	}
	w := apiWalk{out: out, schemas: doc.Components.Schemas}
	for path, verbs := range doc.Paths {
		for verb, op := range verbs {
			route := strings.ToUpper(verb) + " " + path
			out[route] = true
			for _, p := range list(op["parameters"]) {
				param := member(p)
				out[fmt.Sprintf("%s: %v parameter %v", route, param["in"], param["name"])] = true
			}
			w.content(route+": request", member(op["requestBody"]))
			for status, answer := range member(op["responses"]) {
				if strings.HasPrefix(status, "2") {
					w.content(route+": "+status, member(answer))
				} else { // all errors look alike
					w.content("error", member(answer))
				}
			}
		}
	}
}

func (w apiWalk) content(at string, body map[string]any) {
	for kind, c := range member(body["content"]) {
		w.out[at+" "+kind] = true
		w.schema(at, member(member(c)["schema"]), nil)
	}
}

// schema follows references, but none twice on one way: some records hold others of their kind.
func (w apiWalk) schema(at string, s map[string]any, seen []string) {
	if ref, ok := s["$ref"].(string); ok {
		name := strings.TrimPrefix(ref, "#/components/schemas/")
		if !slices.Contains(seen, name) {
			w.schema(at, member(w.schemas[name]), append(slices.Clone(seen), name))
		}
		return
	}
	for name, p := range member(s["properties"]) {
		prop := member(p)
		where := at + " ." + name
		if _, ref := prop["$ref"]; !ref {
			w.out[fmt.Sprintf("%s %v", where, prop["type"])] = true
		}
		w.schema(where, prop, seen)
	}
	if items := member(s["items"]); items != nil {
		w.schema(at+"[]", items, seen)
	}
	if more := member(s["additionalProperties"]); more != nil {
		w.schema(at+"{}", more, seen)
	}
}

func member(v any) map[string]any { m, _ := v.(map[string]any); return m }
func list(v any) []any            { l, _ := v.([]any); return l }
