package mosquittodb

import "errors"

// The reasons for which Open refuses a file.
var (
	ErrForeign   = errors.New("not a mosquitto.db of Mosquitto 1.6 to 2.1")
	ErrTruncated = errors.New("the file is truncated")
	ErrDamaged   = errors.New("the file is damaged")
)
