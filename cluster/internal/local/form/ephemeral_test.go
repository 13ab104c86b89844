package form

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestPrepareEphemeralDeletesOnlyAbandonedDirectories(t *testing.T) {
	parent := t.TempDir()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	prepare := func() string {
		t.Helper()
		c := local.Config{DataDir: parent, Logger: zap.NewNop()}
		_, err := PrepareEphemeral(&c)
		check(err)
		if command.PoolOf(c.NodeID) != defaultPool || c.DataDir != filepath.Join(parent, c.NodeID) {
			t.Fatalf("node %s in %s", c.NodeID, c.DataDir)
		}
		return c.DataDir
	}
	killed, running, starting, copied := prepare(), prepare(), prepare(), prepare()
	host, err := raftfsm.OpenHost(raftfsm.HostConfig{Dir: running, NodeID: filepath.Base(running), Logger: zap.NewNop(), Fatal: func(err error) { t.Error(err) }})
	check(err)
	defer func() { check(host.Close()) }()
	named, target := filepath.Join(parent, "n1"), filepath.Join(t.TempDir(), "gateway~000000000001")
	link := filepath.Join(parent, filepath.Base(target))
	check(errors.Join(os.Mkdir(named, 0o700), os.Mkdir(target, 0o700), os.Symlink(target, link)))
	for _, dir := range []string{killed, running, named, target} {
		check(MarkEphemeral(dir))
	}
	check(os.WriteFile(filepath.Join(copied, ephemeralMarker), []byte(filepath.Base(killed)), 0o600))

	prepare()
	for dir, stays := range map[string]bool{killed: false, running: true, starting: true, copied: true, named: true, link: true} {
		if _, err := os.Stat(dir); (err == nil) != stays {
			t.Errorf("%s should stay: %v, but: %v", dir, stays, err)
		}
	}

	check(os.WriteFile(IdentityPath(parent), []byte("{}"), 0o600))
	if _, err := PrepareEphemeral(&local.Config{DataDir: parent}); !errors.Is(err, local.ErrConfig) {
		t.Errorf("in the data directory of another node: %v", err)
	}
}
