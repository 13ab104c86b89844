package admin

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// TestSubscriptionsInPagesOfAnySize: flotilla subscription ls --limit 1500 asks for 1000, and then for 500.
// Each is there once, whatever the sizes are.
func TestSubscriptionsInPagesOfAnySize(t *testing.T) {
	const sessions, each = 20, 3
	for first := 1; first <= sessions*each; first++ {
		for rest := 1; rest <= sessions; rest++ {
			q, at := view.Query{Limit: first}, 0
			for more := true; more; q.Limit = rest {
				var page view.Page[view.Subscription]
				err := subscriptionPage(&page, q, func(after string) (items []view.Subscription, next string, err error) {
					from, _ := strconv.Atoi(after) // "" is the start
					to := min(from+q.Limit, sessions)
					for i := from * each; i < to*each; i++ {
						items = append(items, view.Subscription{Filter: fmt.Sprint(i)})
					}
					if to < sessions {
						next = strconv.Itoa(to)
					}
					return items, next, nil
				})
				if err != nil {
					t.Fatal(err)
				}
				for _, s := range page.Items {
					if s.Filter != fmt.Sprint(at) {
						t.Fatalf("pages of %d and then %d: %s where %d should be", first, rest, s.Filter, at)
					}
					at++
				}
				q.After, more = page.Next, page.Next != ""
			}
			if at != sessions*each {
				t.Fatalf("pages of %d and then %d: %d of %d", first, rest, at, sessions*each)
			}
		}
	}
}
