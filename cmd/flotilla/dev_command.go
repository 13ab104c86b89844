package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/server"
)

const (
	// devPatience is how long dev waits for its cluster to be ready before it warns.
	devPatience = 60 * time.Second
	// devStop is how long a child may take to stop before it is killed; more
	// than its drain takes on loopback.
	devStop = 30 * time.Second
	// devNodes is the most nodes of a local cluster.
	devNodes = 9
)

func (a *app) devCommand() *cli.Command {
	return &cli.Command{
		Name: "dev", Usage: "run a local test cluster, with one process per node", Category: categoryRun,
		Description: "The command prints the log of each node, prefixed with its name. Once the cluster is ready,\n" +
			"it prints the addresses, the dashboard URL and commands to try. Ctrl-C stops the cluster and\n" +
			"keeps its data.\n\n" +
			"With --sites, create the file a.down, b.down or witness.down in the data directory to kill\n" +
			"those nodes, and remove it to restart them.\n\n" +
			"  flotilla dev\n" +
			"  flotilla dev --nodes 5 --fresh\n" +
			"  flotilla dev --kafka-port 9092\n" +
			"  flotilla dev --sites --witness --fresh",
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "nodes", Value: 3, Usage: "`N`: number of nodes, from 1 to 9"},
			&cli.BoolFlag{Name: "sites", Usage: "start the sites a and b, with two nodes each"},
			&cli.BoolFlag{Name: "witness", Usage: "with --sites, add a witness, which makes the failover automatic"},
			&cli.BoolFlag{Name: "fresh", Usage: "delete existing data before starting"},
			&cli.StringFlag{Name: "data-dir", Value: "./flotilla-dev", Usage: "`DIR`: directory for the data of all nodes"},
			&cli.IntFlag{Name: "mqtt-port", Value: 1883, Usage: "`PORT`: MQTT port of the first node; the " +
				"other nodes use the following ports"},
			&cli.IntFlag{Name: "kafka-port", DefaultText: "off", Usage: "`PORT`: Kafka port of the first node, on which " +
				"Kafka consumers read streams"},
			&cli.IntFlag{Name: "cluster-port", Value: 7400, Usage: "`PORT`: cluster port of the first node"},
			&cli.IntFlag{Name: "admin-port", Value: 8080, Usage: "`PORT`: admin port of the first node"},
			&cli.StringFlag{Name: "log-level", Value: "info", Usage: "`LEVEL`: log level: debug, info, warn or error"},
		},
		Action: action(0, 0, a.dev),
	}
}

// devNode is one child of dev.
type devNode struct {
	name                 string
	dir                  string
	mqtt, cluster, admin string
	kafka                string // empty without --kafka-port, and on a witness
	zone                 string // empty without --sites
	down                 bool   // dev has killed it because of its outageFile
	cmd                  *exec.Cmd
	ended                chan struct{} // closed after exit and the last line of its log
	code                 int           // valid when ended is closed
}

// devCluster is dev in progress.
type devCluster struct {
	app   *app
	nodes []*devNode
	mu    sync.Mutex // one line of log at a time
}

func (a *app) dev(c *cli.Context) error {
	if err := server.CheckPlatform(); err != nil {
		return err
	}
	layout, zones, err := devLayout(c)
	if err != nil {
		return err
	}
	n, base := len(zones), c.String("data-dir")
	d := &devCluster{app: a}
	for i := range n {
		name := fmt.Sprintf("n%d", i+1)
		addr := func(flag string) string { return fmt.Sprintf("127.0.0.1:%d", c.Int(flag)+i) }
		d.nodes = append(d.nodes, &devNode{
			name: name, zone: zones[i], dir: filepath.Join(base, name), ended: make(chan struct{}),
			mqtt: addr("mqtt-port"), cluster: addr("cluster-port"), admin: addr("admin-port"),
		})
		if c.Int("kafka-port") != 0 && zones[i] != devWitnessZone {
			d.nodes[i].kafka = addr("kafka-port")
		}
	}
	if err := d.checkPorts(); err != nil {
		return err
	}
	if c.Bool("fresh") {
		if err := removeDevData(base); err != nil {
			return err
		}
	}
	if err := d.prepareLayout(base, layout); err != nil {
		return err
	}
	if had := devData(base); had > n {
		warn(a.errOut, "%s has the data of %d nodes, but only %d will start, so some shards may lack a "+
			"quorum: use --nodes %d to start all of them, or --fresh to delete the data", base, had, n, had)
	}
	tokenFile, err := devJoinToken(base, n)
	if err != nil {
		return failf(exitFailed, "prepare the join token: %w", err)
	}
	if err := d.start(c.String("log-level"), tokenFile); err != nil {
		return errors.Join(err, d.stop())
	}
	return d.wait(c.Context)
}

// checkPorts fails if a port of any node is in use. It holds all of them at once, so that it also finds port
// ranges that overlap.
func (d *devCluster) checkPorts() error {
	var held []net.Listener
	defer func() {
		for _, l := range held {
			_ = l.Close() // it has accepted nothing
		}
	}()
	for _, n := range d.nodes {
		for _, addr := range []string{n.mqtt, n.kafka, n.cluster, n.admin} {
			if addr == "" {
				continue
			}
			l, err := net.Listen("tcp", addr)
			if err != nil {
				return &codedError{
					code: exitUsage, err: fmt.Errorf("%s cannot listen, so no node was started: %w", n.name, err),
					hint: "stop the node or program that uses the port, or choose other ranges with --mqtt-port, " +
						"--kafka-port, --cluster-port and --admin-port",
				}
			}
			held = append(held, l)
		}
	}
	return nil
}

// devJoinToken returns the file with the join token of the cluster below base, and creates it for a new
// cluster. Nodes with a token bootstrap only with each other, and every other cluster refuses them. The
// result is empty for a cluster that was bootstrapped without one: it would refuse its own new nodes.
func devJoinToken(base string, nodes int) (string, error) {
	file := filepath.Join(base, "dev-join-token")
	if devData(base) > 0 {
		_, err := os.Stat(file)
		if errors.Is(err, fs.ErrNotExist) {
			return "", nil
		}
		return file, err
	}
	if nodes == 1 { // a single node does not store a token
		return "", os.RemoveAll(file)
	}
	token, err := cluster.NewJoinSecret()
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(base, 0o700); err != nil {
		return "", err
	}
	return file, os.WriteFile(file, []byte(token+"\n"), 0o600)
}

// devData is the last node that has data below base.
func devData(base string) int {
	for i := devNodes; i > 0; i-- {
		if _, err := os.Stat(filepath.Join(base, fmt.Sprintf("n%d", i), "node.json")); err == nil {
			return i
		}
	}
	return 0
}

// removeDevData deletes only what dev itself has made below base.
func removeDevData(base string) error {
	for i := 1; i <= devNodes; i++ {
		if err := os.RemoveAll(filepath.Join(base, fmt.Sprintf("n%d", i))); err != nil {
			return failf(exitFailed, "--fresh: %w", err)
		}
	}
	return nil
}

func (d *devCluster) start(level, tokenFile string) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("locate the flotilla executable: %w", err)
	}
	join := make([]string, len(d.nodes))
	for i, n := range d.nodes {
		join[i] = n.cluster
	}
	for _, n := range d.nodes {
		args := []string{
			"start", "--node-id", n.name, "--data-dir", n.dir, "--mqtt-addr", n.mqtt, "--cluster-addr", n.cluster,
			"--admin-addr", n.admin, "--log-format", "console", "--log-level", level,
		}
		if len(d.nodes) > 1 {
			args = append(args, "--bootstrap-expect", fmt.Sprint(len(d.nodes)), "--join", strings.Join(join, ","))
		} else {
			args = append(args, `--join=""`) // overrides a list from the environment
		}
		if n.kafka != "" {
			args = append(args, "--set", fmt.Sprintf("listeners=[{name: kafka, protocol: kafka, addr: %q}]", n.kafka))
		}
		if tokenFile != "" {
			args = append(args, "--join-token-file", tokenFile)
		}
		if err := d.startChild(n, slices.Concat([]string{self}, args, n.siteArgs())); err != nil {
			return failf(exitFailed, "start %s: %w", n.name, err)
		}
	}
	return nil
}

func (d *devCluster) startChild(n *devNode, argv []string) error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	n.cmd = exec.Command(argv[0], argv[1:]...)
	n.cmd.SysProcAttr = childAttributes()
	n.cmd.Stdout, n.cmd.Stderr = w, w
	err = spawn(n.cmd)
	_ = w.Close() // the child has its own
	if err != nil {
		n.cmd = nil
		return errors.Join(err, r.Close())
	}
	go func() {
		defer close(n.ended)
		d.copyLog(n.name, r)
		_ = r.Close()
		_ = n.cmd.Wait() // the state below says it all
		n.code = n.cmd.ProcessState.ExitCode()
	}()
	return nil
}

// copyLog prints a child's lines with its name before them.
func (d *devCluster) copyLog(name string, r io.Reader) {
	in := bufio.NewReader(r)
	for {
		line, err := in.ReadString('\n')
		if line = strings.TrimRight(line, "\n"); line != "" {
			d.print("%s | %s", name, line)
		}
		if err != nil {
			return
		}
	}
}

func (d *devCluster) print(format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fmt.Fprintf(d.app.out, format+"\n", args...)
}

// greet prints the addresses and what to try.
func (d *devCluster) greet() {
	var b strings.Builder
	last := d.nodes[0] // the last node that accepts clients
	fmt.Fprintf(&b, "\ncluster of %d nodes is ready\n", len(d.nodes))
	for _, n := range d.nodes {
		role := "mqtt " + n.mqtt
		if n.kafka != "" {
			role += "  kafka " + n.kafka
		}
		if n.zone == devWitnessZone {
			role = "witness"
		} else if last = n; n.zone != "" {
			role = "site " + n.zone + "  " + role
		}
		fmt.Fprintf(&b, "  %s  %s  admin http://%s  data %s\n", n.name, role, n.admin, n.dir)
	}
	fmt.Fprintf(&b, "\ndashboard: http://%s/ui\n", d.nodes[0].admin)
	fmt.Fprintf(&b, "\ntry in another terminal:\n")
	fmt.Fprintf(&b, "  flotilla sub -b mqtt://%s -t 'demo/#' -q 1 -v\n", d.nodes[0].mqtt)
	fmt.Fprintf(&b, "  flotilla pub -b mqtt://%s -t demo/hello -q 1 -m world\n", last.mqtt)
	fmt.Fprintf(&b, "  flotilla status -e http://%s\n", d.nodes[0].admin)
	fmt.Fprintf(&b, "%s%s\nCtrl-C stops the cluster and keeps its data\n", d.kafkaExample(), d.siteDrill())
	d.print("%s", b.String())
}

// kafkaExample returns the commands that read a stream with a Kafka client. They name every node, because each
// advertises only itself, and a client needs another address when its node is killed.
func (d *devCluster) kafkaExample() string {
	var brokers []string
	for _, n := range d.nodes {
		if n.kafka != "" {
			brokers = append(brokers, n.kafka)
		}
	}
	if brokers == nil {
		return ""
	}
	return fmt.Sprintf("\nstore messages, and read them with a Kafka client:\n"+
		"  flotilla stream create demo --filter 'demo/#' --max-age 1d -e http://%s\n  kcat -C -b %s -t demo\n",
		d.nodes[0].admin, strings.Join(brokers, ","))
}

func awaitReady(ctx context.Context, n *devNode) bool {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Second}
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		if resp, err := client.Get("http://" + n.admin + "/readyz"); err == nil {
			_ = resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return true
			}
		}
		select {
		case <-ctx.Done():
			return false
		case <-n.ended:
			return false
		case <-tick.C:
		}
	}
}

// wait returns when a signal has come and all children have stopped, or when no child is left. A child that
// exits before the cluster is ready stops all of them. One that exits later does not: killing a node is a way
// to try out failover.
func (d *devCluster) wait(ctx context.Context) error {
	alive, gone := 0, make(chan *devNode, len(d.nodes))
	watch := func(nodes []*devNode) {
		for _, n := range nodes {
			alive++
			go func() { <-n.ended; gone <- n }()
		}
	}
	watch(d.nodes)
	var outages <-chan time.Time
	ready, greeted := make(chan struct{}, 1), false
	go func() {
		if !slices.ContainsFunc(d.nodes, func(n *devNode) bool { return !awaitReady(ctx, n) }) {
			ready <- struct{}{}
		}
	}()
	slow := time.NewTimer(devPatience)
	defer slow.Stop()
	for alive > 0 || slices.ContainsFunc(d.nodes, func(n *devNode) bool { return n.down }) {
		select {
		case <-ctx.Done():
			return d.stop()
		case <-ready:
			greeted = true
			slow.Stop()
			d.greet()
			if d.nodes[0].zone != "" {
				outages = time.Tick(devOutagePoll)
			}
		case <-outages:
			started, err := d.followOutages()
			if err != nil {
				return errors.Join(err, d.stop())
			}
			watch(started)
		case <-slow.C:
			d.print("flotilla: the cluster is not ready after %s; run flotilla status -e http://%s to see why", devPatience, d.nodes[0].admin)
		case n := <-gone:
			if !greeted {
				early := failf(exitFailed, "%s exited with code %d before the cluster was ready, so all nodes were stopped: "+
					"see its log above", n.name, n.code)
				return errors.Join(early, d.stop())
			}
			alive--
			if n.down {
				d.print("flotilla: %s was killed; remove %s to restart it", n.name, n.outageFile())
				continue
			}
			d.print("flotilla: %s exited with code %d; %d of %d nodes are still running, and Ctrl-C stops them", n.name, n.code, alive, len(d.nodes))
		}
	}
	for _, n := range d.nodes {
		if n.code != 0 {
			return silent(exitFailed)
		}
	}
	return nil
}

// stop asks all children to stop, waits, and kills those that do not.
func (d *devCluster) stop() error {
	for _, n := range d.nodes {
		if n.cmd != nil {
			_ = n.cmd.Process.Signal(syscall.SIGTERM) // one that has ended needs none
		}
	}
	late := time.NewTimer(devStop)
	defer late.Stop()
	var failed error
	for _, n := range d.nodes {
		if n.cmd == nil {
			continue
		}
		select {
		case <-n.ended:
		case <-late.C:
			late.Reset(0) // the others are late, too
			_ = n.cmd.Process.Kill()
			<-n.ended
			failed = failf(exitFailed, "%s did not stop within %s and was killed", n.name, devStop)
		}
	}
	return failed
}
