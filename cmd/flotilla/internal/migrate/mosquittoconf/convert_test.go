package mosquittoconf

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/lib/testkit"
	"github.com/flotilla-mqtt/flotilla/transport"
)

const (
	hash    = ":$7$101$P3nPO35ZJpW39DFg$fA+QIu6l8TMrWWYkyiNm91fGyNtAXuE9gRv2olK3mnLIR6GQDLTH/0qUPvGRbHxKA/E7ac1W8lkexDw0eoABSA==\n"
	open    = "allow_anonymous true;listener 1883;"
	each    = "per_listener_settings true;"
	withTLS = "certfile cert;keyfile key;"
	mutual  = withTLS + "cafile ca;require_certificate true;"
	plugin  = "plugin /l/mosquitto_dynamic_security.so;plugin_opt_config_file "
)

// write stores a file whose lines are separated by semicolons.
func write(tb testing.TB, root, name, text string) string {
	tb.Helper()
	path := filepath.Join(root, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		tb.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, ";", "\n")), 0o600); err != nil {
		tb.Fatal(err)
	}
	return path
}

func fixture(tb testing.TB) string {
	tb.Helper()
	root := tb.TempDir()
	ca := testkit.Issue(tb, testkit.CA("root"), nil)
	middle := testkit.Issue(tb, testkit.CA("middle"), ca)
	testkit.Issue(tb, testkit.Localhost(), middle).Write(tb, filepath.Join(root, "cert"), filepath.Join(root, "key"))
	for name, text := range map[string]string{
		"ca": string(ca.PEM()), "middle": string(middle.PEM()), "cas/0123abcd.0": string(ca.PEM()), "cas/old.pem": string(middle.PEM()),
		"pw": "ann" + hash, "same": "ann" + hash, "other": "bob" + hash, "twice": "ann" + hash + "ann" + hash,
		"plain": "ann" + hash + "bob:SECRET", "slash": "a/b" + hash, "empty": "# nothing",
		"acl": "user ann;topic read a/#;pattern d/%c/#", "denies": "pattern #;pattern deny d/%u", "literal": "topic deny d/%c",
		"bcrypt": "ann" + hash + "bob:$2a$04$" + strings.Repeat("a", 53), "old": "ann" + strings.Replace(hash, "$7$101", "$6", 1),
		"tab": "user ann;topic read\ta/#", "chain": string(middle.PEM()) + string(ca.PEM()),
		"rootless/0123abcd.0": string(middle.PEM()), "mixed": string(testkit.Issue(tb, testkit.CA("root"), nil).PEM()) + string(middle.PEM()),
		"own": "pattern $own/a", "skipped": "topic read d/%c", "named": "pattern d/%u",
		"grouped": `{"clients":[{"username":"ann","encoded_password":"x"}],"groups":[{"groupname":"g","roles":[{"rolename":"r"}],` +
			`"clients":[{"username":"ann"}]}],"roles":[{"rolename":"r","acls":[{"acltype":"publishClientSend","topic":"a","allow":true}]}]}`,
		"dynsec":   `{"clients":[{"username":"ann"}],"roles":[]}`,
		"d/a.conf": "max_keepalive 11", "d/B.conf": "max_keepalive 12;include_dir tls", "d/c.conf.bak": "bad", "d/.conf": "bad",
		"tls/tls.conf": withTLS, "ws/ws.conf": "listener 9001;protocol websockets",
	} {
		write(tb, root, name, text)
	}
	return root
}

// describe returns the report, followed by the files of a conversion that has succeeded.
func describe(tb testing.TB, conf string, opt Options) string {
	tb.Helper()
	r, err := Convert(write(tb, opt.Root, "m.conf", conf), opt)
	if err != nil {
		return err.Error()
	}
	var b strings.Builder
	for _, d := range r.Directives {
		if d.Outcome == 0 {
			tb.Errorf("%s has no outcome", d)
		}
		fmt.Fprintf(&b, "%s: %s: %s: %s\n", d.Place(), d, d.Outcome, strings.Join(d.Notes, ", "))
	}
	files, _ := r.Files("/out")
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if name != UsersFile {
			fmt.Fprintf(&b, "--- %s\n%s", name, files[name])
		}
	}
	return b.String()
}

func TestConvert(t *testing.T) {
	root := fixture(t)
	// The parts of want are separated by semicolons, and one that starts with ! must be absent.
	for name, tc := range map[string]struct{ version, conf, want string }{
		"2.0 without a listener":     {"", "", "addr: 127.0.0.1:1883;allow_anonymous: true;!chain;denied_publish: drop;characters: true"},
		"1.6 without a listener":     {"1.6.9", "", "on :1883;allow_anonymous: true"},
		"1.6 with passwords":         {"1.6", "password_file old", "!allow_anonymous: true;builtin"},
		"2.0 with passwords":         {"", "listener 1883;password_file pw", "!allow_anonymous: true;users: 1;none.invalid"},
		"1.6 needs a CA for TLS":     {"1.6", withTLS, "!tls:;does not use TLS"},
		"defaults":                   {"", open, "expiry: 4294967295s;!max_inflight: ;larger window;max_packet_size: 268435456"},
		"2.1 is detected":            {"", open + "listener_allow_anonymous false;password_file pw", "size: 2000000;!allow_anonymous: true"},
		"HTTP API":                   {"", open + "listener 2;protocol http_api", "size: 2000000;!mqtt-2"},
		"include order":              {"", open + "include_dir d", "max_keepalive: 12s;B.conf:1 overrides;only in the main file;files: 2"},
		"include starts afresh":      {"", "allow_anonymous true;listener 8883;include_dir tls", "mqtt-8883;mqtts-1883"},
		"include keeps the listener": {"", open + "include_dir ws;" + withTLS, "mqtts-1883;ws-9001;extra_paths"},
		"port in 2.0":                {"2.0", open + "port 1884;" + withTLS, "mqtts-1883;mqtt-1884"},
		"port in 2.1":                {"2.1", open + "port 1884;" + withTLS, "mqtt-1883;mqtts-1884"},
		"no default listener":        {"", each + "allow_anonymous true;listener 1884;password_file pw", "!1883;!allow_anonymous: true"},
		"last global value counts":   {"", open + "listener 1884;allow_anonymous false # now;password_file pw", "!allow_anonymous: true"},
		"closed listener":            {"", each + "listener 1;password_file pw;listener 2", "!mqtt-2;refuses every client"},
		"equal files":                {"", each + "listener 1;password_file pw;listener 2;password_file same", "the same users"},
		"open local listener": {"", each + "listener 1 localhost;allow_anonymous true;listener 2;password_file pw;acl_file acl",
			`true on mqtt-1;false on mqtt-2;{allow: all, listeners: ["mqtt-1"], topics: ["#", "$SYS/#"]};` +
				`users: ["ann"], listeners: ["mqtt-2"];file: /out/deny-all.yaml;any client ID;!LESS`},
		"an ACL for each listener": {"", each + "listener 1;password_file pw;acl_file acl;listener 2;password_file pw;acl_file own;" +
			"listener 3;password_file pw;listener 4;password_file pw;acl_file acl",
			`listeners: ["mqtt-1", "mqtt-4"], topics: ["a/#"];listeners: ["mqtt-2"], topics: ["$own/a"];["mqtt-3"], topics: ["#", "$SYS/#", "$own/#"]`},
		"one ACL for all listeners":      {"", "listener 1;listener 2;password_file pw;acl_file acl", `users: ["ann"], topics`},
		"groups with certificates":       {"", "listener 1;" + mutual + "use_identity_as_username true;" + plugin + "grouped", `users: ["ann"], topics: ["a"]`},
		"a window that is asked for":     {"", open + "max_inflight_messages 1", "max_inflight: 1"},
		"anonymous with and without ACL": {"", each + "listener 1;allow_anonymous true;listener 2;allow_anonymous true;acl_file acl", `!users: [""]`},
		"user name as client ID":         {"", open + "password_file pw;acl_file acl;use_username_as_clientid true", "as_client_id: true;!any client ID"},
		"empty files admit nobody":       {"", "listener 1;password_file empty;acl_file empty", "builtin;rules: 0;default: deny"},
		"unhashed password":              {"", open + "password_file plain", "cannot log in: 1;!SECRET"},
		"certificates":                   {"", open + mutual + "use_identity_as_username true;password_file pw", "type: certificate;!builtin;!allow_anonymous: true"},
		"several CNs":                    {"", open + mutual + "use_identity_as_username true", "several CNs"},
		"intermediate CA with its root":  {"", open + mutual + "cafile chain", "client_ca: /chain"},
		"root in capath":                 {"", open + mutual + "cafile middle;capath cas", "combined with capath"},
		"unused CA":                      {"", open + withTLS + "cafile ca", "!client_ca;!chain.pem"},
		"intermediate CA":                {"", open + withTLS + "cafile middle", "cert: /out/mqtts-1883-chain.pem"},
		"ciphers":                        {"", open + withTLS + "ciphers AES128-SHA:DHE-RSA-AES128-SHA", "- TLS_RSA_WITH_AES_128_CBC_SHA;not supported: DHE"},
		"IPv4 only":                      {"", open + "socket_domain ipv4", "[::ffff:0.0.0.0]:1883"},
		"both IP versions":               {"", "allow_anonymous true;listener 1 0.0.0.0;listener 1 ::", "on :1;merged"},
		"admin port":                     {"", open + "listener 8080;listener 8081", "admin_addr: 127.0.0.1:8082"},
		"PSK and Unix listeners":         {"", open + "listener 2;psk_hint h;listener 0 /s", "!mqtt-2;!mqtt-0"},
		"origins":                        {"", open + "protocol websockets;websockets_origin https://a.example", "- https://a.example:443"},
		"proxy":                          {"", open + "enable_proxy_protocol 2", "proxy_protocol: v2"},
		"bridge":                         {"", open + "connection b;password SECRET;bridge_psk SECRET", "connection b: no equivalent;!SECRET"},
		"offline QoS 0":                  {"", open + "queue_qos0_messages true", "queue_qos0_messages true: no equivalent;qos0_offline: true"},
		"dynamic security":               {"", "listener 1;" + plugin + "dynsec", "builtin;--- acl.yaml;!LESS"},
		"2.1 plugin":                     {"", "plugin_load p /l/mosquitto_password_file.so;plugin_opt_password_file pw;listener 1;plugin_use p", "users: 1"},
		"limits": {"", open + "max_qos 1;max_connections 5;persistent_client_expiration 2m;max_queued_messages 10;message_size_limit 4096",
			"max_qos: 1;connections: 5;5184000s;!max_messages: 30;set inbox.max_messages;max_packet_size: 4096"},
		"small queue in bytes": {"", open + "max_queued_bytes 20000", "!max_bytes:;set inbox.max_bytes"},
		"large queues":         {"", open + "max_queued_messages 9000000;max_queued_bytes 4000000000", "!max_messages: 9;!max_bytes:"},
		"interface as host":    {"", open + "listener 2 lo;protocol websockets", "addr: localhost:2"},
		"Windows path":         {"", open + `password_file C:\cas\..\pw`, "users: 1"},
		"default ciphers":      {"", open + withTLS, "listener 1883: no equivalent;default ciphers"},
		"no limits":            {"", open + "max_connections -1;max_queued_messages 0;max_queued_bytes 0;message_size_limit 0", "!max_bytes:;!connections:"},
	} {
		t.Run(name, func(t *testing.T) {
			got := describe(t, tc.conf, Options{Root: root, Version: tc.version})
			for want := range strings.SplitSeq(tc.want+";--- "+ConfigFile, ";") {
				if text, absent := strings.CutPrefix(want, "!"); strings.Contains(strings.ReplaceAll(got, root, ""), text) == absent {
					t.Fatalf("want %q in:\n%s", want, got)
				}
			}
			_, text, _ := strings.Cut(got, "--- "+ConfigFile)
			text, _, _ = strings.Cut(text, "--- ")
			if r, err := config.Load(config.Input{File: write(t, root, ConfigFile, text)}); err != nil || r.Warnings != nil {
				t.Errorf("%v %v in:\n%s", err, r.Warnings, text)
			}
		})
	}
}

// TestRefusals has configurations whose last line must fail the conversion.
func TestRefusals(t *testing.T) {
	root := fixture(t)
	for outcome, confs := range map[Outcome][]string{
		Wider: {
			open + "clientid_prefixes a", open + "mount_point a/", open + "bind_interface eth0", open + "listener 2 ::",
			open + "auth_plugin /l/go-auth.so", open + "global_plugin /l/x.so", open + "accept_protocol_versions 4,5",
			open + "allow_zero_length_clientid false", open + "enable_proxy_protocol 2;require_certificate true",
			open + withTLS + "ciphers AES128-SHA:!SHA1", open + withTLS + "ciphers_tls1.3 TLS_AES_256_GCM_SHA384",
			each + "listener 1;password_file pw;listener 2;password_file other",
			"listener 1;acl_file acl;" + plugin + "dynsec",
			"password_file pw;listener 1;" + mutual + "use_identity_as_username true;listener 2;" + mutual,
			open + "acl_file acl;" + mutual + "use_subject_as_username true",
			open + "password_file bcrypt", open + "acl_file tab",
			open + mutual + "cafile middle", open + mutual + "cafile mixed", open + mutual + "cafile cert",
			open + withTLS + "require_certificate true;capath rootless",
		},
		Invalid: {
			"password_file pw", each + "acl_file acl", "listener 1883", open + "listener 1883", open + "listener x", open + "alow_anonymous false", "ann:SECRET",
			open + "allow_anonymous False", open + "acl_file", open + "acl_file acl # rules", open + "acl_file literal",
			open + "password_file twice", open + "include_dir missing", open + "max_packet_size 10MB", open + "certfile cert",
			open + each, each + "per_listener_settings false", open + "plugin_use p", open + "auth_opt_password SECRET",
		},
	} {
		for _, conf := range confs {
			lines := strings.Split(strings.TrimSuffix(conf, ";"), ";")
			got := describe(t, conf, Options{Root: root})
			last := strings.Split(got, "\n")[len(lines)-1]
			if !strings.Contains(last, outcome.String()) || strings.Contains(got, ConfigFile) || strings.Contains(got, "SECRET") {
				t.Errorf("%s: want %s, got:\n%s", conf, outcome, got)
			}
		}
	}
	if got := describe(t, open+"port 1884;"+mutual, Options{Root: root}); !strings.Contains(got, "port 1884: ERROR") {
		t.Errorf("the version was guessed:\n%s", got)
	}
}

func TestLostAccessIsReported(t *testing.T) {
	root := fixture(t)
	for _, conf := range []string{
		open + "listener 0 /s", open + "listener 2;psk_hint h", open + "password_file plain", open + "acl_file skipped",
		open + "acl_file acl", open + "password_file slash;acl_file named",
	} {
		if got := describe(t, conf, Options{Root: root}); strings.Count(got, Narrower.String()) != 1 {
			t.Errorf("%s: got:\n%s", conf, got)
		}
	}
}

func TestMosquitto16RefusesLaterHashes(t *testing.T) {
	if got := describe(t, "password_file pw", Options{Root: fixture(t), Version: v16}); !strings.Contains(got, Wider.String()) {
		t.Error(got)
	}
}

func TestDatabasePath(t *testing.T) {
	root := t.TempDir()
	for _, tc := range []struct{ version, location, want string }{
		{v16, "/db", "dbmosquitto.db"}, {v16, "/db/", "db/mosquitto.db"}, {v20, "/db", "db/mosquitto.db"},
	} {
		conf := write(t, root, "m.conf", open+"persistence true;persistence_location "+tc.location)
		r, err := Convert(conf, Options{Root: root, Version: tc.version})
		if err != nil {
			t.Fatal(err)
		}
		if r.Database != filepath.Join(root, tc.want) {
			t.Errorf("%v: got %s", tc, r.Database)
		}
	}
}

func TestAccessFilesCannotBeIgnored(t *testing.T) {
	root := fixture(t)
	for _, name := range []string{"acl_file", "password_file"} {
		opt := Options{Root: root, Version: v16, Ignore: []string{name}}
		if got := describe(t, "password_file old;acl_file acl", opt); !strings.Contains(got, "from every listener") {
			t.Errorf("%s:\n%s", name, got)
		}
	}
}

func TestIgnoredPluginLeavesItsListenerClosed(t *testing.T) {
	for _, version := range []string{v16, v20} {
		opt := Options{Root: t.TempDir(), Version: version, Ignore: []string{"auth_plugin"}}
		got := describe(t, "listener 1;auth_plugin x.so;auth_opt_password SECRET", opt)
		if !strings.Contains(got, "type: builtin") || strings.Contains(got, "allow_anonymous: true") || strings.Contains(got, "SECRET") {
			t.Errorf("%s:\n%s", version, got)
		}
	}
}

func TestEncodingsGiveTheSameResult(t *testing.T) {
	root := fixture(t)
	convert := func(save func(string) string) string {
		write(t, root, "pw", save("ann"+hash))
		write(t, root, "acl", save("user ann\ntopic read a/#\npattern deny d/%c\n"))
		write(t, root, "ws/ws.conf", save("listener 9001 127.0.0.1\nprotocol websockets\n"))
		return describe(t, save("password_file pw\n\n# a comment\nacl_file acl\ninclude_dir ws\nlistener 1 ::1 # local\n"), Options{Root: root})
	}
	want := convert(strings.Clone)
	for name, save := range map[string]func(string) string{
		"CRLF": strings.NewReplacer("\n", "\r\n").Replace,
		"tabs": strings.NewReplacer(" ", "\t\t", "\n", "\t\n\t").Replace,
		"BOM":  func(s string) string { return "\ufeff" + s },
	} {
		if got := convert(save); got != want || !strings.Contains(got, ConfigFile) {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, want)
		}
	}
}

func TestCAPathTrustsOnlyHashedNames(t *testing.T) {
	root := fixture(t)
	r, err := Convert(write(t, root, "m.conf", open+withTLS+"capath cas;require_certificate true"), Options{Root: root})
	if err != nil {
		t.Fatal(err)
	}
	if n := bytes.Count(r.files["mqtts-1883-ca.pem"], []byte("BEGIN")); n != 1 {
		t.Errorf("got %d CAs, want 1", n)
	}
}

func TestNodesLoadAnACLThatIsTooLargeForTheCluster(t *testing.T) {
	var acl strings.Builder
	for i := range clusterRuleLimit + 1 {
		fmt.Fprintf(&acl, "user u%d;topic t;", i)
	}
	root := t.TempDir()
	write(t, root, "acl", acl.String())
	if got := describe(t, open+"acl_file acl", Options{Root: root}); !strings.Contains(got, "file: /out/acl.yaml") {
		t.Errorf("%.2000s", got)
	}
}

func TestCipherNamesAreSupported(t *testing.T) {
	if _, err := transport.ParseCipherSuites(slices.Collect(maps.Values(cipherNames()))); err != nil {
		t.Error(err)
	}
}

func TestEveryDirectiveGetsAnOutcome(t *testing.T) {
	root := t.TempDir()
	for name := range definitions() {
		for _, value := range []string{"", "0", "1", "# x"} {
			describe(t, fmt.Sprintf("%s %s;%s%[1]s %[2]s", name, value, open), Options{Root: root})
		}
	}
}
