package clients

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

func needMosquittoBroker(t *testing.T) string {
	t.Helper()
	bin, err := exec.LookPath("mosquitto")
	if err != nil {
		bin, err = exec.LookPath("/usr/sbin/mosquitto")
	}
	harness.Need(t, err)
	return bin
}

// startMosquitto runs a mosquitto with a configuration until the test ends, and returns its address.
func startMosquitto(t *testing.T, bridge string) string {
	t.Helper()
	bin := needMosquittoBroker(t)
	port, err := harness.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "mosquitto.conf")
	if err := os.WriteFile(file, fmt.Appendf(nil, "listener %d 127.0.0.1\nallow_anonymous true\n%s", port, bridge), 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(bin, "-c", file)
	var log harness.Output
	cmd.Stdout, cmd.Stderr = &log, &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("mosquitto:\n%s", log.String())
		}
	})
	addr := fmt.Sprintf("127.0.0.1:%d", port)
	harness.Wait(t, harness.Patience, "mosquitto to listen", func(ctx context.Context) error {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err == nil {
			err = c.Close()
		}
		return err
	})
	return addr
}

// at connects a client to another broker.
func at(addr string) func(*mqttc.Options) {
	return func(o *mqttc.Options) { o.URL = "mqtt://" + addr }
}

// copies counts the receptions of each payload.
func copies(b *device.Device) map[string]int {
	n := map[string]int{}
	for _, p := range b.Payloads() {
		n[p]++
	}
	return n
}

// TestMosquittoBridge: a mosquitto with a connection, an address, one topic for both directions, and nothing
// else, works. While the node that it talks to is dead both sides go on, and in the end each has all
// messages. None goes round in a loop.
func TestMosquittoBridge(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	for _, protocol := range []string{"", "bridge_protocol_version mqttv50\n"} {
		// With MQTT 5 a bridge asks for no session expiry: what is published here while it is away is not for
		// it.
		durable := protocol == ""
		t.Run(strings.TrimSpace("bridge "+protocol), func(t *testing.T) {
			t.Parallel()
			c := harness.Start(t, harness.Options{Nodes: 3})
			n1, n2 := c.Nodes[0], c.Nodes[1]
			there := startMosquitto(t, fmt.Sprintf("connection factory\naddress %s\ntopic # both 1\n%s", n1.MQTTAddr(), protocol))
			here, far := device.Connect(t, n2, "here"), device.Connect(t, n2, "there", at(there))
			for _, b := range []*device.Device{here, far} {
				b.MustSubscribe(t, mqtt.SubscribeFilter{Filter: "line/#", QoS: 1})
			}
			fromHere, fromThere := device.Connect(t, n2, "from-here"), device.Connect(t, n2, "from-there", at(there))
			harness.Wait(t, harness.Patience, "the bridge to be connected", func(context.Context) error {
				fromThere.MustPublish(t, "line/probe", "probe", 1)
				fromHere.MustPublish(t, "line/probe", "probe back", 1) // The bridge publishes before its SUBACK.
				if copies(here)["probe"] == 0 || copies(far)["probe back"] == 0 {
					return fmt.Errorf("no probe has crossed it in each direction")
				}
				return nil
			})
			const each = 40
			for i := range 2 * each {
				if i == each {
					// Without a persistent session, a message that the node has not sent yet dies with it.
					sent := func() bool { return durable || copies(far)[fmt.Sprintf("here-%d", i-1)] > 0 }
					if err := await(t.Context(), "the first half to cross the bridge", sent); err != nil {
						t.Fatal(err)
					}
					if err := n1.Kill(); err != nil {
						t.Fatal(err)
					}
				}
				fromHere.MustPublish(t, "line/a", fmt.Sprintf("here-%d", i), 1)
				fromThere.MustPublish(t, "line/b", fmt.Sprintf("there-%d", i), 1)
			}
			n1.Start(t)
			harness.Wait(t, 2*harness.Patience, "all messages on both sides", func(context.Context) error {
				for _, b := range []*device.Device{here, far} {
					if err := b.Err(); err != nil {
						return harness.Never(fmt.Errorf("%s has lost its connection: %w", b.ClientID(), err))
					}
					got := copies(b)
					for i := range 2 * each {
						for _, p := range []string{fmt.Sprintf("here-%d", i), fmt.Sprintf("there-%d", i)} {
							if missed := i >= each && b == far && !durable && strings.HasPrefix(p, "here"); got[p] == 0 && !missed {
								return fmt.Errorf("%s lacks %s", b.ClientID(), p)
							}
						}
					}
				}
				return nil
			})
			for _, b := range []*device.Device{here, far} {
				for p, n := range copies(b) {
					if n > 2 && !strings.HasPrefix(p, "probe") { // QoS 1 may repeat what was under way when the node died
						t.Errorf("%s got %s %d times: it goes round", b.ClientID(), p, n)
					}
				}
			}
		})
	}
}
