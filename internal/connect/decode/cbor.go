package decode

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"
)

const (
	decimalFractionTag = 4
	// maxBigBits bounds the time that it takes to write a bignum in decimal.
	maxBigBits  = 1024
	maxExponent = 1000
)

var cborMode = sync.OnceValues(cbor.DecOptions{
	DupMapKey: cbor.DupMapKeyEnforcedAPF, MaxNestedLevels: maxDepth, MaxArrayElements: maxValues,
	MaxMapPairs: maxValues, BigIntDec: cbor.BigIntDecodePointer,
}.DecMode)

// CBOR decodes one data item of RFC 8949.
func CBOR(payload []byte) (any, error) {
	var v any
	mode, err := cborMode()
	if err == nil {
		err = mode.Unmarshal(payload, &v)
	}
	if err == nil {
		v, err = fromCBOR(v, new(counter))
	}
	if err != nil {
		return nil, fmt.Errorf("cannot decode the payload as CBOR: %w", plain(err))
	}
	return v, nil
}

func fromCBOR(v any, count *counter) (_ any, err error) {
	if err := count.add(0); err != nil { // the library has checked the depth
		return nil, err
	}
	switch v := v.(type) {
	case nil, bool, string, []byte:
		return v, nil
	case uint64:
		return Unsigned(v), nil
	case int64:
		return Signed(v), nil
	case float64:
		return Float64(v), nil
	case *big.Int:
		if v.BitLen() > maxBigBits {
			return nil, fmt.Errorf("an integer exceeds the limit of %d bits", maxBigBits)
		}
		if v.IsInt64() {
			return Signed(v.Int64()), nil
		}
		return json.Number(v.String()), nil
	case time.Time:
		return v.UTC(), nil
	case cbor.Tag:
		return fromTag(v, count)
	case []any:
		for i := range v {
			if v[i], err = fromCBOR(v[i], count); err != nil {
				return nil, inField(i, err)
			}
		}
		return v, nil
	case map[any]any:
		object := make(map[string]any, len(v))
		for key, item := range v {
			if key, err = fromCBOR(key, count); err != nil {
				return nil, err
			}
			if item, err = fromCBOR(item, count); err != nil {
				return nil, inField(key, err)
			}
			if err := put(object, key, item); err != nil {
				return nil, err
			}
		}
		return object, nil
	default:
		return nil, fmt.Errorf("a rule cannot hold a value of type %T", v)
	}
}

// fromTag keeps the number of a tag that it does not know, since a tag changes the meaning of its content.
func fromTag(tag cbor.Tag, count *counter) (any, error) {
	content, err := fromCBOR(tag.Content, count)
	if err != nil || tag.Number != decimalFractionTag {
		return map[string]any{"tag": Unsigned(tag.Number), "value": content}, err
	}
	if pair, _ := content.([]any); len(pair) == 2 {
		exponent, ok := pair[0].(int)
		switch pair[1].(type) {
		case int, json.Number:
			if ok && exponent >= -maxExponent && exponent <= maxExponent {
				if err := count.addAll(max(exponent, -exponent) / bytesPerValue); err != nil {
					return nil, err
				}
				n, _ := new(big.Rat).SetString(fmt.Sprintf("%ve%d", pair[1], exponent))
				if n != nil {
					return decimal(n, -exponent), nil
				}
			}
		}
	}
	return nil, errors.New("a decimal fraction is malformed or out of range")
}

// decimal returns an int or a float64 if that keeps the digits.
func decimal(n *big.Rat, places int) any {
	if n.IsInt() && n.Num().IsInt64() {
		return Signed(n.Num().Int64())
	}
	f, _ := n.Float64()
	if short, ok := new(big.Rat).SetString(fmt.Sprint(f)); ok && !n.IsInt() && short.Cmp(n) == 0 {
		return f
	}
	return json.Number(n.FloatString(max(places, 0)))
}
