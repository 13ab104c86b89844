package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/server"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/server/setup"
	"github.com/flotilla-mqtt/flotilla/internal/lib/adminsocket"
	"github.com/flotilla-mqtt/flotilla/internal/pki"
)

// firstStartTimeout bounds the wait for a node that flotilla init or flotilla join has started.
const firstStartTimeout = 2 * time.Minute

const initHelp = `This writes a configuration with TLS and authentication on all three ports, creates the cluster,
and prints the command that adds the other servers. With the package and systemd, it also starts
the service. It never overwrites a configuration or data. Repeat it to get a new join command.

A client needs a user (flotilla user add) and a rule for its topics (flotilla acl add).

The keys of the cluster's CAs are stored in the directory ca of every node's data directory.

  flotilla init
  flotilla init --zone rack-1 --name mqtt.example.net --trusted-proxy 192.0.2.5`

const joinHelp = `TOKEN comes from flotilla init, or from flotilla cluster token create --command on any node. Other
users of this machine can see command-line arguments, so pass - to read it from standard input.

This gets the node's certificate from a member, and writes a configuration like that of flotilla
init. With the package and systemd, it also starts the service. It never overwrites a
configuration or data, and you can repeat it after an interruption.

  flotilla join TOKEN
  flotilla join --zone rack-2 --node-id n4 - < token`

func setupFlags(extra ...cli.Flag) []cli.Flag {
	return append([]cli.Flag{
		&cli.StringFlag{Name: "config", Value: setup.PackageConfig, Usage: "`FILE`: configuration file to write"},
		&cli.StringFlag{Name: "data-dir", Value: setup.PackageDataDir, Usage: "`DIR`: directory for the node's data and certificates"},
		&cli.StringFlag{Name: "node-id", Usage: "`ID`: unique name of this node; the default is the host name"},
		&cli.StringFlag{Name: "zone", Usage: "`ZONE`: rack or availability zone of this node"},
		&cli.StringSliceFlag{Name: "role", Usage: "`ROLE,...`: gateway, store or witness; the default is gateway,store"},
		&cli.StringFlag{Name: "cluster-addr", Usage: "`HOST[:PORT]`: address for other nodes; the default is this machine's, with port 7400"},
		&cli.StringFlag{Name: "advertise-addr", Usage: "`HOST[:PORT]`: address that other nodes dial, if it differs"},
		&cli.StringFlag{Name: "mqtts-addr", Usage: "`HOST:PORT`: address for MQTT over TLS; the default is port 8883"},
		&cli.StringFlag{Name: "admin-addr", Usage: "`HOST:PORT`: address of the admin API; the default is port 8080"},
		&cli.StringSliceFlag{Name: "name", Usage: "`NAME,...`: further host names or IP addresses for the server certificate"},
		&cli.StringSliceFlag{Name: "trusted-proxy", Usage: "`ADDRESS,...`: load balancers that send the PROXY protocol to port 8884"},
		&cli.StringFlag{Name: "tls-cert", Usage: "`FILE`: your own server certificate for MQTT and the admin API (PEM)"},
		&cli.StringFlag{Name: "tls-key", Usage: "`FILE`: private key of that certificate (PEM)"},
		&cli.BoolFlag{Name: "no-start", Usage: "do not start the systemd service"},
	}, extra...)
}

func (a *app) initCommand() *cli.Command {
	return &cli.Command{
		Name: "init", Usage: "create a secure cluster on its first server", Category: categoryRun, Description: initHelp,
		Flags: setupFlags(
			&cli.UintFlag{Name: "shards", Value: uint(config.Default().Settings.Shards), Usage: "`N`: number of shards, from 1 to 256"},
			&cli.StringFlag{Name: "ttl", Value: "1h", Usage: "`TIME`: lifetime of the join token"},
			&cli.UintFlag{Name: "uses", Value: 2, Usage: "`N`: number of nodes that may join with the token"}),
		Action: action(0, 0, a.initCluster),
	}
}

func (a *app) joinCommand() *cli.Command {
	return &cli.Command{
		Name: "join", Usage: "add this server to a cluster", ArgsUsage: "TOKEN", Category: categoryRun, Description: joinHelp,
		Flags: setupFlags(), Action: action(1, 1, a.joinCluster),
	}
}

func setupPlan(c *cli.Context) setup.Plan {
	list := func(flag string) []string {
		if !c.IsSet(flag) {
			return nil
		}
		return listed(c, flag)
	}
	return setup.Plan{
		ConfigFile: c.String("config"), DataDir: c.String("data-dir"), NodeID: c.String("node-id"), Zone: c.String("zone"), Roles: list("role"),
		ClusterAddr: c.String("cluster-addr"), AdvertiseAddr: c.String("advertise-addr"), MQTTSAddr: c.String("mqtts-addr"),
		AdminAddr: c.String("admin-addr"), TLSCert: c.String("tls-cert"), TLSKey: c.String("tls-key"),
		Shared: pki.Shared{Names: list("name"), TrustedProxies: list("trusted-proxy")},
	}
}

// beginSetup is setup.Begin for a disk with enough space, so that a full one uses up no token.
func beginSetup(plan setup.Plan) (*setup.Server, error) {
	if err := server.CheckSpace(plan.DataDir); err != nil {
		return nil, &codedError{code: exitFailStop, err: err, hint: "free some space, or choose another directory with --data-dir"}
	}
	return setup.Begin(plan)
}

// setupError gives an error of package setup its exit code.
func setupError(err error) error {
	switch {
	case err == nil, errors.As(err, new(*codedError)):
		return err
	case server.IsDiskFull(err):
		return &codedError{code: exitFailStop, err: err, hint: "free some space, and repeat the command as it is"}
	case errors.Is(err, pki.ErrRefused):
		return &codedError{code: exitAuth, err: err}
	case errors.Is(err, pki.ErrUnavailable):
		return &codedError{code: exitUnreachable, err: err, hint: "the token names cluster addresses, which must be reachable from this machine"}
	case errors.Is(err, os.ErrPermission):
		return &codedError{code: exitUsage, err: err, hint: "run the command as root, or choose other paths with --config and --data-dir"}
	}
	return &codedError{code: exitUsage, err: err}
}

func (a *app) initCluster(c *cli.Context) error {
	if runtime.GOOS != "linux" {
		return usagef("flotilla init needs Linux: elsewhere, use flotilla dev or write the configuration by hand")
	}
	req, err := tokenRequest(c)
	if err != nil {
		return err
	}
	file := c.String("config")
	cfg, err := setup.Existing(file)
	if err != nil {
		return setupError(err)
	}
	var token client.JoinToken
	if cfg != nil {
		fmt.Fprintf(a.out, "%s is already set up, and stays as it is: flags for a new node have no effect.\n", file)
		token, err = tokenOfNode(c.Context, file, cfg.DataDir, req)
	} else {
		token, err = a.found(c, req)
	}
	if err != nil {
		return err
	}
	if err := a.startService(c); err != nil {
		return err
	}
	until := "without a time limit"
	if token.ExpiresAt != nil {
		until = "until " + token.ExpiresAt.Format(time.RFC3339)
	}
	_, err = fmt.Fprintf(a.out, "\nData is not replicated until three nodes have joined. This command adds %d servers, %s:\n\n  %s\n",
		token.Uses, until, joinLine(token))
	return err
}

// found creates a cluster, and returns its first join token.
func (a *app) found(c *cli.Context, req client.NewJoinToken) (token client.JoinToken, err error) {
	s, err := beginSetup(setupPlan(c))
	if err != nil {
		return token, setupError(err)
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if err := s.CreateCertificates(); err != nil {
		return token, setupError(err)
	}
	sets := []string{"bootstrap_expect=1", "bootstrap_acl_default=deny", fmt.Sprint("settings.shards=", c.Uint("shards"))}
	if token, err = tokenOfNode(c.Context, s.Draft, s.DataDir, req, sets...); err != nil {
		return token, err
	}
	if err := s.Commit(); err != nil {
		return token, setupError(err)
	}
	a.describeSetup(s, "has created the cluster")
	return token, nil
}

func (a *app) describeSetup(s *setup.Server, what string) {
	fmt.Fprintf(a.out, "Node %s at %s %s.\n  Configuration:   %s\n  Keys of the CAs: %s\n", s.NodeID, s.Addr(), what, s.ConfigFile, s.Dir())
	if s.TLSCert == "" {
		fmt.Fprintf(a.out, "  Clients trust:   %s\n", s.Dir().Path(pki.ServerCAFile))
	}
}

// tokenOfNode creates a join token through the socket of a node. If the node is not running, it runs in this process
// for that long.
func tokenOfNode(ctx context.Context, file, dataDir string, req client.NewJoinToken, sets ...string) (token client.JoinToken, err error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	if socketOf(ctx, dataDir) == "" {
		var log bytes.Buffer
		sets = append(sets, "drain.lb_delay=0s", "log_level=error")
		done := make(chan error, 1)
		go func() {
			err := server.Run(ctx, server.Options{
				Load:    func() (config.Result, error) { return config.Load(config.Input{File: file, Sets: sets}) },
				Version: version, Log: &log, Fatal: stop,
			})
			stop(err)
			done <- err
		}()
		defer func() {
			stop(nil)
			if failed := <-done; err != nil && failed == nil && log.Len() > 0 {
				err = fmt.Errorf("%w\n%s", err, log.String())
			}
		}()
	}
	api, err := awaitNode(ctx, dataDir)
	if err != nil {
		return token, err
	}
	defer api.CloseIdle()
	return api.CreateJoinToken(ctx, req)
}

// awaitNode waits until the node in a data directory is ready, and returns a client for its socket.
func awaitNode(ctx context.Context, dataDir string) (*client.Client, error) {
	path, err := filepath.Abs(filepath.Join(dataDir, adminsocket.Name))
	if err != nil {
		return nil, err
	}
	api, err := client.New(client.Options{Endpoints: []string{client.SocketScheme + path}})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, firstStartTimeout, failf(exitTimeout, "the node is not ready after %s: read its log", firstStartTimeout))
	defer cancel()
	for {
		if h, err := api.Health(ctx, "readyz"); err == nil && h.Status == "ok" {
			return api, nil
		}
		if !pause(ctx, 100*time.Millisecond) {
			return nil, context.Cause(ctx)
		}
	}
}

// startService starts the packaged systemd service, or says how to start the node.
func (a *app) startService(c *cli.Context) error {
	file := c.String("config")
	cfg, err := setup.Existing(file)
	if err != nil {
		return setupError(err)
	}
	if socketOf(c.Context, cfg.DataDir) != "" {
		return nil
	}
	packaged := file == setup.PackageConfig && cfg.DataDir == setup.PackageDataDir
	if _, err := os.Stat("/run/systemd/system"); err != nil || !packaged || exec.CommandContext(c.Context, "systemctl", "cat", "flotilla").Run() != nil {
		fmt.Fprintf(a.out, "Start the node with: flotilla start --config %s\n", file)
		return nil
	}
	if c.Bool("no-start") {
		fmt.Fprintln(a.out, "Start the node with: systemctl enable --now flotilla")
		return nil
	}
	if out, err := exec.CommandContext(c.Context, "systemctl", "enable", "--now", "--no-block", "flotilla").CombinedOutput(); err != nil {
		return fmt.Errorf("systemctl enable --now flotilla: %w: %s", err, out)
	}
	api, err := awaitNode(c.Context, cfg.DataDir)
	if err != nil {
		return &codedError{code: exitCode(err), err: err, hint: "journalctl -u flotilla shows it; the other nodes must be able to dial " + string(cfg.ClusterAddr)}
	}
	api.CloseIdle()
	fmt.Fprintln(a.out, "The service flotilla is running.")
	return nil
}

func (a *app) joinCluster(c *cli.Context) (err error) {
	text := c.Args().First()
	if text == "-" {
		if text, err = a.readLine(a.in); err != nil {
			return err
		}
	}
	token, err := pki.ParseToken(text)
	if err != nil {
		return setupError(err)
	}
	switch cfg, err := setup.Existing(c.String("config")); {
	case err != nil:
		return setupError(err)
	case cfg == nil:
		if err := a.enroll(c, token); err != nil {
			return setupError(err)
		}
	case !setup.Pins(token, pki.Dir(cfg.CA.Dir)):
		return usagef("%s configures a node of another cluster, or one that was removed: move it and %s aside", c.String("config"), cfg.DataDir)
	default:
		fmt.Fprintf(a.out, "%s is already set up for this cluster, and stays as it is: flags for a new node have no effect.\n", c.String("config"))
	}
	return a.startService(c)
}

func (a *app) enroll(c *cli.Context, token pki.Token) (err error) {
	plan := setupPlan(c)
	plan.Join = token.Addrs
	s, err := beginSetup(plan)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if err := s.Enroll(c.Context, token); err != nil {
		return err
	}
	if err := s.Commit(); err != nil {
		return err
	}
	a.describeSetup(s, "is admitted to the cluster")
	return nil
}
