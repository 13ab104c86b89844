package decode

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
)

// The limits of one payload.
const (
	maxDepth  = 64
	maxValues = 250_000
	// bytesPerValue is how much text counts as one value, where a decoder makes more text than it reads.
	bytesPerValue = 64
)

var (
	errTruncated = errors.New("it is truncated")
	errDepth     = fmt.Errorf("it is nested deeper than the limit of %d levels", maxDepth)
	errValues    = fmt.Errorf("it has more than the limit of %d values", maxValues)
)

// counter counts the values of one payload.
type counter int

func (c *counter) add(depth int) error {
	switch *c++; {
	case depth > maxDepth:
		return errDepth
	case *c > maxValues:
		return errValues
	}
	return nil
}

func (c *counter) addAll(n int) error {
	if *c += counter(n); *c > maxValues {
		return errValues
	}
	return nil
}

// fieldError is an error below a field, whose path is like readings.2.temp.
type fieldError struct {
	path string
	err  error
}

func (e *fieldError) Error() string { return fmt.Sprintf("field %.120s: %v", e.path, e.err) }

// inField puts a name or an index in front of the path of an error.
func inField(name any, err error) error {
	if inner, ok := errors.AsType[*fieldError](err); ok {
		return &fieldError{fmt.Sprintf("%.120s.%s", fmt.Sprint(name), inner.path), inner.err}
	}
	return &fieldError{fmt.Sprint(name), plain(err)}
}

func plain(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errTruncated
	}
	return err
}

// Signed returns an int, or a json.Number where an int is too small.
func Signed(n int64) any {
	if int64(int(n)) != n {
		return json.Number(strconv.FormatInt(n, 10))
	}
	return int(n)
}

// Unsigned returns an int, or a json.Number where an int is too small.
func Unsigned(n uint64) any {
	if n > math.MaxInt {
		return json.Number(strconv.FormatUint(n, 10))
	}
	return int(n)
}

// Float64 returns nil for NaN and infinity, which JSON and most targets cannot hold.
func Float64(f float64) any {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return nil
	}
	return f
}

// Float32 is Float64 for the shortest decimal that identifies f: 21.3, not 21.299999237060547. A whole
// number keeps its digits: 2147483648, not 2147483600.
func Float32(f float32) any {
	if exact := float64(f); exact == math.Trunc(exact) && math.Abs(exact) <= 1<<53 {
		return exact
	}
	short, _ := strconv.ParseFloat(strconv.FormatFloat(float64(f), 'g', -1, 32), 64) // it reads NaN, too
	return Float64(short)
}

// put adds a member to an object. Its key is text, a number or a boolean.
func put(object map[string]any, key, v any) error {
	switch key.(type) {
	case string, int, json.Number, bool:
	default:
		return fmt.Errorf("a map has a key of type %T", key)
	}
	name, ok := key.(string)
	if !ok {
		name = fmt.Sprint(key)
	}
	if _, taken := object[name]; taken {
		return inField(name, errors.New("the key occurs twice"))
	}
	object[name] = v
	return nil
}
