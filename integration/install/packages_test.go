package install

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// nfpmVersion builds the packages; it stays outside of go.mod.
const nfpmVersion = "v2.43.0"

// packaged skips what builds and installs packages unless it is asked for: it downloads nfpm and needs root.
func packaged(t *testing.T, tools ...string) {
	t.Helper()
	harness.Long(t)
	if os.Getenv("FLOTILLA_PACKAGES") == "" {
		t.Skip("FLOTILLA_PACKAGES is not set (make packages-test)")
	}
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed", tool)
		}
	}
}

// run runs a command in the module's root and returns its output; it fails the test unless the command
// succeeds.
func run(t testing.TB, env []string, name string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env = "../..", append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// buildPackage makes a package of the binary under test, as `make packages` does.
func buildPackage(t testing.TB, kind, version string) string {
	t.Helper()
	root, dir := t.TempDir(), t.TempDir()
	b, err := os.ReadFile("../../deploy/packages/nfpm.yaml")
	if err != nil {
		t.Fatal(err)
	}
	// The binary under test instead of bin/flotilla.
	config := strings.ReplaceAll(string(b), "src: bin/flotilla", "src: "+harness.Binary(t))
	file := filepath.Join(root, "nfpm.yaml")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	env := []string{"ARCH=" + runtime.GOARCH, "VERSION=" + version, "GOFLAGS=-mod=mod"}
	args := []string{"package", "--config", file, "--packager", kind, "--target", dir}
	if nfpm := os.Getenv("FLOTILLA_NFPM"); nfpm != "" {
		run(t, env, nfpm, args...)
	} else {
		run(t, env, "go", append([]string{"run", "github.com/goreleaser/nfpm/v2/cmd/nfpm@" + nfpmVersion}, args...)...)
	}
	found, err := filepath.Glob(filepath.Join(dir, "*."+kind))
	if err != nil || len(found) != 1 {
		t.Fatalf("nfpm made %v %v", found, err)
	}
	return found[0]
}

// packageFiles must be in both packages.
func packageFiles() []string {
	return []string{
		"/usr/bin/flotilla", "/usr/lib/systemd/system/flotilla.service", "/etc/flotilla/flotilla.yaml",
		"/usr/share/flotilla/prometheus/alerts.yaml", "/usr/share/flotilla/grafana/flotilla.json", "/usr/share/doc/flotilla/copyright",
	}
}

// TestPackagesRPM reads the rpm with rpm itself.
func TestPackagesRPM(t *testing.T) {
	packaged(t, "rpm")
	file := buildPackage(t, "rpm", "1.2.3")
	list := strings.Fields(run(t, nil, "rpm", "-qpl", file))
	for _, want := range packageFiles() {
		if !slices.Contains(list, want) {
			t.Errorf("%s is not in the rpm: %v", want, list)
		}
	}
	if config := run(t, nil, "rpm", "-qpc", file); strings.TrimSpace(config) != "/etc/flotilla/flotilla.yaml" {
		t.Errorf("configuration files: %q", config)
	}
	if info := run(t, nil, "rpm", "-qp", "--queryformat", "%{NAME} %{VERSION} %{LICENSE}", file); info != "flotilla 1.2.3 Apache-2.0" {
		t.Errorf("info: %q", info)
	}
	for _, script := range []string{"postinstall scriptlet", "preuninstall scriptlet", "postuninstall scriptlet"} {
		if !strings.Contains(run(t, nil, "rpm", "-qp", "--scripts", file), script) {
			t.Errorf("the rpm has no %s", script)
		}
	}
}

// TestPackagesDeb installs the deb on this machine, starts the node as the unit would, changes the
// configuration, upgrades, and removes the package: the data stays.
func TestPackagesDeb(t *testing.T) {
	packaged(t, "dpkg", "runuser", "systemd-analyze")
	const data = "/var/lib/flotilla"
	if _, err := os.Stat(data); err == nil {
		t.Skipf("%s exists: this machine has a node of its own", data)
	}
	t.Cleanup(func() {
		_ = exec.Command("dpkg", "--purge", "flotilla").Run()
		_ = exec.Command("userdel", "flotilla").Run()
		_ = os.RemoveAll(data)
		_ = os.RemoveAll("/etc/flotilla")
	})
	run(t, nil, "groupadd", "--system", "--force", "flotilla") // as configuration management may have done
	run(t, nil, "dpkg", "-i", buildPackage(t, "deb", "1.2.3"))
	installed(t)
	verifyUnit(t)

	unit := readUnit(t)
	serve(t, unit)
	before := snapshotOf(t, data)
	if len(before) == 0 {
		t.Fatalf("the node left nothing in %s", data)
	}
	const own = "version: 1\nlog_format: json\n"
	if err := os.WriteFile("/etc/flotilla/flotilla.yaml", []byte(own), 0o640); err != nil {
		t.Fatal(err)
	}
	run(t, []string{"DEBIAN_FRONTEND=noninteractive"}, "dpkg", "--force-confold", "-i", buildPackage(t, "deb", "1.2.4"))
	if b, _ := os.ReadFile("/etc/flotilla/flotilla.yaml"); string(b) != own {
		t.Errorf("the upgrade changed the configuration: %s", b)
	}
	serve(t, unit)
	must(t, os.Remove("/etc/flotilla/flotilla.yaml")) // dpkg does not bring it back
	run(t, nil, "dpkg", "-i", buildPackage(t, "deb", "1.2.5"))
	run(t, nil, "dpkg", "--purge", "flotilla")
	after := snapshotOf(t, data)
	if _, err := os.Stat("/usr/bin/flotilla"); err == nil {
		t.Error("the binary is still there")
	}
	for _, name := range before {
		if strings.HasSuffix(name, "node.json") && !slices.Contains(after, name) {
			t.Errorf("%s is gone after the removal: %v", name, after)
		}
	}
	if len(after) == 0 {
		t.Error("the removal deleted the data")
	}
}

// installed looks at files, owner and user.
func installed(t testing.TB) {
	t.Helper()
	for _, f := range packageFiles() {
		if _, err := os.Stat(f); err != nil {
			t.Error(err)
		}
	}
	if out := run(t, nil, "getent", "passwd", "flotilla"); !strings.Contains(out, "/var/lib/flotilla:/usr/sbin/nologin") {
		t.Errorf("the user is %q", out)
	}
	if out := run(t, nil, "stat", "-c", "%U %G %a", "/etc/flotilla/flotilla.yaml", "/etc/flotilla", "/var/lib/flotilla"); out != "root flotilla 640\nroot flotilla 750\nflotilla flotilla 750\n" {
		t.Errorf("owners and modes: %q", out)
	}
	run(t, nil, "runuser", "-u", "flotilla", "--", "/usr/bin/flotilla", "config", "check", "/etc/flotilla/flotilla.yaml")
}

// verifyUnit lets systemd read the unit where it is installed.
func verifyUnit(t testing.TB) {
	t.Helper()
	out, err := exec.Command("systemd-analyze", "verify", "/usr/lib/systemd/system/flotilla.service").CombinedOutput()
	if err != nil || bytes.Contains(out, []byte("flotilla.service:")) {
		t.Errorf("systemd-analyze verify: %v\n%s", err, out)
	}
}

// unit is what a start by hand needs of the unit file.
type unit struct {
	exec, env []string
	user      string
}

func readUnit(t testing.TB) unit {
	t.Helper()
	b, err := os.ReadFile("/usr/lib/systemd/system/flotilla.service")
	if err != nil {
		t.Fatal(err)
	}
	var u unit
	for line := range strings.Lines(string(b)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		switch key {
		case "ExecStart":
			u.exec = strings.Fields(value)
		case "Environment":
			u.env = append(u.env, value)
		case "User":
			u.user = value
		}
	}
	if len(u.exec) == 0 || u.user != "flotilla" {
		t.Fatalf("unit: %+v", u)
	}
	return u
}

// serve starts the node with the unit's command line, user and environment, waits until it is ready, and
// stops it with SIGTERM.
func serve(t testing.TB, u unit) {
	t.Helper()
	if _, err := exec.LookPath("setpriv"); err != nil {
		t.Skip("setpriv is not installed")
	}
	cmd := exec.Command("setpriv", append([]string{"--reuid", u.user, "--regid", u.user, "--init-groups", "--"}, u.exec...)...)
	cmd.Env = append([]string{"PATH=/usr/bin:/bin"}, u.env...)
	for _, port := range []string{"MQTT", "CLUSTER", "ADMIN"} { // the usual ones may be taken here
		cmd.Env = append(cmd.Env, "FLOTILLA_"+port+"_ADDR=127.0.0.1:0")
	}
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var log harness.Output
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	harness.Wait(t, harness.Patience, "server.ready of the unit's command", func(context.Context) error {
		select {
		case err := <-done:
			return harness.Never(fmt.Errorf("it ended: %v\n%s", err, log.String()))
		default:
		}
		if !strings.Contains(log.String(), "server.ready") {
			return fmt.Errorf("not yet:\n%s", log.String())
		}
		return nil
	})
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Errorf("after SIGTERM: %v\n%s", err, log.String())
	}
}

// snapshotOf lists the files below a directory.
func snapshotOf(t testing.TB, dir string) (files []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files = append(files, path)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	return files
}
