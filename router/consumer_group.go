package router

import "strings"

// ConsumerGroupPrefix starts the name of a consumer group in its route. Gateways learn from that route that the
// shared subscription exists, and how many partitions it has, but no publish matches it.
const ConsumerGroupPrefix = "$group/"

// IsConsumerGroup reports whether the name of a route's group is that of a consumer group.
func IsConsumerGroup(name string) bool { return strings.HasPrefix(name, ConsumerGroupPrefix) }

// cutShareName returns the share name and the partition of a route's group.
func cutShareName(name string) (string, Partition) {
	return CutPartition(strings.TrimPrefix(name, ConsumerGroupPrefix))
}

// Covers reports whether the filter wide matches every topic that the filter narrow matches. It compares them level
// by level, so +/# does not cover #.
func Covers(wide, narrow string) bool {
	levels := strings.Split(narrow, "/")
	for level := range strings.SplitSeq(wide, "/") {
		if level == "#" {
			levels = nil
			break
		}
		if len(levels) == 0 || levels[0] == "#" || level != "+" && level != levels[0] {
			return false
		}
		levels = levels[1:]
	}
	return len(levels) == 0 && Overlap(wide, narrow) // a wildcard does not match a leading $
}
