package listener

import (
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/transport"
	"github.com/flotilla-mqtt/flotilla/transport/transporttest"
)

func TestUDPPortIsShutUntilTheNodeServes(t *testing.T) {
	base, err := transport.OpenPacketPort(transport.ClientConfig{
		Protocol: transport.ProtocolSN, Network: transporttest.NewHub().Node("n1"), Addr: ":1884",
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = base.Close() }()
	way := &portNetwork{name: "sn", protocol: transport.ProtocolSN, lg: zap.NewNop()}
	way.gate = &gate{base: base, way: way}
	ps := &Ports{networks: []*portNetwork{way}}
	for i, step := range []struct {
		do   func()
		shut bool
	}{
		{func() { ps.Shut(false) }, true},
		{way.begin, false},
		{func() { ps.Shut(true) }, true},
		{func() { ps.Shut(false) }, false},
	} {
		if step.do(); base.Shut() != step.shut {
			t.Errorf("step %d: shut %v", i, base.Shut())
		}
	}
}

func TestResetKeySurvivesARestartAndIsNotShared(t *testing.T) {
	dir := t.TempDir()
	key := func(dir, node, listener string) [32]byte {
		ps := &Ports{Node: local.New(node, local.Config{DataDir: dir}, zap.NewNop(), nil)}
		return *ps.resetKeyOf(listener)
	}
	first := key(dir, "n1", "a")
	if key(dir, "n1", "a") != first {
		t.Error("the key changes at a restart")
	}
	if key(dir, "n1", "b") == first || key(dir, "n2", "a") == first || key(t.TempDir(), "n1", "a") == first {
		t.Error("another listener or node has the same key")
	}
	if err := os.WriteFile(filepath.Join(dir, resetKeyFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if renewed := key(dir, "n1", "a"); renewed == first || key(dir, "n1", "a") != renewed {
		t.Error("an empty file is not replaced")
	}
	if raw, err := os.ReadFile(filepath.Join(dir, resetKeyFile)); err != nil || len(raw) != 32 {
		t.Errorf("the new file has %d bytes: %v", len(raw), err)
	}
}
