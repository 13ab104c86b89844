package rule

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"math"
	"reflect"
	"strings"

	"github.com/expr-lang/expr"

	"github.com/flotilla-mqtt/flotilla/internal/connect/decode"
)

// byteFunctions read the binary frames of devices. They are by name.
var byteFunctions = func() map[string]expr.Option {
	all := map[string]expr.Option{
		"hexBytes":    textToBytes("hexBytes", hex.DecodeString),
		"base64Bytes": textToBytes("base64Bytes", base64Bytes),
		"toHex": expr.Function("toHex", func(args ...any) (any, error) {
			data, err := needBytes("toHex", args[0])
			return hex.EncodeToString(data), err
		}, new(func(any) string)),
	}
	add := func(kind string, size int, convert func(bits uint64) any) {
		orders := []string{"be", "le"}
		if size == 1 {
			orders = []string{""}
		}
		for _, order := range orders {
			name := fmt.Sprint(kind, 8*size, order)
			all[name] = readNumber(name, size, order == "le", convert)
		}
	}
	for _, size := range []int{1, 2, 3, 4, 8} {
		unused := 64 - 8*size
		add("uint", size, decode.Unsigned)
		add("int", size, func(bits uint64) any { return decode.Signed(int64(bits) << unused >> unused) })
	}
	add("float", 4, func(bits uint64) any { return decode.Float32(math.Float32frombits(uint32(bits))) })
	add("float", 8, func(bits uint64) any { return decode.Float64(math.Float64frombits(bits)) })
	return all
}()

// base64Bytes takes both alphabets, with or without padding.
func base64Bytes(text string) ([]byte, error) {
	if strings.ContainsAny(text, "-_") {
		return base64.RawURLEncoding.DecodeString(strings.TrimRight(text, "="))
	}
	return base64.RawStdEncoding.DecodeString(strings.TrimRight(text, "="))
}

func textToBytes(name string, parse func(string) ([]byte, error)) expr.Option {
	return expr.Function(name, func(args ...any) (any, error) {
		text, ok := args[0].(string)
		if !ok {
			return nil, fmt.Errorf("%s needs text, not %T", name, args[0])
		}
		data, err := parse(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		return data, nil
	}, new(func(any) []byte))
}

// needBytes refuses text: the characters of base64 would give plausible, wrong numbers.
func needBytes(name string, v any) ([]byte, error) {
	data, ok := v.([]byte)
	if !ok {
		return nil, fmt.Errorf("%s needs bytes, not %T: use base64Bytes, hexBytes or payload: bytes", name, v)
	}
	return data, nil
}

func readNumber(name string, size int, littleEndian bool, convert func(bits uint64) any) expr.Option {
	return expr.Function(name, func(args ...any) (any, error) {
		data, err := needBytes(name, args[0])
		if err != nil {
			return nil, err
		}
		offset := reflect.ValueOf(args[1])
		if !offset.CanInt() && !offset.CanUint() {
			return nil, fmt.Errorf("%s needs an integer as its offset, not %T", name, args[1])
		}
		at := offset.Convert(reflect.TypeFor[int64]()).Int()
		if at < 0 || at > int64(len(data)-size) {
			return nil, fmt.Errorf("%s at offset %d is outside the %d bytes", name, at, len(data))
		}
		var bits uint64
		for i, b := range data[at:][:size] {
			if littleEndian {
				bits |= uint64(b) << (8 * i)
			} else {
				bits = bits<<8 | uint64(b)
			}
		}
		return convert(bits), nil
	}, new(func(any, any) any))
}
