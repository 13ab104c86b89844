package group

import "github.com/flotilla-mqtt/flotilla/cluster/internal/group/lane"

// Merger returns the merger through which all writes of this leadership pass.
func (l *Lead) Merger() *lane.Merger { return l.merge }
