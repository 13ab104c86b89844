package state

// noteOffline stores that the session is offline from now on.
func (ss *session) noteOffline(s *Shard) {
	if s.storesOfflineTime() {
		ss.offlineAt = s.clock
	}
}

// Offline reports whether the session is neither connected nor asleep. Only a Connect that raises the epoch ends that.
func (in *SessionInfo) Offline() bool { return !in.Connected && (in.SN == nil || in.SN.SleepS == 0) }

// OfflineSince returns when the session went offline, in unix ms of the group's clock. It returns 0 if the session is
// not offline, or if it never expires and went offline below feature level 25.
func (in *SessionInfo) OfflineSince() int64 {
	if in.OfflineAt != 0 || in.ExpiresAt == 0 || !in.Offline() {
		return in.OfflineAt
	}
	return max(0, in.ExpiresAt-int64(in.ExpiryS)*1000)
}
