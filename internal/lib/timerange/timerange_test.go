package timerange

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

func TestParseLocal(t *testing.T) {
	now := time.Date(2026, 3, 2, 3, 15, 0, 0, time.FixedZone("", 3600))
	show := func(t time.Time) string {
		if t.IsZero() {
			return "open"
		}
		return t.In(now.Location()).Format("01-02 15:04:05")
	}
	for _, c := range []struct{ since, until, want string }{
		{"", "", "open to open"},
		{"03:00", "", "03-02 03:00:00 to open"},
		{"3:16:30", "", "03-01 03:16:30 to open"},
		{"02:00", "02:30", "03-02 02:00:00 to 03-02 02:30:00"},
		{"03:00", "03:30", "03-02 03:00:00 to 03-02 03:30:00"},
		{"23:50", "00:10", "03-01 23:50:00 to 03-02 00:10:00"},
		{"04:00", "05:00", "03-01 04:00:00 to 03-01 05:00:00"},
		{"15m", "5m", "03-02 03:00:00 to 03-02 03:10:00"},
		{"1d2h", "1d", "03-01 01:15:00 to 03-01 03:15:00"},
		{"2026-03-01T00:00:00Z", "2026-03-01 07:00", "03-01 01:00:00 to 03-01 07:00:00"},
		{"2026-02-28", "2026-02-28T00:00:01", "02-28 00:00:00 to 02-28 00:00:01"},
		{"02:30", "02:00", "must be later than since"},
		{"5m", "15m", "must be later than since"},
		{"25:00", "", `since: "25:00" is not a time`},
		{"", "yesterday", `until: "yesterday" is not a time`},
		{"15", "", "is not a time"},
		{"0", "", "is not a time"},
		{"-5m", "", "is not a time"},
		{"d", "", "is not a time"},
		{"999999999d", "", "is not a time"},
		{"30000d", "", "is not between the years"},
		{"", "9999-01-01T00:00:00Z", "is not between the years"},
	} {
		from, to, err := ParseLocal(c.since, c.until, now)
		got := show(from) + " to " + show(to)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("since %q, until %q: got %s, want %s", c.since, c.until, got, c.want)
		}
	}
}

func TestRepeatedHourIsIncludedTwice(t *testing.T) {
	for _, c := range []struct{ zone, now, since, until, want string }{
		{"Europe/Berlin", "2026-10-25T00:45:00Z", "02:30", "02:40", "10-25 00:30 to 10-25 01:40"},
		{"Europe/Berlin", "2026-10-26T12:00:00Z", "2026-10-25 02:00", "2026-10-25 03:00", "10-25 00:00 to 10-25 02:00"},
		{"Europe/Berlin", "2026-10-25T12:00:00Z", "01:59", "03:01", "10-24 23:59 to 10-25 02:01"},
		{"Europe/Berlin", "2026-03-29T12:00:00Z", "01:30", "03:30", "03-29 00:30 to 03-29 01:30"},
		{"America/New_York", "2026-11-01T12:00:00Z", "01:10", "01:20", "11-01 05:10 to 11-01 06:20"},
		{"America/New_York", "2026-11-01T04:50:00Z", "00:30", "01:20", "11-01 04:30 to 11-01 06:20"},
	} {
		zone, err := time.LoadLocation(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		now, err := time.Parse(time.RFC3339, c.now)
		if err != nil {
			t.Fatal(err)
		}
		from, to, err := ParseLocal(c.since, c.until, now.In(zone))
		if got := from.UTC().Format("01-02 15:04") + " to " + to.UTC().Format("01-02 15:04"); got != c.want {
			t.Errorf("%+v: got %s, %v", c, got, err)
		}
	}
}

// A node does not know the caller's time zone, so it must not guess one.
func TestParseRejectsLocalTimes(t *testing.T) {
	for _, text := range []string{"03:00", "2026-03-01", "2026-03-01T03:00:00 01:00"} {
		if from, _, err := Parse(text, "", time.Now()); err == nil {
			t.Errorf("%q was read as %v", text, from)
		}
	}
}
