package clickhouse

import (
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
)

// textEncoder is an encoder for the text of a value.
type textEncoder func(b []byte, text string) ([]byte, error)

func fromText(encode textEncoder) encoder {
	return func(b []byte, v any) ([]byte, error) {
		if v == nil {
			return nil, errNil
		}
		text, err := rule.Text(v)
		if err != nil {
			return nil, err
		}
		return encode(b, string(text))
	}
}

// appendString differs from encoding/json in keeping bytes that are not UTF-8, which ClickHouse accepts.
func appendString(b []byte, text string) []byte {
	b = append(b, '"')
	for _, c := range []byte(text) {
		switch {
		case c == '"', c == '\\':
			b = append(b, '\\', c)
		case c < ' ':
			b = fmt.Appendf(b, `\u%04x`, c)
		default:
			b = append(b, c)
		}
	}
	return append(b, '"')
}

// sizedString accepts any length if size is 0.
func sizedString(size int) textEncoder {
	return func(b []byte, text string) ([]byte, error) {
		if size > 0 && len(text) != size { // the server would pad a shorter one
			return nil, fmt.Errorf("the value has %d bytes", len(text))
		}
		return appendString(b, text), nil
	}
}

var memberPattern = regexp.MustCompile(`'(?:[^'\\]|\\.)*'`)

func enum(definition string) textEncoder {
	members := map[string]bool{}
	for _, literal := range memberPattern.FindAllString(definition, -1) {
		members[literal] = true
	}
	return func(b []byte, text string) ([]byte, error) {
		if !members[quote("'", text)] {
			return nil, fmt.Errorf("%.40q is not a member", text)
		}
		return appendString(b, text), nil
	}
}

func appendUUID(b []byte, text string) ([]byte, error) {
	canonical, ok := message.ParseUUID(text)
	if !ok {
		return nil, fmt.Errorf("%.40q is not a UUID", text)
	}
	return appendString(b, canonical), nil
}

// numberPattern bounds the exponent, and so the work of big.Rat.
var numberPattern = regexp.MustCompile(`^[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d{1,3})?$`)

func parseNumber(text string) (*big.Rat, error) {
	switch text = strings.TrimSpace(text); {
	case text == "true":
		text = "1"
	case text == "false":
		text = "0"
	case len(text) > 400 || !numberPattern.MatchString(text):
		return nil, fmt.Errorf("%.40q is not a number", text)
	}
	n, _ := new(big.Rat).SetString(text) // the pattern has checked it
	return n, nil
}

// fixedPoint accepts numbers between two exclusive bounds, with at most scale digits after the point.
func fixedPoint(below, above *big.Int, scale int) textEncoder {
	low, high := new(big.Rat).SetInt(below), new(big.Rat).SetInt(above)
	return func(b []byte, text string) ([]byte, error) {
		n, err := parseNumber(text)
		if err != nil {
			return nil, err
		}
		if digits, _ := n.FloatPrec(); digits > scale {
			return nil, fmt.Errorf("%.40s would be rounded", text)
		}
		if n.Cmp(low) <= 0 || n.Cmp(high) >= 0 {
			return nil, fmt.Errorf("%.40s is out of range", text)
		}
		return append(b, n.FloatString(scale)...), nil
	}
}

func power(base, exponent int) *big.Int {
	return new(big.Int).Exp(big.NewInt(int64(base)), big.NewInt(int64(exponent)), nil)
}

func integer(signed bool, bits int) textEncoder {
	if !signed {
		return fixedPoint(big.NewInt(-1), power(2, bits), 0)
	}
	above := power(2, bits-1)
	return fixedPoint(new(big.Int).Sub(big.NewInt(-1), above), above, 0)
}

func decimal(precision, scale int) textEncoder {
	above := power(10, precision-scale)
	return fixedPoint(new(big.Int).Neg(above), above, scale)
}

// float accepts the rounding of a fraction, but not that of an integer.
func float(bits int) encoder {
	encode := fromText(func(b []byte, text string) ([]byte, error) {
		n, err := parseNumber(text)
		if err != nil {
			return nil, err
		}
		f, exact := n.Float64()
		if bits == 32 {
			var short float32
			short, exact = n.Float32()
			f = float64(short)
		}
		switch {
		case math.IsInf(f, 0):
			return nil, fmt.Errorf("%.40s is out of range", text)
		case !exact && !strings.ContainsAny(text, ".eE"):
			return nil, fmt.Errorf("%.40s would be rounded", text)
		case n.IsInt() && math.Abs(f) < 1e18: // older servers read 1.5008753e7 as 15008753.000000002
			return strconv.AppendFloat(b, f, 'f', 0, bits), nil
		}
		return strconv.AppendFloat(b, f, 'g', -1, bits), nil
	})
	return func(b []byte, v any) ([]byte, error) {
		if f, ok := v.(float64); ok {
			v = strconv.FormatFloat(f, 'e', -1, 64) // 3e10 must not pass for an integer
		}
		return encode(b, v)
	}
}

// timeLayouts have the year first. A time without a zone is UTC.
var timeLayouts = []string{time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05", time.DateOnly}

// instant accepts the years that the type can hold in all versions and precisions.
func instant(base string) textEncoder {
	first, last := 1970, 2105
	if base == "Date32" || base == "DateTime64" {
		first, last = 1925, 2261
	}
	return func(b []byte, text string) ([]byte, error) {
		for _, layout := range timeLayouts {
			at, err := time.Parse(layout, strings.Replace(text, " ", "T", 1))
			if strings.HasPrefix(base, "DateTime") {
				at = at.UTC()
			}
			switch {
			case err != nil:
			case at.Year() < first || at.Year() > last:
				return nil, fmt.Errorf("%.40s is not between %d and %d", text, first, last)
			case base == "DateTime":
				return strconv.AppendInt(b, at.Unix(), 10), nil
			case base == "DateTime64":
				return appendString(b, at.Format(time.RFC3339Nano)), nil
			default:
				return appendString(b, at.Format(time.DateOnly)), nil
			}
		}
		return nil, fmt.Errorf("%.40q is not a time: see date and fromUnix", text)
	}
}
