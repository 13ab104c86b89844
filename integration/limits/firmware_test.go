package limits

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const pictureBytes = 520 << 10

// TestFirmwareOnASmallNode lets devices fetch a retained payload from a node with 1,024 descriptors, while one
// subscriber stalls in a stream of pictures. The node stays up and acknowledges every publish. The full form
// has 200 devices, 15 MiB and a disk of 500 MiB, which it mounts. The short form checks what the node holds.
func TestFirmwareOnASmallNode(t *testing.T) {
	harness.Long(t)
	for name, clean := range map[string]bool{"clean": true, "durable": false} {
		t.Run(name, func(t *testing.T) { fetchFirmware(t, clean) })
	}
}

func fetchFirmware(t *testing.T, clean bool) {
	devices, pictures := harness.Sized(t, "FLOTILLA_DEVICES", 40, 200), harness.Sized(t, "FLOTILLA_PICTURES", 24, 1100)
	firmware := parcel(harness.Sized(t, "FLOTILLA_FIRMWARE_MIB", 2, 15)<<20, 1)
	n := smallNode(t)
	release := dialClient(t, n, "release", true, nil)
	if err := acknowledged(t.Context(), release, &mqtt.Publish{Topic: []byte("firmware"), Payload: firmware, QoS: 1, Retain: true}); err != nil {
		t.Fatal(err)
	}
	archive := dialClient(t, n, "archive", false, nil) // so that the sensor's messages are stored
	resume := make(chan struct{})
	defer close(resume)
	stalled := dialClient(t, n, "stalled", clean, func(*mqttc.Client, *mqtt.Publish) { <-resume })
	subscribe(t, archive, "sensor")
	subscribe(t, stalled, "picture", "firmware")

	ctx, stop := context.WithCancel(t.Context())
	var background, camera sync.WaitGroup
	defer func() { stop(); camera.Wait(); background.Wait() }()
	var peak usage
	sensor, pictureClient := dialClient(t, n, "sensor", true, nil), dialClient(t, n, "camera", true, nil)
	background.Go(func() { peak = watchUsage(ctx, n) })
	background.Go(func() { publishMany(ctx, t, sensor, "sensor", []byte("21.5"), -1, 20*time.Millisecond) })
	camera.Go(func() {
		publishMany(ctx, t, pictureClient, "picture", parcel(pictureBytes, 2), pictures, 20*time.Millisecond)
	})

	var whole atomic.Int64
	for i := range devices {
		subscribe(t, dialClient(t, n, fmt.Sprint("device-", i), clean, func(_ *mqttc.Client, m *mqtt.Publish) {
			if bytes.Equal(m.Payload, firmware) {
				whole.Add(1)
			}
		}), "firmware")
	}
	harness.Wait(t, 10*time.Minute, "every device to have the firmware", func(context.Context) error {
		if !n.Running() {
			return harness.Never(fmt.Errorf("the node has exited: %s", strings.Join(n.Tail(), "\n")))
		}
		if got := whole.Load(); got < int64(devices) {
			return fmt.Errorf("%d of %d have it", got, devices)
		}
		return nil
	})
	camera.Wait()
	stop()
	background.Wait()

	t.Logf("peaks: %d MiB of payload files, %d of them open, %d MiB in the data directory", peak.files>>20, peak.open, peak.disk>>20)
	if peak.open > 16 {
		t.Errorf("%d payload files were open at once, want at most 16", peak.open)
	}
	// The publisher's file, one copy for all devices, and the pictures.
	if most := int64(2*len(firmware) + pictures*pictureBytes); peak.files > most {
		t.Errorf("%d bytes of payload files, want at most %d", peak.files, most)
	}
	var groups struct {
		Items []struct {
			LogBytes int64 `json:"log_bytes"`
		} `json:"items"`
	}
	if err := n.Do(t.Context(), http.MethodGet, "/api/v1/groups?consistency=stale", nil, &groups); err != nil {
		t.Fatalf("the node does not answer: %v", err)
	}
	var logs int64
	for _, g := range groups.Items {
		logs += g.LogBytes
	}
	// One upload for each shard. The groups include the control group, which leaves room for small entries.
	if most := int64(len(groups.Items)*len(firmware) + pictures*pictureBytes); logs == 0 || logs > most {
		t.Errorf("the Raft logs have %d bytes, want 1 to %d", logs, most)
	}
}

// smallNode starts a node with 1,024 descriptors. In the full form its disk has 500 MiB.
func smallNode(t *testing.T) *harness.Node {
	script := filepath.Join(t.TempDir(), "flotilla")
	if err := os.WriteFile(script, fmt.Appendf(nil, "#!/bin/sh\nulimit -n 1024 && exec '%s' \"$@\"\n", harness.Binary(t)), 0o700); err != nil {
		t.Fatal(err)
	}
	cl := harness.New(t, harness.Options{Bin: script, Flags: []string{"--set", "limits.disk_free_min=64MiB"}})
	n := cl.Nodes[0]
	if harness.FullScenario() {
		mountSmallVolume(t, n.DataDir)
	}
	cl.StartAll(t)
	return n
}

func dialClient(t *testing.T, n *harness.Node, id string, clean bool, onMessage func(*mqttc.Client, *mqtt.Publish)) *mqttc.Client {
	t.Helper()
	o := mqttc.Options{URL: "mqtt://" + n.MQTTAddr(), ClientID: id, Clean: clean, OnMessage: onMessage}
	if !clean {
		o.SessionExpiry = 3600
	}
	c, err := mqttc.Dial(t.Context(), o)
	if err != nil {
		t.Fatalf("connect %s: %v", id, err)
	}
	t.Cleanup(c.Abort)
	return c
}

func subscribe(t *testing.T, c *mqttc.Client, filters ...string) {
	t.Helper()
	for _, f := range filters {
		if _, err := c.Subscribe(t.Context(), mqtt.SubscribeFilter{Filter: f, QoS: 1}); err != nil {
			t.Fatalf("subscribe to %s: %v", f, err)
		}
	}
}

func acknowledged(ctx context.Context, c *mqttc.Client, m *mqtt.Publish) error {
	ctx, cancel := context.WithTimeout(ctx, harness.Patience)
	defer cancel()
	ack, err := c.Publish(ctx, m)
	if err == nil && ack.Code.Failed() {
		err = fmt.Errorf("refused with %v", ack.Code)
	}
	return err
}

// publishMany publishes count messages with QoS 1, or until ctx ends if count is negative. Each must be
// acknowledged.
func publishMany(ctx context.Context, t *testing.T, c *mqttc.Client, topic string, payload []byte, count int, pause time.Duration) {
	var slowest time.Duration
	sent := 0
	for ; sent != count && ctx.Err() == nil; sent++ {
		began := time.Now()
		if err := acknowledged(ctx, c, &mqtt.Publish{Topic: []byte(topic), Payload: payload, QoS: 1}); err != nil {
			if ctx.Err() == nil {
				t.Errorf("%s %d: %v", topic, sent, err)
			}
			break
		}
		slowest = max(slowest, time.Since(began))
		harness.Pause(ctx, pause)
	}
	t.Logf("%s: %d publishes acknowledged, the slowest after %v", topic, sent, slowest.Round(time.Millisecond))
}

// usage is what a node holds: bytes of payload files, their descriptors, and bytes in the data directory.
type usage struct{ files, open, disk int64 }

// watchUsage samples a node until ctx ends, and returns the peaks.
func watchUsage(ctx context.Context, n *harness.Node) (peak usage) {
	for ; ctx.Err() == nil; harness.Pause(ctx, 100*time.Millisecond) {
		var now usage
		_ = filepath.WalkDir(n.DataDir, func(path string, d fs.DirEntry, err error) error { // files come and go
			if err == nil {
				if info, err := d.Info(); err == nil && !d.IsDir() {
					now.disk += info.Size()
					if filepath.Base(filepath.Dir(path)) == "payloads" {
						now.files += info.Size()
					}
				}
			}
			return nil
		})
		descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", n.Pid())) // the pattern is valid
		for _, fd := range descriptors {
			if target, err := os.Readlink(fd); err == nil && strings.Contains(target, "/payloads/") {
				now.open++
			}
		}
		peak = usage{max(peak.files, now.files), max(peak.open, now.open), max(peak.disk, now.disk)}
	}
	return peak
}
