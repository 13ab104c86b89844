package local

import (
	"cmp"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/fitness"
)

// Fitness returns the latest decisions about which nodes may lead, receive replicas and serve clients.
func (l *Node) Fitness() *fitness.Result { return cmp.Or(l.fitness.Load(), &l.undecided) }

// SetFitness publishes new decisions.
func (l *Node) SetFitness(r *fitness.Result) { l.fitness.Store(r) }

// OutOfService reports whether this node is too unfit to have clients.
func (l *Node) OutOfService() bool { return l.Fitness().Own.Level == fitness.OutOfService }
