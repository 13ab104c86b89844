package admin

import "time"

// dateOf is a time of a group as people read it, nil for none: as far from this node's now as it is from the group's. The two
// differ by how long the group ever stood still, and by how wrong the clock was that began it. The difference is taken in whole
// seconds, so that a date stays the same from one answer to the next.
func dateOf(ms, group, wall int64) *time.Time {
	if ms == 0 {
		return nil
	}
	off := (time.Duration(wall-group) * time.Millisecond).Round(time.Second)
	t := time.UnixMilli(ms).Add(off).UTC()
	return &t
}
