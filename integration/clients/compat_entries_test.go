package clients

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/device"
	"github.com/flotilla-mqtt/flotilla/integration/harness"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// compatEntry is a client in docs/compatibility.md.
type compatEntry struct {
	name      string
	protocols []string
	setting   string // a cluster setting that lists the clients of this entry alone
	enabledBy string // an environment variable; without one, the entry always runs
	bridge    bool   // it also queues its own publishes while it is disconnected
	start     compatStart

	version string
	runs    []*compatRun
}

// compatStart starts a client for each run, and returns the version of the program or library.
type compatStart func(t *testing.T, runs []*compatRun) (version string)

func compatEntries() []*compatEntry {
	const programs, java = "FLOTILLA_PROGRAMS", "FLOTILLA_PAHO_JAVA"
	all := []string{"3.1", "3.1.1", "5"}
	v3, v5 := all[:2], all[2:]
	return []*compatEntry{
		{name: "mosquitto bridge", protocols: all, start: startBridges, bridge: true},
		{name: "MQTT.js", protocols: all, start: startMQTTJS},
		{name: "Paho Python", protocols: all, start: startPahoPython},
		{name: "paho.mqtt.golang", protocols: v3, start: startPahoGo},
		{name: "autopaho", protocols: v5, start: startAutopaho},
		{name: "libmosquitto", protocols: all, start: startC("mosquitto.c", "-lmosquitto"), enabledBy: programs},
		{name: "Paho C, asynchronous", protocols: all, start: startC("paho.c", "-lpaho-mqtt3a"), enabledBy: programs},
		{name: "Node-RED", protocols: all, start: startNodeRED("#"), enabledBy: programs},
		{name: "Node-RED, overlapping filters", protocols: v5, start: startNodeRED("#", "data"), enabledBy: programs},
		{name: "Paho Java v3", protocols: v3, start: startJava("RelayV3"), enabledBy: java},
		{name: "Paho Java v5", protocols: v5, start: startJava("RelayV5"), enabledBy: java},
		{name: "Paho Java v5", protocols: v5, start: startJava("RelayV5"), enabledBy: java, setting: "mqtt.no_topic_aliases"},
	}
}

// level is the protocol level of CONNECT.
func (r *compatRun) level() uint { return map[string]uint{"3.1": 3, "3.1.1": 4, "5": 5}[r.protocol] }

func startBridges(t *testing.T, runs []*compatRun) string {
	for _, r := range runs {
		protocol := map[string]string{"3.1": "mqttv31", "3.1.1": "mqttv311", "5": "mqttv50"}[r.protocol]
		addr := startMosquitto(t, fmt.Sprintf(
			"connection site\naddress 127.0.0.1:%s\nremote_clientid %s\ntopic %[2]s/# both %d\nbridge_protocol_version %s\n",
			r.link.port, r.id, r.qos, protocol))
		local := device.Connect(t, &harness.Node{ID: "mosquitto"}, "local", at(addr))
		local.MustSubscribe(t, mqtt.SubscribeFilter{Filter: r.id + "/in/#", QoS: 2})
		r.received = local.Payloads
		r.publish = func(p string) error { return publishAcknowledged(t.Context(), local, r.id+"/out", p, r.qos) }
	}
	usage, _ := exec.CommandContext(t.Context(), needMosquittoBroker(t), "-h").Output() // It exits with 3.
	return versionAfter(t, "version ", string(usage))
}

func startMQTTJS(t *testing.T, runs []*compatRun) string {
	dir := needMQTTJS(t)
	startRelays(t, runs, "node", absolute(t, dir+"/relay.mjs"))
	return versionAfter(t, `"version": "`, readText(t, dir+"/node_modules/mqtt/package.json"))
}

func startPahoPython(t *testing.T, runs []*compatRun) string {
	python := needPaho(t)
	startRelays(t, runs, python, absolute(t, "python/relay.py"))
	return versionAfter(t, "", outputOf(t, python, "-c", "import paho.mqtt; print(paho.mqtt.__version__)"))
}

func startC(source, library string) compatStart {
	return func(t *testing.T, runs []*compatRun) string {
		bin := filepath.Join(t.TempDir(), "relay")
		outputOf(t, "gcc", "-Wall", "-o", bin, filepath.Join("c", source), library)
		startRelays(t, runs, bin)
		return versionAfter(t, "version ", outputOf(t, bin))
	}
}

// startJava takes the class path of both Paho jars from FLOTILLA_PAHO_JAVA, and the version from their names.
func startJava(class string) compatStart {
	return func(t *testing.T, runs []*compatRun) string {
		jars, classes := os.Getenv("FLOTILLA_PAHO_JAVA"), t.TempDir()
		outputOf(t, "javac", "-cp", jars, "-d", classes, filepath.Join("java", class+".java"))
		startRelays(t, runs, "java", "-cp", jars+":"+classes, class)
		return versionAfter(t, "-", filepath.Base(jars))
	}
}

// startRelays starts a program for each run, with the further arguments PORT ID LEVEL QOS. The program publishes each
// line of its input, and prints each payload that it receives.
func startRelays(t *testing.T, runs []*compatRun, program string, args ...string) {
	for _, r := range runs {
		own := []string{r.link.port, r.id, fmt.Sprint(r.level()), fmt.Sprint(r.qos)}
		cmd := exec.CommandContext(t.Context(), program, slices.Concat(args, own)...)
		cmd.Dir = t.TempDir() // Paho for C and Java store their sessions here.
		cmd.Stdout, cmd.Stderr = r.receiveLines(), logOnFailure(t, r.id)
		input, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		r.publishLines(input)
		startChild(t, cmd, nil)
	}
}

// receiveLines returns a writer whose lines count as the payloads that the client received.
func (r *compatRun) receiveLines() io.Writer {
	var lines harness.Output
	r.received = func() []string { return strings.Fields(lines.String()) }
	return &lines
}

func (r *compatRun) publishLines(to io.Writer) {
	r.publish = func(p string) error {
		_, err := fmt.Fprintln(to, p)
		return err
	}
}

func logOnFailure(t *testing.T, name string) io.Writer {
	var log harness.Output
	t.Cleanup(func() {
		if t.Failed() && log.String() != "" {
			t.Logf("%s:\n%s", name, log.String())
		}
	})
	return &log
}

func outputOf(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", program, args, err, out)
	}
	return string(out)
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func versionAfter(t *testing.T, prefix, text string) string {
	t.Helper()
	m := regexp.MustCompile(regexp.QuoteMeta(prefix) + `(\d+\.\d+\.\d+)`).FindStringSubmatch(text)
	if m == nil {
		t.Fatalf("no version follows %q in %q", prefix, text)
	}
	return m[1]
}
