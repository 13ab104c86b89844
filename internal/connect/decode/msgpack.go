package decode

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// MessagePack decodes one object.
func MessagePack(payload []byte) (any, error) {
	u := unpacker{rest: bytes.NewReader(payload)}
	u.Decoder = msgpack.NewDecoder(u.rest)
	v, err := u.value(0)
	if err == nil && u.rest.Len() > 0 {
		err = fmt.Errorf("%d bytes follow its first value", u.rest.Len())
	}
	if err != nil {
		return nil, fmt.Errorf("cannot decode the payload as MessagePack: %w", plain(err))
	}
	return v, nil
}

// unpacker walks containers itself, because the library bounds neither their depth nor a declared length.
type unpacker struct {
	*msgpack.Decoder
	rest  *bytes.Reader
	count counter
}

func (u *unpacker) value(depth int) (any, error) {
	if err := u.count.add(depth); err != nil {
		return nil, err
	}
	switch code, err := u.PeekCode(); {
	case err != nil:
		return nil, err
	case msgpcode.IsFixedMap(code) || code == msgpcode.Map16 || code == msgpcode.Map32:
		return u.object(depth)
	case msgpcode.IsFixedArray(code) || code == msgpcode.Array16 || code == msgpcode.Array32:
		return u.list(depth)
	case msgpcode.IsBin(code):
		return u.take(u.DecodeBytesLen())
	case msgpcode.IsString(code):
		text, err := u.take(u.DecodeBytesLen())
		if err == nil && !utf8.Valid(text) {
			err = errors.New("a string is not UTF-8")
		}
		return string(text), err
	case msgpcode.IsExt(code):
		return u.extension()
	}
	v, err := u.DecodeInterface()
	switch v := v.(type) {
	case float32:
		return Float32(v), err
	case float64:
		return Float64(v), err
	case uint64:
		return Unsigned(v), err
	case int64:
		return Signed(v), err
	case uint32:
		return Signed(int64(v)), err
	case int32:
		return int(v), err
	case uint16:
		return int(v), err
	case int16:
		return int(v), err
	case uint8:
		return int(v), err
	case int8:
		return int(v), err
	default:
		return v, err
	}
}

func (u *unpacker) take(n int, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	if n < 0 || n > u.rest.Len() {
		return nil, errTruncated
	}
	data := make([]byte, n)
	return data, u.ReadFull(data)
}

func (u *unpacker) list(depth int) (any, error) {
	n, err := u.DecodeArrayLen()
	list := []any{}
	for i := range n {
		v, err := u.value(depth + 1)
		if err != nil {
			return nil, inField(i, err)
		}
		list = append(list, v)
	}
	return list, err
}

func (u *unpacker) object(depth int) (any, error) {
	n, err := u.DecodeMapLen()
	object := map[string]any{}
	for range n {
		key, err := u.value(depth + 1)
		if err != nil {
			return nil, err
		}
		v, err := u.value(depth + 1)
		if err != nil {
			return nil, inField(key, err)
		}
		if err := put(object, key, v); err != nil {
			return nil, err
		}
	}
	return object, err
}

// extension reads the three forms of a timestamp. Any other extension keeps its type and its bytes.
func (u *unpacker) extension() (any, error) {
	const timestamp, secondBits = -1, 34
	kind, n, err := u.DecodeExtHeader()
	switch data, err := u.take(n, err); {
	case err != nil:
		return nil, err
	case kind != timestamp:
		return map[string]any{"type": int(kind), "data": data}, nil
	case n == 4:
		return time.Unix(int64(binary.BigEndian.Uint32(data)), 0).UTC(), nil
	case n == 8:
		both := binary.BigEndian.Uint64(data)
		return time.Unix(int64(both&(1<<secondBits-1)), int64(both>>secondBits)).UTC(), nil
	case n == 12:
		return time.Unix(int64(binary.BigEndian.Uint64(data[4:])), int64(binary.BigEndian.Uint32(data))).UTC(), nil
	default:
		return nil, fmt.Errorf("a timestamp has %d bytes", n)
	}
}
