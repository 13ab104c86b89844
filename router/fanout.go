package router

import "math/bits"

// minFanOut is the number of sessions below which a route reports no fan-out.
const minFanOut = 8

// RoundFanOut returns RouteChange.FanOut for a number of sessions. It rounds down to a power of two, so that
// few connects change a route and equal records stay shared.
func RoundFanOut(sessions uint32) uint32 {
	if sessions < minFanOut {
		return 0
	}
	return 1 << (bits.Len32(sessions) - 1)
}

// FanOut returns Match.FanOut for a topic. It skips the match while no route has a fan-out.
func (t *Table) FanOut(tenant string, topic []byte) uint64 {
	if t.records.withFanOut.Load() == 0 {
		return 0
	}
	return t.Match(tenant, topic).FanOut
}
