package clients

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

type flowNode map[string]any

// startNodeRED runs one Node-RED with a flow for each run. A flow has an "mqtt in" node for each filter below ID/in.
func startNodeRED(filters ...string) compatStart {
	return func(t *testing.T, runs []*compatRun) string {
		const module = "../programs/nodered/node_modules/node-red/"
		version := versionAfter(t, `"version": "`, readText(t, module+"package.json"))
		dir := t.TempDir()
		var nodes []flowNode
		var inputs []*net.TCPListener
		for _, r := range runs {
			input, port := listenOnLoopback(t)
			file := filepath.Join(dir, r.id)
			inputs, nodes = append(inputs, input), append(nodes, relayFlow(r, port, file, filters)...)
			r.received = func() []string {
				text, _ := os.ReadFile(file) // The first message creates it.
				return strings.Fields(string(text))
			}
		}
		flows, err := json.Marshal(nodes)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, "flows.json"), flows, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), "node", module+"red.js", "--no-telemetry", "--userDir", dir,
			"--port", "0", "-D", "uiHost=127.0.0.1", filepath.Join(dir, "flows.json"))
		cmd.Stdout = logOnFailure(t, "Node-RED")
		cmd.Stderr = cmd.Stdout
		startChild(t, cmd, nil)
		for i, input := range inputs {
			_ = input.SetDeadline(time.Now().Add(harness.Patience))
			conn, err := input.Accept()
			if err != nil {
				t.Fatalf("Node-RED did not start its flows: %v", err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			runs[i].publishLines(conn)
		}
		return version
	}
}

// relayFlow publishes the lines that it reads from a port, and appends the payloads of the first filter to a file.
func relayFlow(r *compatRun, port, file string, filters []string) []flowNode {
	id := func(name string) string { return strings.NewReplacer("-", "", ".", "").Replace(r.id) + name }
	tab, broker, qos := id("tab"), id("broker"), fmt.Sprint(r.qos)
	nodes := []flowNode{
		{"id": tab, "type": "tab"},
		{"id": broker, "type": "mqtt-broker", "broker": "127.0.0.1", "port": r.link.port, "clientid": r.id,
			"protocolVersion": fmt.Sprint(r.level()), "cleansession": false, "sessionExpiry": "3600"},
		{"id": id("lines"), "z": tab, "type": "tcp in", "server": "client", "host": "127.0.0.1", "port": port,
			"datamode": "stream", "datatype": "utf8", "newline": `\n`, "wires": [][]string{{id("out")}}},
		{"id": id("out"), "z": tab, "type": "mqtt out", "broker": broker, "topic": r.id + "/out", "qos": qos, "wires": [][]string{}},
		{"id": id("file"), "z": tab, "type": "file", "filename": file, "filenameType": "str", "appendNewline": true,
			"overwriteFile": "false", "wires": [][]string{}},
	}
	wires := [][]string{{id("file")}}
	for i, filter := range filters {
		nodes = append(nodes, flowNode{"id": id(fmt.Sprint("in", i)), "z": tab, "type": "mqtt in", "broker": broker,
			"topic": r.id + "/in/" + filter, "qos": qos, "datatype": "auto-detect", "wires": wires})
		wires = [][]string{}
	}
	return nodes
}
