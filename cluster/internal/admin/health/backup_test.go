package health

import (
	"strings"
	"testing"
)

func TestBackupHintNamesNodeThatDoesNotEncrypt(t *testing.T) {
	hints := backupHints(map[string]*LocalStatus{
		"n1": {Backup: &BackupReport{Target: "a"}},
		"n2": {Backup: &BackupReport{Target: "a", Encrypts: true}},
		"n3": {Backup: &BackupReport{Target: "b"}},
		"n4": {},
	})
	if len(hints) != 1 || !strings.Contains(hints[0], "node n1 does not encrypt") {
		t.Errorf("got %q, want one hint about n1", hints)
	}
}
