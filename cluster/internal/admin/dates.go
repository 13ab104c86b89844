package admin

import "time"

// dateOf turns a time on a group's clock into a date on this node's clock, or 0 into nil. group and wall are
// the current times of the two clocks. They differ by the time that the group has stood still, and by the
// error of the clock that started it. The difference is rounded to seconds, so that a date stays the same
// from one answer to the next.
func dateOf(ms, group, wall int64) *time.Time {
	if ms == 0 {
		return nil
	}
	off := (time.Duration(wall-group) * time.Millisecond).Round(time.Second)
	t := time.UnixMilli(ms).Add(off).UTC()
	return &t
}
