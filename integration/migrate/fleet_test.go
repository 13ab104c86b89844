package migrate

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	fleetUsers, fleetWorkers = 100, 32
	// Each device has so many retained topics and queued commands.
	retainedEach, commandsEach = 10, 5
)

// fleet is a set of devices that know one address, one CA and their passwords.
type fleet struct {
	t             *testing.T
	dir           string
	port, devices int
	roots         *x509.CertPool
}

// TestFleetMigrates replaces a Mosquitto on its own port. FLOTILLA_MIGRATE_SESSIONS sets the number of devices.
func TestFleetMigrates(t *testing.T) {
	f := &fleet{t: t, dir: t.TempDir(), port: unusedPort(t), devices: harness.EnvInt(t, "FLOTILLA_MIGRATE_SESSIONS", 10_000), roots: x509.NewCertPool()}
	stop := runMosquitto(t, f.dir, f.port, f.writeFiles())
	f.each(func(ctx context.Context, i int) error {
		c, err := f.dial(ctx, deviceOptions(i), nil)
		if err != nil {
			return err
		}
		_, err = c.Subscribe(ctx, mqtt.SubscribeFilter{Filter: deviceTopic("cmd", i, "#"), QoS: 2})
		return errors.Join(err, c.Disconnect(ctx, 0))
	})
	backend := f.backend(nil)
	f.each(func(ctx context.Context, i int) (err error) {
		for k := range retainedEach {
			err = errors.Join(err, publishOwnTopic(ctx, backend, deviceTopic("state", i, k), 1, true))
		}
		for k := range commandsEach {
			err = errors.Join(err, publishOwnTopic(ctx, backend, deviceTopic("cmd", i, k), byte(1+k%2), false))
		}
		return err
	})
	backend.Abort()
	stop()

	f.migrate()
	thief := deviceOptions(0)
	thief.Username = "user1"
	if _, err := f.dial(t.Context(), thief, nil); !errors.As(err, new(*mqttc.RefusedError)) {
		t.Fatalf("another user's CONNECT ends with %v, want a refusal", err)
	}
	backend = f.backend(nil)
	f.each(func(ctx context.Context, i int) error { return f.wake(ctx, backend, i) })
	f.checkRetained()
}

func deviceOptions(i int) mqttc.Options {
	o := mqttc.Options{ClientID: fmt.Sprint("device", i), Username: fmt.Sprint("user", i%fleetUsers), Version: mqtt.V311}
	if i%2 == 0 {
		o.Version, o.SessionExpiry = mqtt.V5, forever
	}
	return o
}

func deviceTopic(kind string, i int, last any) string {
	return fmt.Sprintf("%s/user%d/device%d/%v", kind, i%fleetUsers, i, last)
}

// publishOwnTopic publishes a message whose payload is its topic.
func publishOwnTopic(ctx context.Context, c *mqttc.Client, topic string, qos byte, retain bool) error {
	_, err := c.Publish(ctx, &mqtt.Publish{Topic: []byte(topic), Payload: []byte(topic), QoS: qos, Retain: retain})
	return err
}

func (f *fleet) path(name string) string { return filepath.Join(f.dir, name) }

func (f *fleet) run(program string, args ...string) string {
	cmd := exec.CommandContext(f.t.Context(), program, args...)
	cmd.Dir = f.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		f.t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// writeFiles returns the lines of mosquitto.conf that name the files.
func (f *fleet) writeFiles() string {
	_, err := exec.LookPath("mosquitto_passwd")
	harness.Need(f.t, err)
	harness.WriteCertificate(f.t, f.path("ca.pem"), f.path("cert.pem"), f.path("key.pem"))
	ca, err := os.ReadFile(f.path("ca.pem"))
	noError(f.t, err)
	f.roots.AppendCertsFromPEM(ca)
	users := "backend:secret\n"
	for i := range fleetUsers {
		users += "user" + strconv.Itoa(i) + ":secret\n"
	}
	noError(f.t, os.WriteFile(f.path("passwd"), []byte(users), 0o600))
	f.run("mosquitto_passwd", "-U", "passwd")
	noError(f.t, os.WriteFile(f.path("acl"), []byte("pattern read cmd/%u/%c/#\npattern state/%u/%c/#\nuser backend\ntopic #\n"), 0o600))
	return "cafile ca.pem\ncertfile cert.pem\nkeyfile key.pem\npassword_file passwd\nacl_file acl\nallow_anonymous false\n"
}

// dial connects a client, which passes its messages to got.
func (f *fleet) dial(ctx context.Context, o mqttc.Options, got chan<- string) (*mqttc.Client, error) {
	o.URL, o.Password = fmt.Sprint("mqtts://127.0.0.1:", f.port), []byte("secret")
	o.TLS = &tls.Config{RootCAs: f.roots, CurvePreferences: []tls.CurveID{tls.X25519}}
	o.OnMessage = func(_ *mqttc.Client, p *mqtt.Publish) {
		select {
		case got <- fmt.Sprintf("%s=%s q%d", p.Topic, p.Payload, p.QoS):
		case <-ctx.Done():
		}
	}
	return mqttc.Dial(ctx, o)
}

func (f *fleet) backend(got chan<- string) *mqttc.Client {
	c, err := f.dial(f.t.Context(), mqttc.Options{ClientID: "backend", Username: "backend", Clean: true}, got)
	noError(f.t, err)
	f.t.Cleanup(c.Abort)
	return c
}

func (f *fleet) each(do func(ctx context.Context, device int) error) {
	harness.Together(f.t, fleetWorkers, func(worker int) error {
		for i := worker; i < f.devices; i += fleetWorkers {
			ctx, cancel := context.WithTimeout(f.t.Context(), dbPatience)
			err := do(ctx, i)
			if cancel(); err != nil {
				return fmt.Errorf("device %d: %w", i, err)
			}
		}
		return nil
	})
}

// migrate follows the steps that the conversion of mosquitto.conf prints.
func (f *fleet) migrate() {
	t := f.t
	steps := f.run(harness.Binary(t), "migrate", "mosquitto", "mosquitto.conf")
	n := harness.Start(t, harness.Options{Flags: []string{"--config", f.path("migrated/flotilla.yaml")}}).Nodes[0]
	followSteps(t, f.dir, n, steps)
	cmd, began := importCommand(t, n, f.path("mosquitto.db"), "--token-file", f.path("migrated/admin.key")), time.Now()
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	noError(t, err)
	peakMiB := cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss >> 10
	t.Logf("imported %d sessions, %d queued and %d retained messages in %v; the command's peak memory was %d MiB",
		f.devices, f.devices*commandsEach, f.devices*retainedEach, time.Since(began).Round(time.Millisecond), peakMiB)
	if peakMiB >= 1024 {
		t.Error("the command needs 1 GiB or more")
	}
	var sum dbSummary
	noError(t, json.Unmarshal(out, &sum))
	if sum.Sessions.Imported+sum.Sessions.Before != f.devices { // a busy machine makes it repeat requests
		t.Fatalf("the import reports %s", out)
	}
}

// wake checks that a device gets its old commands and a new one, without subscribing.
func (f *fleet) wake(ctx context.Context, backend *mqttc.Client, i int) error {
	if err := publishOwnTopic(ctx, backend, deviceTopic("cmd", i, commandsEach), 1+commandsEach%2, false); err != nil {
		return err
	}
	got := make(chan string, commandsEach+1)
	c, err := f.dial(ctx, deviceOptions(i), got)
	if err != nil {
		return err
	}
	defer c.Abort()
	if !c.SessionPresent() {
		return errors.New("its session is not present")
	}
	for k := range commandsEach + 1 {
		want := fmt.Sprintf("%s=%[1]s q%d", deviceTopic("cmd", i, k), 1+k%2)
		select {
		case m := <-got:
			if m != want {
				return fmt.Errorf("got %s, want %s", m, want)
			}
		case <-ctx.Done():
			return fmt.Errorf("%s has not arrived", want)
		}
	}
	if i < fleetUsers && c.Version() == mqtt.V5 {
		if ack, _ := c.Publish(ctx, &mqtt.Publish{Topic: []byte(deviceTopic("state", i+1, 0)), QoS: 1}); ack.Code != mqtt.NotAuthorized {
			return fmt.Errorf("a publish to another device's topic gets %v", ack.Code)
		}
	}
	return c.Disconnect(ctx, 0)
}

func (f *fleet) checkRetained() {
	missing := map[string]bool{}
	for n := range f.devices * retainedEach {
		missing[fmt.Sprintf("%s=%[1]s q1", deviceTopic("state", n/retainedEach, n%retainedEach))] = true
	}
	got := make(chan string, len(missing))
	_, err := f.backend(got).Subscribe(f.t.Context(), mqtt.SubscribeFilter{Filter: "#", QoS: 1})
	noError(f.t, err)
	for len(missing) > 0 {
		select {
		case m := <-got:
			if !missing[m] {
				f.t.Fatalf("unexpected retained message %s", m)
			}
			delete(missing, m)
		case <-time.After(dbPatience):
			f.t.Fatalf("%d retained messages are missing", len(missing))
		}
	}
}
