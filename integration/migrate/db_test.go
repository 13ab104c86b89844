package migrate

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	sampleDir = "../../cmd/flotilla/internal/migrate/mosquittodb/testdata/"
	// sampleProps are a content type and the user properties b=1 and a=2.
	sampleProps = "\x03\x00\x01t\x26\x00\x01b\x00\x011\x26\x00\x01a\x00\x012"
	fiftyYears  = 50 * 365 * 24 * 3600
)

// TestWriteSample lets Mosquitto write the file that FLOTILLA_DB_SAMPLE names.
func TestWriteSample(t *testing.T) {
	name := os.Getenv("FLOTILLA_DB_SAMPLE")
	if name == "" {
		t.Skip("FLOTILLA_DB_SAMPLE is not set")
	}
	dir, port, remote := t.TempDir(), unusedPort(t), unusedPort(t)
	runMosquitto(t, t.TempDir(), remote, "allow_anonymous true\n")
	stop := runMosquitto(t, dir, port, fmt.Sprintf("allow_anonymous true\nconnection up\naddress 127.0.0.1:%d\nremote_clientid up\ntopic up/# out 1\n", remote))
	dial := func(id, user string, expiry uint32) *scripted {
		return dialScripted(t, fmt.Sprint("127.0.0.1:", port), id, user, expiry).expect("CONNACK 0")
	}
	dial("meter", "ann", fiftyYears).subscribe(300, mqtt.SubscribeFilter{Filter: "cmd/#", QoS: 2, NoLocal: true, RetainAsPublished: true}).
		subscribe(0, mqtt.SubscribeFilter{Filter: "/a//+", QoS: 1}).subscribe(0, mqtt.SubscribeFilter{Filter: "$share/g/job", QoS: 1}).leave()
	dial("nameless-1", "", forever).subscribe(0, mqtt.SubscribeFilter{Filter: "$SYS/broker/version", QoS: 1}).expect("$SYS").leave()
	dial("nameless-2", "", forever).leave()
	source, busy := dial("source", "bob", forever), dial("busy", "bob", forever).subscribe(0, mqtt.SubscribeFilter{Filter: "busy", QoS: 2})
	for range 40000 { // takes the packet IDs beyond those that Flotilla gives to a session queue
		source.publish("busy", "", mqtt.Publish{})
		p, err := busy.r.Next()
		noError(t, err)
		busy.send(&mqtt.Puback{PacketID: p.(*mqtt.Publish).PacketID})
	}
	source.publish("busy", "received", mqtt.Publish{QoS: 2}).publish("busy", "done", mqtt.Publish{}).
		publish("busy", "sent", mqtt.Publish{QoS: 2, HasExpiry: true, Expiry: 5}).publish("busy", "sent", mqtt.Publish{})
	busy.expect("busy", "busy", "busy", "busy").send(&mqtt.Puback{PacketID: 40002}).send(&mqtt.Pubrec{PacketID: 40001}).expect("PUBREL 40001").leave()
	dial("brief", "ann", 5).subscribe(0, mqtt.SubscribeFilter{Filter: "busy", QoS: 1}).leave()
	source.publish("busy", "queued", mqtt.Publish{}).publish("cmd/gone", "expired", mqtt.Publish{Retain: true, HasExpiry: true, Expiry: 5}).
		publish("cmd/mode", "eco", mqtt.Publish{QoS: 2, Retain: true, HasExpiry: true, Expiry: fiftyYears, Props: []byte(sampleProps)}).
		publish("/a//b", "\x00\xff", mqtt.Publish{QoS: 2, Retain: true}).publish("job", "shared", mqtt.Publish{}).
		send(&mqtt.Publish{Topic: []byte("cmd/late"), Payload: []byte("unreleased"), QoS: 2, PacketID: 77}).expect("PUBREC")
	stop()
	b, err := os.ReadFile(filepath.Join(dir, "mosquitto.db"))
	noError(t, err)
	noError(t, os.WriteFile(sampleDir+name, b, 0o600))
}

func startWithLogins(t *testing.T, nodes int) *harness.Cluster {
	return harness.Start(t, harness.Options{Nodes: nodes, Flags: []string{"--set", "auth.chain=[{type: builtin}]", "--set", "settings.shards=3"}})
}

// addTenant creates a tenant with the users ann and bob.
func addTenant(t *testing.T, n *harness.Node, name string) {
	harness.MustCommand(t, n, "tenant", "add", name)
	harness.MustCommand(t, n, "acl", "add", `{allow: all, topics: ["#"]}`, "--tenant", name)
	for _, user := range []string{"ann", "bob"} {
		noError(t, n.Do(t.Context(), "POST", "/api/v1/users?tenant="+name, map[string]string{"name": user, "password": "secret"}, nil))
	}
}

func TestDevicesContinueWhereMosquittoStopped(t *testing.T) {
	c := startWithLogins(t, 3)
	for i, version := range []string{"1.6.9", "2.0.11", "2.1.2"} {
		t.Run(version, func(t *testing.T) {
			n, tenant := c.Nodes[i], fmt.Sprint("site", i)
			addTenant(t, n, tenant)
			run := func(args ...string) dbSummary {
				return importDB(t, n, 0, `"local.up"`, append(args, sampleDir+version+".db", "--tenant", tenant)...)
			}
			dial := func(id, user string) *scripted {
				return dialScripted(t, c.Nodes[(i+1)%3].MQTTAddr(), id, tenant+":"+user, forever)
			}
			watcher := dial("watcher", "ann").expect("CONNACK 0").subscribe(0, mqtt.SubscribeFilter{Filter: "#", QoS: 1})
			if dry, got := run("--dry-run"), run(); dry != got || got.Sessions != (dbCounts{Imported: 5, Expired: 1, Skipped: 1}) {
				t.Fatalf("the dry run reports %+v, and the import %+v", dry, got)
			}
			if version != "1.6.9" { // which stores no user names
				dial("meter", "bob").expect("CONNACK 85")
			}
			dial("nameless-2", "bob").expect("CONNACK 0 true")
			dial("nameless-2", "ann").expect("CONNACK 85")

			inFlight := []string{
				"CONNACK 0 true", "PUBREL 40001", "busy=sent q2 [] retain=false expires=true props= dup=true id=40003.",
				"busy=sent q1 [] retain=false expires=false props= dup=true id=40004.", "busy=queued q1",
			}
			dial("busy", "bob").expect(inFlight...).leave()
			dial("busy", "bob").expect(inFlight...).send(&mqtt.Pubcomp{PacketID: 40001}).send(&mqtt.Puback{PacketID: 40004}).
				send(&mqtt.Pubrec{PacketID: 40003}).expect("PUBREL 40003").leave()
			dial("busy", "bob").expect("CONNACK 0 true", "PUBREL 40003", "busy=queued")

			source := dial("source", "bob").expect("CONNACK 0 true").
				send(&mqtt.Publish{Topic: []byte("cmd/late"), Payload: []byte("unreleased"), QoS: 2, PacketID: 77, Dup: true}).expect("PUBREC").
				send(&mqtt.Pubrel{PacketID: 77}).expect("PUBCOMP 77 0")
			watcher.expect("cmd/late=unreleased") // and none of the imported messages
			mode := fmt.Sprintf("cmd/mode=eco q2 [300] retain=true expires=true props=%x dup=false", sampleProps)
			meter := dial("meter", "ann").expect("CONNACK 0 true", mode, "/a//b=\x00\xff q1 [] retain=false", "job=shared", "cmd/late=unreleased q2 [300]")
			dial("new", "ann").expect("CONNACK 0").subscribe(300, mqtt.SubscribeFilter{Filter: "cmd/#", QoS: 2}).expect(mode)
			meter.publish("cmd/mode", "", mqtt.Publish{Retain: true}) // No Local keeps it from the meter
			source.publish("/a//b", "newer", mqtt.Publish{Retain: true})
			meter.expect("/a//b=newer").leave()

			harness.MustCommand(t, n, "session", "rm", "meter", "--tenant", tenant, "--yes")
			if got := run(); got.Sessions.Before != 5 || got.Retained.Before != 2 || got.Queued.Imported != 0 {
				t.Fatalf("the second import reports %+v", got)
			}
			if got := run("--label", "again"); got.Sessions.Imported != 1 || got.Retained != (dbCounts{Imported: 1, Superseded: 1, Expired: 1}) {
				t.Fatalf("the import with a label reports %+v", got)
			}
			source.subscribe(0, mqtt.SubscribeFilter{Filter: "/a/#", QoS: 1}).expect("/a//b=newer")
		})
	}
	c.WaitAgreement(t, dbPatience)
	c.WaitBalance(t)
}

func TestRefusedImportChangesNothing(t *testing.T) {
	n, file, cut := startWithLogins(t, 1).Nodes[0], sampleDir+"2.1.2.db", filepath.Join(t.TempDir(), "cut.db")
	addTenant(t, n, "acme")
	run := func(code int, text string, args ...string) dbSummary {
		t.Helper()
		return importDB(t, n, code, text, append(args, "--tenant", "acme")...)
	}
	whole, err := os.ReadFile(file)
	noError(t, err)
	for _, missing := range []int{1, 16} { // a part of the last record, and all of it
		noError(t, os.WriteFile(cut, whole[:len(whole)-missing], 0o600))
		run(2, "truncated", cut)
	}
	run(2, "not a mosquitto.db", "doc.go")
	harness.MustCommand(t, n, "tenant", "add", "empty")
	importDB(t, n, 8, `denied by the ACL: session "meter" of user "ann"`, file, "--tenant", "empty")
	if got := importDB(t, n, 0, "no ACL rule", file, "--tenant", "empty", "--accept-less"); got.Sessions.Imported != 5 {
		t.Fatalf("with --accept-less: %+v", got)
	}
	for _, quota := range []string{"quota.sessions", "quota.subscriptions", "quota.inbox_bytes", "quota.retained_bytes"} {
		harness.MustCommand(t, n, "tenant", "set", "acme", quota+"=1")
		run(8, quota+" leaves 1,", file, "--skip-bad")
		harness.MustCommand(t, n, "tenant", "set", "acme", quota+"=0")
	}
	harness.MustCommand(t, n, "tenant", "set", "acme", "quota.sessions=5")
	harness.MustCommand(t, n, "settings", "set", "-y", "inbox.max_messages", "3")
	run(8, `"busy": inbox.max_messages is 3`, file)
	if got := run(0, `"busy": inbox.max_messages is 3`, file, "--skip-bad"); got.Sessions.Imported != 3 || got.Retained.Imported != 2 {
		t.Fatalf("with --skip-bad: %+v", got)
	}
	harness.MustCommand(t, n, "settings", "set", "-y", "inbox.max_messages", "4")
	// The shards may get the setting a moment after the node.
	harness.Wait(t, dbPatience, "the rest", func(context.Context) error {
		return importCommand(t, n, file, "--tenant", "acme", "--any-user").Run()
	})
	if got := run(0, "", file); got.Sessions.Before != 5 {
		t.Fatalf("in the full tenant: %+v", got)
	}
	dialScripted(t, n.MQTTAddr(), "meter", "acme:bob", forever).expect("CONNACK 0 true")
}

// TestInterruptedImportContinues loses the response to a part of a long queue, and then the node.
func TestInterruptedImportContinues(t *testing.T) {
	dir, port := t.TempDir(), unusedPort(t)
	stop, old := runMosquitto(t, dir, port, "allow_anonymous true\n"), fmt.Sprint("127.0.0.1:", port)
	dialScripted(t, old, "sleeper", "", forever).expect("CONNACK 0").subscribe(0, mqtt.SubscribeFilter{Filter: "t", QoS: 1}).leave()
	source := dialScripted(t, old, "source", "", 0).expect("CONNACK 0")
	var want []string
	for i := range 18 {
		payload := strings.Repeat(string(rune('a'+i)), []int{10, 100 << 10, 900 << 10}[i%3])
		source.publish("t", payload, mqtt.Publish{Retain: true})
		want = append(want, "t="+payload+" q1")
	}
	stop()
	n, file := harness.Start(t, harness.Options{}).Nodes[0], filepath.Join(dir, "mosquitto.db")
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.AdminAddr()})
	proxy.ModifyResponse = func(r *http.Response) error {
		if _, err := n.Session(t.Context(), "sleeper"); err == nil {
			r.StatusCode = http.StatusInternalServerError
		}
		return nil
	}
	front := httptest.NewServer(proxy)
	defer front.Close()
	if out, err := exec.Command(harness.Binary(t), "migrate", "mosquitto-db", file, "-e", front.URL).CombinedOutput(); err == nil || !strings.Contains(string(out), "repeat the command") {
		t.Fatalf("the interrupted import: %v\n%s", err, out)
	}
	noError(t, n.Kill())
	n.Start(t)
	device := dialScripted(t, n.MQTTAddr(), "sleeper", "", forever).expect("CONNACK 0 true", want[0])
	if got := importDB(t, n, 0, "", file).Queued; got.Before == 0 || got.Imported == 0 || got.Before+got.Imported != len(want) {
		t.Fatalf("the second run reports %+v", got)
	}
	device.expect(want[1:]...).subscribe(0, mqtt.SubscribeFilter{Filter: "t", QoS: 1}).expect(want[len(want)-1] + " [] retain=true")
}
