package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// device connects with a persistent session, and reports what it receives.
func (n manifestNode) device(id string) (*mqttc.Client, <-chan string) {
	got := make(chan string, 10)
	c := orPanic(mqttc.Dial(n.t.Context(), mqttc.Options{
		URL: "mqtt://" + n.addr(n.t, "mqtt"), ClientID: id, SessionExpiry: 3600,
		OnMessage: func(_ *mqttc.Client, p *mqtt.Publish) { got <- fmt.Sprintf("%s %s %q", p.Topic, p.Payload, p.Props) },
	}))
	n.t.Cleanup(func() { _ = c.Close() })
	return c, got
}

func (n manifestNode) sleepingDevice(id string) {
	c, _ := n.device(id)
	if err := c.Disconnect(n.t.Context(), mqtt.Success); err != nil {
		n.t.Fatal(err)
	}
}

func TestCommandExitCodesTellDeliveredFromNot(t *testing.T) {
	n := manifestNode{newFixture(t).start(t, "version: 1")}
	n.sleepingDevice("a/7")
	n.expect("", "command send a/7 start -t cmd -m START", exitOK, "command/a/7/start pending")
	n.expect("", "command send a/7 start -t cmd -m START --wait 10ms", exitTimeout, "still pending")
	n.expect("", "command send a/7 start -t cmd -m OTHER", exitGuard)
	n.expect("", "command show a/7 start -o json", exitOK, `"state": "pending"`)
	n.expect("", "command show a/7 start --wait 0s", exitTimeout)
	n.expect("", "command show a/7 unknown", exitNotFound)
	n.expect("", "command cancel a/7 start", exitOK, "undelivered (cancelled)")
	n.expect("", "command show a/7 start --wait 1m", exitFailed, "undelivered (cancelled)")
	n.expect("", "command send a/7 unlock -t cmd -m UNLOCK --expiry 1s --wait 1m", exitFailed, "undelivered (expired)")
	n.expect("", "command send nobody start -t cmd -m START -o json", exitFailed, `"reason": "no_session"`)

	n.expect("STOP", "command send a/7 stop/1 -t cmd -f - -D content-type=text/x -D user.by=ann", exitOK)
	_, got := n.device("a/7")
	n.expect("", "command show a/7 stop/1 --wait 1m", exitOK, "delivered")
	if t.Failed() {
		return
	}
	if m := <-got; !strings.HasPrefix(m, "cmd STOP ") || !strings.Contains(m, "text/x") || !strings.Contains(m, "ann") {
		t.Errorf("the device got %s first", m)
	}
	n.expect("", "command send a/7 ping -t cmd -m PING --wait 1m", exitOK, "command/a/7/ping delivered")
	n.expect("", "command cancel a/7 ping", exitFailed, "too late")
	n.expect("", "command ls a/7", exitOK, "stop/1", "cancelled", "expired")
	if out := n.expect("", "command ls a/7 --filter reason=expired -o name", exitOK); out != "command/a/7/unlock\n" {
		t.Errorf("the expired commands are %q", out)
	}
	for _, wrong := range []string{
		"a/7 -t cmd -m x", "a/7 x -m x", "a/7 x -t cmd", "a/7 x -t cmd -m x -f y", "a/7 x -t cmd -m x --wait soon",
		"a/7 x -t cmd -m x --expiry 0s", "a/7 x -t cmd -m x --expiry 31d", "a/7 x -t cmd -m x -D user.a=1 -D user.a=2",
		"a/7 x --from -", "--from - --expiry 1h", "--from missing",
	} {
		n.expect("", "command send "+wrong, exitUsage)
	}
	n.expect("", "command show a/7 x", exitNotFound)
}

func TestCommandThatItsClientRefusedIsNoSuccess(t *testing.T) {
	for code, want := range map[byte]bool{0x00: true, 0x10: true, 0x80: false, 0x99: false} {
		r := view.Receipt{State: view.CommandDelivered, ReasonCode: &code}
		if (deliveryError(r) == nil) != want || (commandFailure(view.CommandResult{Receipt: &r}) == "") != want {
			t.Errorf("code %#x: %v", code, deliveryError(r))
		}
	}
}

func TestCommandFileIsSentInBatches(t *testing.T) {
	n := manifestNode{newFixture(t).start(t, "version: 1")}
	var file strings.Builder
	for i := range 11 {
		n.sleepingDevice(fmt.Sprint("d", i))
		for id := range 100 {
			fmt.Fprintf(&file, `{"client": "d%d", "id": "c%d", "topic": "cmd", "payload": "x"}`+"\n", i, id)
		}
	}
	n.expect(file.String(), "command send --from -", exitOK, "1100 queued, 0 repeated, 0 failed")
	n.save("more.jsonl", file.String()+`
{"client": "d0", "id": "c0", "topic": "cmd", "payload": "other"}
{"client": "d0", "id": "one-too-many", "topic": "cmd"}
{"client": "nobody", "id": "c0", "topic": "cmd"}`)
	n.expect("", "command send --from more.jsonl -o json", exitFailed, `"repeated": 1100`, `"failed": 3`,
		"command/d0/c0 got status 409", "command/d0/one-too-many got status 429", "command/nobody/c0 undelivered (no_session)")
	for _, wrong := range []string{
		`{"client": "d0", "id": "x", "topic": "cmd", "expiry_s": 5}`, `{"client": "d0", "topic": "cmd"}`,
		`{"client": "d0", "id": "x", "topic": "cmd"} {}`, `x`,
	} {
		n.expect("\n"+wrong, "command send --from -", exitUsage, "line 2: ")
	}
}
