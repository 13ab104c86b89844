package lookup

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// ErrNoHolder means that no node with the routes of a topic answered in time.
var ErrNoHolder = fmt.Errorf("%w: no node that holds the routes of the topic has answered", local.ErrNoLeader)
