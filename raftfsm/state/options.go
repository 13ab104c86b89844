package state

import "github.com/flotilla-mqtt/flotilla/raftfsm/command"

// Options are local to a node: they never change what a machine decides.
type Options struct {
	// HotBytes bounds the clean inbox entries that stay in memory after a
	// WriteBack. Default 64 MiB.
	HotBytes int64
	// CacheLimit returns what the node's memory budget currently allows in place of HotBytes. It may be nil.
	CacheLimit func() int
	// AdmitRead blocks until a reader may read a page of a queue or a stream from the store. The reader then calls
	// done. It may be nil.
	AdmitRead func() (done func())
	// HotOffline bounds how many of them a session without a connection keeps, and how many places
	// of entries that are gone any session does, beside those of what lives. Default 1,024.
	HotOffline int
	// Settings are the machine's settings until the log holds a Configure. Unlike
	// the other fields they must be equal on all replicas.
	Settings command.ShardSettings
	// Meter measures the commands; nil: nobody does.
	Meter Meter
	// Witness is told what happens to messages. It may be nil.
	Witness Witness
	// SweepTimer is called when a WriteBack begins to delete the inboxes of ended sessions. Once the function
	// that it returns reports true, the remaining inboxes wait for the next WriteBack. nil: no time limit.
	SweepTimer func() (expired func() bool)

	activity *activity // set by withDefaults
}

func (o Options) withDefaults() Options {
	if o.HotBytes == 0 {
		o.HotBytes = 64 << 20
	}
	if o.HotOffline == 0 {
		o.HotOffline = 1024
	}
	if o.Meter == nil {
		o.Meter = unmetered{}
	}
	if o.SweepTimer == nil {
		o.SweepTimer = func() func() bool { return func() bool { return false } }
	}
	o.activity = new(activity)
	return o
}

// hotLimit returns the current limit of the message cache.
func (o *Options) hotLimit() int64 {
	if o.CacheLimit == nil {
		return o.HotBytes
	}
	return min(o.HotBytes, int64(o.CacheLimit()))
}

// scaled reduces the size of a smaller cache as far as the memory budget reduces the message cache.
func (o *Options) scaled(size int) int {
	return int(float64(size) * float64(o.hotLimit()) / float64(o.HotBytes))
}

// followSettings brings a session in line with new settings.
func (s *Shard) followSettings(ss *session, was *command.ShardSettings) {
	s.liftOldExpiry(ss, was)
	if s.settings.CountDrops && !was.CountDrops && ss.drops != nil && !ss.drops.agreed {
		ss.drops = nil // each replica has its own: all begin anew
	}
	if s.settings.ShareReturnS != was.ShareReturnS {
		if had := ss.returnAt; ss.box != nil && len(ss.box.holds) > 0 || had != 0 {
			ss.planReturn(s)
			ss.schedule(s)
			ss.markDirty(s)
		}
	}
}
