package backup_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

func TestRestoredShardsOpenWithTheSettingsOfTheBackup_I57(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		from := startFilled(t, 1)
		if _, err := from.ChangeSettings(t.Context(), map[string]string{"inbox.max_messages": "7777777"}, false); err != nil {
			t.Fatal(err)
		}
		file, err := takeBackup(t, from)
		if err != nil {
			t.Fatal(err)
		}
		to := startWithShards(t, 1)
		if _, err := to.Restore(t.Context(), bytes.NewReader(file), -1); err != nil {
			t.Fatal(err)
		}
		for end := time.Now().Add(patience); to.Groups.View().Restore != nil && time.Now().Before(end); {
			time.Sleep(time.Millisecond)
		}
		if got := to.Groups.Replica(1).State.Settings().InboxMaxMessages; got != 7777777 {
			t.Errorf("the restore has ended, and the shard has the limit %d", got)
		}
	})
}
