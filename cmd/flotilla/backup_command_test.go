package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm"
)

func TestBackupReplacesOnlyBackupsOfItsCluster(t *testing.T) {
	var plain bytes.Buffer
	if _, err := raftfsm.NewBackupWriter(&plain, &raftfsm.BackupHeader{ClusterID: "c1", Shards: 8}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		old, cluster        string
		encrypted, replaces bool
	}{
		{plain.String(), "c1", false, true},
		{plain.String(), "c1", true, true},
		{plain.String(), "c2", false, false},
		{"age-encryption.org/v1\n", "c1", true, true},
		{"AGE-SECRET-KEY-1", "c1", true, false},
	} {
		name := filepath.Join(t.TempDir(), "monday.backup")
		if err := os.WriteFile(name, []byte(c.old), 0o600); err != nil {
			t.Fatal(err)
		}
		b := &verifiedBackup{&raftfsm.Backup{Header: raftfsm.BackupHeader{ClusterID: c.cluster}}, c.encrypted}
		if err := checkReplaceable(name, b); (err == nil) != c.replaces {
			t.Errorf("%.20q, cluster %s, encrypted %v: %v", c.old, c.cluster, c.encrypted, err)
		}
	}
}
