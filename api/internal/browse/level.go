package browse

import (
	"context"
	"strings"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

const (
	// levelChunk is how many topics are read at once. It is small, because all may lie in one branch.
	levelChunk = 32
	// behind sorts after every topic of a branch, because UTF-8 has no such byte.
	behind = "\xff"
)

// Level lists what stands directly below a prefix, which is empty or ends with a slash. It jumps over the
// topics inside a branch, so its cost is that of the entries. retained must be in the order of topics, and
// take a topic as a position.
func Level(retained List[view.Retained], prefix string) List[view.TopicEntry] {
	return func(ctx context.Context, q view.Query) (view.Page[view.TopicEntry], error) {
		out, wanted := view.Page[view.TopicEntry]{Count: -1}, q.Limit
		if prefix != "" && !strings.HasSuffix(prefix, "/") || strings.ContainsAny(prefix, "+#") {
			return out, view.Refuse(view.CodeInvalid, "a prefix must end with / and must not contain wildcards")
		}
		q.Filter, q.Limit = prefix+"#", levelChunk
		for ctx.Err() == nil {
			page, err := retained(ctx, q)
			if err != nil {
				return out, err
			}
			for i := range page.Items {
				m := &page.Items[i]
				rest, below := strings.CutPrefix(m.Topic, prefix) // a/# also matches a
				if !below || m.Topic <= q.After {
					continue
				}
				if len(out.Items) == wanted {
					out.Next = q.After
					return out, nil
				}
				entry := view.TopicEntry{Path: m.Topic, Retained: m}
				q.After = m.Topic
				if name, _, branch := strings.Cut(rest, "/"); branch {
					entry = view.TopicEntry{Path: prefix + name + "/"}
					q.After = entry.Path + behind
				}
				out.Items = append(out.Items, entry)
			}
			if page.Next == "" {
				return out, nil
			}
			q.After = max(q.After, page.Next)
		}
		return out, ctx.Err()
	}
}
