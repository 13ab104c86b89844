package split

import "errors"

// The errors of an attempt become the reason of its abort, which operators read.
var (
	errLeaderChanged = errors.New("the shard's leader changed")
	errSuperseded    = errors.New("the attempt is already decided")
	errSpoolFull     = errors.New("the shard changed faster than it could be copied: try again under less load")
	errNoCatchUp     = errors.New("the new shard did not catch up: try again under less load")
	errNoRoom        = errors.New("running out of disk space: free some, or add store nodes")
	errDigest        = errors.New("the copy differs from the shard: run flotilla cluster verify")
	errFrozenTooLong = errors.New("the switch took more than a second: check the latency of the disks and the network")
)
