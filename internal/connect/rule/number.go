package rule

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// exactDigits is how many decimal digits a float64 always keeps.
const exactDigits = 15

// number returns a JSON number as an int or a float64 if that keeps its value, and else as it is written.
func number(n json.Number) any {
	if i, err := strconv.Atoi(string(n)); err == nil {
		return i
	}
	f, _ := n.Float64() // a number that is too large is infinite
	short := len(n) <= exactDigits && f != 0 && !math.IsInf(f, 0)
	if short || !IsInteger(n) && digits(string(n)) == digits(strconv.FormatFloat(f, 'e', -1, 64)) {
		return f
	}
	return n
}

// IsInteger reports whether a number is written without a fraction and an exponent.
func IsInteger(n json.Number) bool { return !strings.ContainsAny(string(n), ".eE") }

// digits returns the significant digits of a number.
func digits(text string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(text), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}

// rounded replaces the json.Numbers in a value, which expr cannot calculate with, by floats. It keeps the
// integers if asked to, and never changes the lists and maps that it is given.
func rounded(v any, keepIntegers bool) (_ any, changed bool) {
	switch v := v.(type) {
	case json.Number:
		if !keepIntegers || !IsInteger(v) {
			f, _ := v.Float64()
			return f, true
		}
	case []any:
		for i := range v {
			if item, differs := rounded(v[i], keepIntegers); differs {
				if !changed {
					v, changed = slices.Clone(v), true
				}
				v[i] = item
			}
		}
		return v, changed
	case map[string]any:
		for k, old := range v {
			if item, differs := rounded(old, keepIntegers); differs {
				if !changed {
					v, changed = maps.Clone(v), true
				}
				v[k] = item
			}
		}
		return v, changed
	}
	return v, false
}
