package kafka

import (
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

// timestamp evaluates the key time. The library replaces a zero result with the time of sending.
func timestamp(key *rule.Value, in *rule.Input) (time.Time, error) {
	v, err := key.Eval(in)
	if err != nil {
		return time.Time{}, err
	}
	return asTimestamp(v)
}

func asTimestamp(v any) (time.Time, error) {
	at, isTime := v.(time.Time)
	switch {
	case v == nil:
		return time.Time{}, nil
	case !isTime:
		return time.Time{}, fmt.Errorf("time is %T: use time, date(TEXT) or fromUnix(SECONDS)", v)
	case at.Unix() < 0 || at.Year() > lastYear:
		return time.Time{}, fmt.Errorf("time %s is not between 1970 and %d", at.Format(time.RFC3339), lastYear)
	}
	return at, nil
}

// lastYear is the last one whose nanoseconds, with which the library calculates, fit 64 bits.
const lastYear = 2261
