package state

import (
	"errors"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// A handler without a row would bypass the restore lock and the ownership check of a split.
func TestHandlersMatchTheTableOfKinds(t *testing.T) {
	for k := command.Kind(1); k < 1024; k++ {
		// The payload is malformed, so a handler returns before it touches the state.
		c := &command.Command{Kind: k, Payload: []byte{0xff}}
		inShard := !errors.Is(new(Shard).applyCommand(1, c), ErrUnknownKind)
		inControl := !errors.Is(new(Control).applyCommand(1, c), ErrUnknownKind)
		hasRow := !strings.HasPrefix(k.String(), "kind(")
		if hasRow != (inShard || inControl) || inShard != (hasRow && k < command.KindForm) {
			t.Errorf("%s: has a row %v, shard handler %v, control handler %v", k, hasRow, inShard, inControl)
		}
	}
}
