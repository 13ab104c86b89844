package released

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// Format 15 (feature level 21) has added the receipts of imports, and sessions with another broker's packet IDs.

// mosquittoSample returns a file without user names.
func mosquittoSample(t *testing.T) string {
	return absolute(t, "../../cmd/flotilla/internal/migrate/mosquittodb/testdata", "1.6.9.db")
}

func importSample(t *testing.T, o *operator) {
	t.Helper()
	o.run(t, "migrate", "mosquitto-db", mosquittoSample(t), "--tenant", "moved")
}

func fillImport(t *testing.T, o *operator) {
	t.Helper()
	o.run(t, "tenant", "add", "moved")
	o.run(t, "acl", "add", `{allow: all, topics: ["#"]}`, "--tenant", "moved")
	password := filepath.Join(t.TempDir(), "password")
	check(t, os.WriteFile(password, []byte("secret"), 0o600))
	o.run(t, "user", "add", "eve", "--tenant", "moved", "--password-file", password)
	importSample(t, o)
	o.run(t, "session", "rm", "nameless-2", "--tenant", "moved", "--yes")
}

func verifyImport(t *testing.T, o *operator, dir string) {
	t.Helper()
	if format, _ := strconv.Atoi(filepath.Base(dir)[1:]); format < 15 {
		return
	}
	asEve := func(_ *device, o *mqttc.Options) { o.Username, o.Password = "moved:eve", []byte("secret") }
	if importSample(t, o); connect(t, o.c.Nodes[0], "nameless-2", asEve).SessionPresent() {
		t.Error("the second import has brought a deleted session back")
	}
	if got := connect(t, o.c.Nodes[1], "busy", asEve).wait(t, 3); got[0].PacketID != 40003 || got[1].PacketID != 40004 {
		t.Errorf("the imported session got %+v, want Mosquitto's packet IDs", got)
	}
}
