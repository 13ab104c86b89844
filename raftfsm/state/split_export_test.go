package state

// Uploads counts the uploads that no message has claimed.
func Uploads(s *Shard) int { return len(s.msgs.bodies.uploads) }
