package authorizer

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"
)

type fakeService struct {
	Service
	result Result
	calls  int
	during func()
}

func (*fakeService) Reduce(c Client) Client { return c }

func (s *fakeService) Decide(context.Context, Client, Question) (Result, error) {
	result := s.result
	if s.calls++; s.during != nil {
		s.during()
	}
	if result == Unknown {
		return Unknown, errors.New("down")
	}
	return result, nil
}

func TestAnswersExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &fakeService{}
		v := New(s, Limits{TTL: time.Minute, Stale: time.Hour}).For(Client{})
		for i, step := range []struct {
			after         time.Duration
			service, want Result
			calls         int
		}{
			{0, Deny, Deny, 1}, {59 * time.Second, Allow, Deny, 1}, {time.Second, Allow, Allow, 2},
			{time.Minute, Unknown, Allow, 3}, {time.Hour - time.Second, Unknown, Allow, 4},
			{time.Second, Unknown, Unknown, 5}, {0, Allow, Unknown, 5}, {retryAfter, Allow, Allow, 6},
		} {
			time.Sleep(step.after)
			s.result = step.service
			if got := v.Ask(t.Context(), Question{Topic: "t"}).Result; got != step.want || s.calls != step.calls {
				t.Fatalf("step %d: %v after %d requests", i, got, s.calls)
			}
		}
	})
}

func TestAnAnswerAppliesToOneQuestion(t *testing.T) {
	c, topic := New(&fakeService{result: Allow}, Limits{TTL: time.Hour}), []byte("t")
	ann, namesake := c.For(Client{Username: "ann"}), c.For(Client{Tenant: "acme", Username: "ann"})
	ann.Ask(t.Context(), Question{Topic: "t"})
	c.Clear(Scope{Tenant: "acme"}.Has)
	c.Clear(Scope{Username: "bob"}.Has)
	c.Clear(Scope{ClientID: "other"}.Has)
	if ann.Cached(false, topic, 0, false) != Allow {
		t.Fatal("the answer is not cached")
	}
	others := [...]Result{
		ann.Cached(true, topic, 0, false), ann.Cached(false, topic, 1, false), ann.Cached(false, topic, 0, true),
		ann.Cached(false, []byte("u"), 0, false), namesake.Cached(false, topic, 0, false),
	}
	if others != [len(others)]Result{} {
		t.Errorf("other questions: %v", others)
	}
	if c.Clear(Scope{Username: "ann"}.Has) != 1 || ann.Cached(false, topic, 0, false) != Unknown {
		t.Error("the answer is not cleared")
	}
}

func TestClearDiscardsAResponseInFlight(t *testing.T) {
	s := &fakeService{result: Allow}
	c := New(s, Limits{})
	s.during = func() {
		s.result, s.during = Deny, nil
		c.Clear(Scope{}.Has)
	}
	if got := c.For(Client{}).Ask(t.Context(), Question{Topic: "t"}); got.Result != Deny {
		t.Error(got)
	}
}

func TestAFullCacheEvictsTheOldest(t *testing.T) {
	c := New(&fakeService{result: Allow}, Limits{TTL: time.Hour, Bytes: 10 * entryBytes})
	v := c.For(Client{})
	for i := range 100 {
		v.Ask(t.Context(), Question{Topic: strconv.Itoa(i)})
	}
	if len(c.entries) != 9 || v.Cached(false, []byte("91"), 0, false) != Allow {
		t.Errorf("%d entries with %d bytes", len(c.entries), c.bytes)
	}
}

func TestAnEntryKeepsOnlyTheBytesThatItCounts(t *testing.T) {
	c, topic := New(&fakeService{result: Allow}, Limits{}), "$share/group/topic"[13:]
	c.For(Client{}).Ask(t.Context(), Question{Topic: topic})
	if unsafe.StringData(c.order.Front().Value.(*entry).Topic) == unsafe.StringData(topic) {
		t.Error("the entry keeps the whole filter in memory")
	}
}

func TestOutcomesCountRequestsButNotCachedAnswers(t *testing.T) {
	s := &fakeService{}
	c := New(s, Limits{TTL: time.Minute})
	for topic, result := range map[string]Result{"a": Allow, "b": Deny, "c": Unknown} {
		s.result = result
		c.For(Client{}).Ask(t.Context(), Question{Topic: topic})
		c.For(Client{}).Ask(t.Context(), Question{Topic: topic})
	}
	if answered, failed := c.Outcomes(); answered != 2 || failed != 1 {
		t.Errorf("%d answered and %d failed, want 2 and 1", answered, failed)
	}
}
