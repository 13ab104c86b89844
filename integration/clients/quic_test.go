package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// TestMQTTJSOverQUIC runs the checks of MQTT.js with quiche as the client's QUIC implementation.
func TestMQTTJSOverQUIC(t *testing.T) {
	harness.Long(t)
	if _, err := exec.LookPath("node"); err != nil {
		harness.Need(t, fmt.Errorf("MQTT.js needs Node.js: %w", err))
	}
	if _, err := os.Stat(filepath.Join("mqttjs", "node_modules", "@matrixai", "quic", "package.json")); err != nil {
		harness.Need(t, fmt.Errorf("@matrixai/quic is not installed: run npm ci in integration/clients/mqttjs (%w)", err))
	}
	dir := t.TempDir()
	ca, cert, key := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "server.pem"), filepath.Join(dir, "server.key")
	harness.WriteCertificate(t, ca, cert, key)
	port, err := harness.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	listeners := fmt.Sprintf(`listeners=[{name: quic, addr: "127.0.0.1:%d", protocol: quic, tls: {cert: %q, key: %q}}]`,
		port, cert, key)
	harness.New(t, harness.Options{Flags: []string{"--set", "settings.shards=1", "--set", listeners}}).StartAll(t)
	url := fmt.Sprintf("quic://localhost:%d", port)
	runScript(t, 50, "node", filepath.Join("mqttjs", "check.mjs"), "--pub", url, "--sub", url, "--ca", ca)
}
