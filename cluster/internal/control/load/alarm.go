package load

import (
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
)

// hotShards returns a finding for each shard that the node leads and that has been busy for SplitAfter.
func hotShards(shards map[uint32]Shard, leads func(uint32) bool) (hot []alarm.Finding) {
	for _, id := range slices.Sorted(maps.Keys(shards)) {
		if s := shards[id]; s.isHot() && leads(id) {
			s.ID = id
			hot = append(hot, alarm.Finding{Detail: s.hotAdvice(), About: zap.Uint32("shard", id)})
		}
	}
	return hot
}
