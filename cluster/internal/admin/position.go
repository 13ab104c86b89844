package admin

import (
	"strconv"
	"strings"
)

// A list walks over the shards. Its position is "shard/key", so a page does not read the earlier pages again.

func splitPosition(after string) (shard uint32, key string) {
	num, key, _ := strings.Cut(after, "/")
	id, err := strconv.ParseUint(num, 10, 32)
	if err != nil {
		return 0, ""
	}
	return uint32(id), key
}

func joinPosition(shard uint32, key string) string {
	return strconv.FormatUint(uint64(shard), 10) + "/" + key
}
