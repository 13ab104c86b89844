package split

import (
	"errors"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/group/grouptest"
	"github.com/flotilla-mqtt/flotilla/cluster/local"
)

func TestALargeRecordWaitsForTheUpgrade(t *testing.T) {
	a := &attempt{Driver: &Driver{groups: grouptest.AtLevel(t, local.FeatureFragments-1)}}
	err := a.copyRecord(t.Context(), []byte("Sacme\x00big"), make([]byte, 4<<20))
	if !errors.Is(err, errRecordSize) || !strings.Contains(err.Error(), `session "big" of tenant acme`) {
		t.Errorf("got %v, want an error that names the session", err)
	}
}
