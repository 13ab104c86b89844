package terms

import "strconv"

// Attempt is the user property that numbers the deliveries of a job, from 1.
const Attempt = "flotilla-attempt"

// WithAttempt returns a job's properties with its attempt, in place of one that the publisher has set.
func WithAttempt(props []byte, attempt uint32) []byte {
	out := appendWithout(make([]byte, 0, len(props)+len(Attempt)+len("4294967295")+5), props, func(key, _ []byte) bool {
		return string(key) == Attempt
	})
	return appendUser(out, Attempt, strconv.FormatUint(uint64(attempt), 10))
}
