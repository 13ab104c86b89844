package released

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/snclient"
)

// Format 6 (feature level 12) has added topic IDs, kept wills and sleep of MQTT-SN sessions, pre-shared keys and
// predefined topics. In its sample, all of them belong to the tenant acme.

// upIDFile has the topic ID of own/up in the sleeper's session. In a sample without the file, that is 1.
const upIDFile = "topic-id.txt"

func upID(t *testing.T, dir string) (id uint16) {
	text, err := os.ReadFile(filepath.Join(dir, upIDFile))
	if errors.Is(err, os.ErrNotExist) {
		return 1
	}
	_, malformed := fmt.Sscan(string(text), &id)
	check(t, err, malformed)
	return id
}

// openSN restarts the third node with MQTT-SN listeners, and returns their addresses.
func openSN(t *testing.T, o *operator) (snAddr, dtlsAddr string) {
	t.Helper()
	port, err := harness.FreePort()
	check(t, err)
	snAddr, dtlsAddr = fmt.Sprint("127.71.0.3:", port), fmt.Sprint("127.71.0.4:", port)
	n := o.c.Nodes[2]
	n.Stop(t)
	err = n.Launch("--set", `listeners=[{name: sn, addr: "`+snAddr+`", protocol: mqtt-sn, user: "acme:ann"}, `+
		`{name: dtls, addr: "`+dtlsAddr+`", protocol: mqtt-sn, psk: user}]`)
	if err != nil {
		t.Fatal(err)
	}
	n.WaitReady(t)
	o.run(t, "cluster", "health", "--wait", "60s")
	return snAddr, dtlsAddr
}

func dialSN(t *testing.T, snAddr string, opts snclient.Options) *snclient.Client {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "udp", snAddr)
	if err != nil {
		t.Fatal(err)
	}
	opts.Retries = int(patience / time.Second)
	c := snclient.New(conn, opts)
	t.Cleanup(c.Close)
	return c
}

func keyFile(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "psk")
	if err := os.WriteFile(path, []byte("000102030405060708090a0b0c0d0e0f\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// fillDevices leaves a sleeper with a queued message, and a disconnected session with a kept will. It returns
// the content of upIDFile.
func fillDevices(t *testing.T, o *operator) []byte {
	o.run(t, "user", "add", "pump", "--group", "ops", "--psk-file", keyFile(t), "--tenant", "acme")
	o.run(t, "sn", "topic", "set", "7", "own/${clientid}/level", "--tenant", "acme")
	snAddr, _ := openSN(t, o)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()

	sleeper := dialSN(t, snAddr, snclient.Options{
		ClientID: "sleeper", Will: &snclient.Will{Topic: "own/will", Payload: []byte("overslept"), QoS: 1},
	})
	check(t, sleeper.Connect(ctx))
	id, err := sleeper.Register(ctx, "own/up")
	check(t, err)
	_, err = sleeper.Subscribe(ctx, "own/down/#", 1)
	check(t, err, sleeper.Sleep(ctx, snclient.MaxDuration))

	away := dialSN(t, snAddr, snclient.Options{ClientID: "away", Will: &snclient.Will{Topic: "own/will", QoS: 1}})
	check(t, away.Connect(ctx), away.UpdateWillMessage(ctx, []byte("kept")))
	check(t, away.Publish(ctx, snclient.Message{Topic: "own/down/1", Payload: []byte("queued"), QoS: 1}))
	check(t, away.Disconnect(ctx))
	return fmt.Appendln(nil, id)
}

func verifyDevices(t *testing.T, o *operator, dir string) {
	if slices.Contains([]string{"v1", "v3", "v4", "v5"}, filepath.Base(dir)) {
		return
	}
	snAddr, dtlsAddr := openSN(t, o)
	watcher := connect(t, o.c.Nodes[0], "device-watcher", asAnn)
	watcher.subscribe(t, "own/#", 1)
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()

	queued := make(chan snclient.Message, 100)
	sleeper := dialSN(t, snAddr, snclient.Options{ClientID: "sleeper", OnMessage: func(m snclient.Message) { queued <- m }})
	if check(t, sleeper.Wake(ctx)); len(queued) == 0 {
		t.Fatal("the sleeper's queue is empty")
	}
	if m := <-queued; m.Topic != "own/down/1" || string(m.Payload) != "queued" {
		t.Errorf("the sleeper got %+v", m)
	}
	check(t, sleeper.Connect(ctx), sleeper.Publish(ctx, snclient.Message{TopicID: upID(t, dir), Payload: []byte("old ID"), QoS: 1}))

	check(t, dialSN(t, snAddr, snclient.Options{ClientID: "away"}).Connect(ctx))
	o.run(t, "session", "rm", "away", "-y", "--tenant", "acme") // this publishes the will

	code, out := command(t, "pub", "-b", "dtls://"+dtlsAddr, "--psk-identity", "acme:pump", "--psk-file", keyFile(t),
		"-i", "p7", "--topic-id", "7", "-q", "1", "-m", "full")
	if code != 0 {
		t.Fatalf("publish with the pre-shared key: exit code %d\n%s", code, out)
	}

	want := []string{"own/p7/level full", "own/up old ID", "own/will kept"}
	harness.Wait(t, patience, "the messages of the devices", func(context.Context) error {
		var got []string
		for _, m := range watcher.messages() {
			got = append(got, string(m.Topic)+" "+string(m.Payload))
		}
		slices.Sort(got)
		if diff := cmp.Diff(want, slices.Compact(got)); diff != "" { // a retransmission may repeat one
			return errors.New(diff)
		}
		return nil
	})
}
