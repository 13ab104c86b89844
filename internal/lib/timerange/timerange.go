package timerange

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// The years that a time may have. Later years overflow Unix nanoseconds.
const (
	firstYear = 1971
	lastYear  = 2200
)

// Parse parses the ends of a range. Each is an RFC 3339 time or a duration before now, such as 15m or 2d. An
// empty end yields the zero time.
func Parse(since, until string, now time.Time) (from, to time.Time, err error) {
	return parser{now: now}.both(since, until)
}

// ParseLocal also accepts a date, a time of day or both, in the location of now. A time of day without a date
// means its most recent occurrence. If a local time occurs twice because daylight saving time ends, the range
// includes both.
func ParseLocal(since, until string, now time.Time) (from, to time.Time, err error) {
	return parser{now: now, local: true}.both(since, until)
}

type parser struct {
	now   time.Time
	local bool
}

func (p parser) both(since, until string) (from, to time.Time, err error) {
	if from, err = p.one("since", since, earlier); err != nil {
		return time.Time{}, time.Time{}, err
	}
	if to, err = p.one("until", until, later); err != nil {
		return time.Time{}, time.Time{}, err
	}
	if clock, ok := timeOfDay(until); ok && !to.After(from) {
		// At 03:15, the range from 03:00 to 03:30 ends today, although the most recent 03:30 was yesterday.
		if next := later(on(to, 1, clock)); next.Sub(from) <= 12*time.Hour {
			to = next
		}
	}
	if !to.IsZero() && !to.After(from) {
		return time.Time{}, time.Time{}, fmt.Errorf("until (%s) must be later than since (%s)",
			to.Format(time.RFC3339), from.Format(time.RFC3339))
	}
	return from, to, nil
}

func (p parser) one(name, text string, choose func(time.Time) time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	t, ok := p.parse(text, choose)
	switch {
	case !ok && p.local:
		return t, fmt.Errorf("%s: %q is not a time: use a time of day (03:00), a duration before now (15m, 2d), "+
			"a local date and time (2026-03-01 03:00) or RFC 3339 (2026-03-01T03:00:00Z)", name, text)
	case !ok:
		return t, fmt.Errorf("%s: %q is not a time: use a duration before now (15m, 2d) or RFC 3339 "+
			"(2026-03-01T03:00:00Z; in a URL, write + as %%2B)", name, text)
	case t.Year() < firstYear || t.Year() > lastYear:
		return t, fmt.Errorf("%s: %q is not between the years %d and %d", name, text, firstYear, lastYear)
	}
	return t, nil
}

// parse calls choose to decide between the two occurrences of a local time.
func (p parser) parse(text string, choose func(time.Time) time.Time) (time.Time, bool) {
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return t, true
	}
	if d, ok := duration(text); ok {
		return p.now.Add(-d), true
	}
	if !p.local {
		return time.Time{}, false
	}
	if clock, ok := timeOfDay(text); ok {
		if t := on(p.now, 0, clock); !earlier(t).After(p.now) {
			return choose(t), true
		}
		return choose(on(p.now, -1, clock)), true
	}
	for _, layout := range []string{time.DateTime, "2006-01-02 15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, strings.Replace(text, "T", " ", 1), p.now.Location()); err == nil {
			return choose(t), true
		}
	}
	return time.Time{}, false
}

func timeOfDay(text string) (time.Time, bool) {
	for _, layout := range []string{"15:04", time.TimeOnly} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// on returns the time of day of clock, a number of days after day. It counts calendar days, which are not
// always 24 hours long.
func on(day time.Time, days int, clock time.Time) time.Time {
	y, m, d := day.Date()
	return time.Date(y, m, d+days, clock.Hour(), clock.Minute(), clock.Second(), clock.Nanosecond(), day.Location())
}

// earlier returns the first instant that has the local time of t. time.Date may return either of two.
func earlier(t time.Time) time.Time {
	start, _ := t.ZoneBounds()
	if other := t.Add(offset(t) - offset(start.Add(-1))); !start.IsZero() && other.Before(start) {
		return other
	}
	return t
}

// later returns the last instant that has the local time of t.
func later(t time.Time) time.Time {
	_, end := t.ZoneBounds()
	if other := t.Add(offset(t) - offset(end)); !end.IsZero() && !other.Before(end) {
		return other
	}
	return t
}

func offset(t time.Time) time.Duration {
	_, seconds := t.Zone()
	return time.Duration(seconds) * time.Second
}

// duration is time.ParseDuration with days, and without a sign or a bare 0.
func duration(text string) (time.Duration, bool) {
	parts := regexp.MustCompile(`^(?:([0-9]+(?:\.[0-9]+)?)d)?([0-9].*[hms])?$`).FindStringSubmatch(text)
	if parts == nil {
		return 0, false
	}
	var total float64
	if parts[1] != "" {
		days, err := strconv.ParseFloat(parts[1], 64)
		if err != nil {
			return 0, false
		}
		total = days * float64(24*time.Hour)
	}
	if parts[2] != "" {
		rest, err := time.ParseDuration(parts[2])
		if err != nil {
			return 0, false
		}
		total += float64(rest)
	}
	return time.Duration(total), total < math.MaxInt64
}
