package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// load reads a file with this text.
func load(t *testing.T, text string, env ...string) (Result, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "f.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return Load(Input{File: file, Env: env})
}

// TestPlainMeaningIsTaken: what people write in their own way, and means one thing only, means it here.
func TestPlainMeaningIsTaken(t *testing.T) {
	want := Default()
	want.Join, want.Role, want.Zone, want.AllowAnonymous = []string{"a:1", "b:2"}, []string{"gateway"}, "größe", true
	want.Settings.MQTT.MaxPacketSize = 100000
	for name, text := range map[string]string{
		"lists":                "version: 1\njoin: [a:1, 'b:2']\nrole: [gateway]\nzone: größe\nallow_anonymous: true\nsettings: {mqtt: {max_packet_size: 100000}}\n",
		"texts":                "version: 1\njoin: a:1,b:2\nrole: gateway\nzone: größe\nallow_anonymous: yes\nsettings: {mqtt: {max_packet_size: '100000'}}\n",
		"blanks":               "version: 1\njoin: a:1  b:2\nrole: ' gateway '\nzone: größe\nallow_anonymous: on\nsettings: {mqtt: {max_packet_size: 100000}}\n",
		"a text inside a list": "version: 1\njoin: ['a:1,b:2']\nrole: gateway\nzone: größe\nallow_anonymous: True\nsettings: {mqtt: {max_packet_size: 100000}}\n",
		"saved on Windows":     "\xEF\xBB\xBFversion: 1\r\njoin: a:1, b:2\r\nrole: gateway\r\nzone: größe\r\nallow_anonymous: yes\r\nsettings: {mqtt: {max_packet_size: 100000}}",
		"from a web page":      "version:\u00A0 1\njoin:\u00A0a:1, b:2\u00A0\nrole:\u00A0gateway\nzone: größe\nallow_anonymous:\u00A0yes\nsettings:\n\u00A0\u00A0mqtt: {max_packet_size: 100000}\n",
	} {
		r, err := load(t, text)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if diff := cmp.Diff(want, r.Config); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// TestMistakesHaveCauseAndLine: the message names the line that people have to look at, and what to write.
func TestMistakesHaveCauseAndLine(t *testing.T) {
	for name, c := range map[string][2]string{
		"nothing":               {"", "f.yaml: the file is empty"},
		"blanks":                {" \n\n", "f.yaml: the file is empty"},
		"a document of nothing": {"---\n", "f.yaml: the file is empty"},
		"a tab":                 {"version: 1\nlimits:\n\tconnect_timeout: 20s\n", "f.yaml: line 3: indented with a tab"},
		"an address of IPv6":    {"version: 1\nzone: a\nmqtt_addr: [::1]:1883\n", "f.yaml: line 3: did not find expected node content: put the value in quotes: '[::1]:1883'"},
		"a character of YAML":   {"version: 1\nzone: @a\nlog_level: info\n", "f.yaml: line 2: found character that cannot start any token: put the value in quotes: '@a'"},
		"copied with its fence": {"```yaml\nversion: 1\n```\n", "f.yaml: line 1: found character that cannot start any token: this line is a Markdown code fence"},
		"an open list":          {"version: 1\njoin: [a:1, b:1\nlog_level: info\n", "f.yaml: line 2: did not find expected ',' or ']'"},
		"wrong indentation":     {"version: 1\nlimits:\n  connect_timeout: 20s\n   connect_rate: 5/s\n", "f.yaml: line 4: mapping values are not allowed in this context: either the line is indented too far"},
		"a variable":            {"version: 1\nnode_id: ${HOSTNAME}\n", `f.yaml:2:10: node_id: "${HOSTNAME}" contains ${HOSTNAME}, but Flotilla does not expand variables`},
		"a variable in a path":  {"version: 1\ntls: {cert: $HOME/a.pem}\n", `contains $HOME, but Flotilla does not expand variables: write the value itself, or pass it with --set tls.cert or FLOTILLA_TLS_CERT`},
		"a variable in a list":  {"version: 1\njoin: ['$(PEER):7400']\n", `contains $(PEER),`},
		"a template":            {"version: 1\nzone: '{{ zone }}'\n", "contains {{ zone }},"},
		"typographic quotes":    {"version: 1\ndata_dir: “/var/lib/flotilla”\n", "f.yaml:2:11: data_dir: \"“/var/lib/flotilla”\" has typographic quotes"},
		"Latin-1":               {"version: 1\nzone: M\xFCnchen\n", "f.yaml: line 2: the file is not UTF-8 text"},
	} {
		_, err := load(t, c[0])
		if err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s: got %v, want %s", name, err, c[1])
		}
	}
	if r, err := load(t, "# mqtt_addr: 127.0.0.1:1883\n"); err != nil || len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], "sets no keys") {
		t.Errorf("a file of comments: %v, %v", r.Warnings, err)
	}
}

// TestEmptyIsNoValue: a variable of a script that was not set must not found a cluster or close a port.
func TestEmptyIsNoValue(t *testing.T) {
	for name, in := range map[string]Input{
		"--join: the value is empty":              {Flags: map[string]string{"join": ""}},
		"FLOTILLA_MQTT_ADDR: the value is empty":  {Env: []string{"FLOTILLA_MQTT_ADDR="}},
		"--set auth.acl.file: the value is empty": {Sets: []string{"auth.acl.file="}},
		"the list contains an empty item":         {Flags: map[string]string{"join": "a:1,,b:1"}},
	} {
		if _, err := Load(in); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("got %v, want %s", err, name)
		}
	}
	r, err := load(t, "version: 1\nzone: a\njoin: [a:1]", `FLOTILLA_ZONE=""`, "FLOTILLA_JOIN=[]", "FLOTILLA_MQTT_ADDR=none")
	if c := &r.Config; err != nil || c.Zone != "" || len(c.Join) != 0 || c.MQTTAddr.On() {
		t.Errorf("meant to be empty: %+v, %v", c, err)
	}
}

// TestVariableThatOverridesTheFileIsNamed: whoever edits the file does not see it.
func TestVariableThatOverridesTheFileIsNamed(t *testing.T) {
	r, err := load(t, "version: 1\ndata_dir: /data\nzone: a", "FLOTILLA_DATA_DIR=/var/lib/flotilla", "FLOTILLA_ZONE=a", "FLOTILLA_LOG_LEVEL=warn")
	if err != nil || len(r.Warnings) != 1 || !strings.HasPrefix(r.Warnings[0], "data_dir: /data (file ") ||
		!strings.HasSuffix(r.Warnings[0], "f.yaml:2) has no effect, because the environment variable FLOTILLA_DATA_DIR overrides it with /var/lib/flotilla") {
		t.Errorf("%q, %v", r.Warnings, err)
	}
}

func TestVariableWithTheReleaseIsIgnored(t *testing.T) {
	r, err := load(t, "version: 1", "FLOTILLA_VERSION=0.5.0")
	if err != nil || len(r.Warnings) > 0 {
		t.Errorf("got %v, and the warnings %q", err, r.Warnings)
	}
}
