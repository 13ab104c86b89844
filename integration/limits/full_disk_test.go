package limits

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// TestNodeReturnsFromAFullDisk lets another file take the last byte of one node's volume, and restarts the node as
// a supervisor would. Every publish is acknowledged, and the node delivers all of them once it has space again.
func TestNodeReturnsFromAFullDisk(t *testing.T) {
	harness.Long(t)
	harness.Parallel(t)
	cl := harness.New(t, harness.Options{Nodes: 3, Flags: []string{"--set", "settings.shards=2"}})
	victim, other := cl.Nodes[0], cl.Nodes[1]
	mountSmallVolume(t, victim.DataDir)
	cl.StartAll(t)
	cl.WaitHealthy(t, harness.Patience) // a small volume raises no alarm
	sink := dialClient(t, other, "sink", false, nil)
	subscribe(t, sink, "t/#")
	sink.Abort()
	pub, sent := dialClient(t, other, "pub", true, nil), 0
	publish := func() {
		sent++
		m := &mqtt.Publish{Topic: fmt.Append(nil, "t/", sent), Payload: parcel(100<<10, uint64(sent)), QoS: 1}
		if err := acknowledged(t.Context(), pub, m); err != nil {
			t.Fatalf("publish %d: %v", sent, err)
		}
	}
	filler := filepath.Join(victim.DataDir, "filler")
	// A running node may or may not pause before a write fails. After a restart it must wait.
	for _, restart := range []bool{false, true} {
		for began := time.Now(); time.Since(began) < 8*time.Second; time.Sleep(30 * time.Millisecond) {
			fillVolume(t, filler)
			publish()
			switch {
			case !victim.Running():
				code := victim.WaitExit(t, harness.Patience)
				if t.Logf("the node exited with code %d", code); code != 11 {
					t.Fatalf("want code 11: %v", victim.Tail())
				}
			case restart:
				restart = false
				if err := victim.Kill(); err != nil {
					t.Fatal(err)
				}
			default:
				continue
			}
			if err := victim.Launch(); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.Remove(filler); err != nil {
			t.Fatal(err)
		}
		if !victim.Running() {
			victim.Start(t)
		}
		victim.WaitReady(t)
		cl.WaitHealthy(t, 2*time.Minute)
	}
	var received sync.Map
	dialClient(t, victim, "sink", false, func(_ *mqttc.Client, m *mqtt.Publish) { received.Store(string(m.Topic), true) })
	harness.Wait(t, harness.Patience, "all messages", func(context.Context) error {
		for i := 1; i <= sent; i++ {
			if _, ok := received.Load(fmt.Sprint("t/", i)); !ok {
				return fmt.Errorf("message %d of %d is missing", i, sent)
			}
		}
		return nil
	})
}

func fillVolume(t *testing.T, path string) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for block := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(block)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
}

// mountSmallVolume mounts a file system of 500 MiB, or skips the test.
func mountSmallVolume(t *testing.T, dir string) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=500m,mode=700", "tmpfs", dir).CombinedOutput(); err != nil {
		t.Skipf("the test needs the permission to mount a tmpfs: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", "--lazy", dir).CombinedOutput(); err != nil {
			t.Errorf("unmount: %v: %s", err, out)
		}
	})
}
