package decode

import (
	"errors"
	"fmt"
	"math"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// wireCheck compares protobuf with its schema before the library allocates anything. The library would name
// no field, skip a field of the wrong type, and cut off an integer that is too large.
type wireCheck struct {
	ignoreUnknown bool
	extensions    *protoregistry.Types
	count         counter
}

func (w *wireCheck) message(data []byte, schema protoreflect.MessageDescriptor, depth int) error {
	w.count += counter(schema.Fields().Len() / 4) // defaults take memory, too
	for len(data) > 0 {
		number, kind, n := protowire.ConsumeTag(data)
		if n < 0 {
			return plain(protowire.ParseError(n))
		}
		data = data[n:]
		f := schema.Fields().ByNumber(number)
		if f == nil && schema.ExtensionRanges().Has(number) {
			if extension, err := w.extensions.FindExtensionByNumber(schema.FullName(), number); err == nil {
				f = extension.TypeDescriptor()
			}
		}
		var err error
		switch n = protowire.ConsumeFieldValue(number, kind, data); {
		case f == nil && !w.ignoreUnknown:
			err = errors.New("the schema has no such field (see protobuf.ignore_unknown)")
		case n < 0:
			err = protowire.ParseError(n)
		case f != nil:
			err = w.field(f, kind, data[:n], depth)
		}
		if err != nil && f == nil {
			return inField(number, err)
		} else if err != nil {
			return inField(f.Name(), err)
		}
		data = data[n:]
	}
	return nil
}

// field checks a value whose length is known to be right.
func (w *wireCheck) field(f protoreflect.FieldDescriptor, kind protowire.Type, data []byte, depth int) error {
	if err := w.count.add(depth); err != nil {
		return err
	}
	switch want := wireType(f.Kind()); {
	case kind == protowire.BytesType && kind != want && f.IsList() && f.Message() == nil:
		for data, _ = protowire.ConsumeBytes(data); len(data) > 0; { // packed
			n := protowire.ConsumeFieldValue(f.Number(), want, data)
			if n < 0 {
				return errTruncated
			}
			if err := w.field(f, want, data[:n], depth); err != nil {
				return err
			}
			data = data[n:]
		}
	case kind != want:
		return fmt.Errorf("the schema says %s, but the payload has wire type %d", f.Kind(), kind)
	case kind == protowire.VarintType:
		if v, _ := protowire.ConsumeVarint(data); !fits(f.Kind(), v) {
			return fmt.Errorf("%d is out of range for %s", v, f.Kind())
		}
	case kind == protowire.StartGroupType:
		data, _ = protowire.ConsumeGroup(f.Number(), data)
		return w.message(data, f.Message(), depth+1)
	case f.Message() != nil:
		data, _ = protowire.ConsumeBytes(data)
		return w.message(data, f.Message(), depth+1)
	case f.Kind() == protoreflect.StringKind:
		if data, _ = protowire.ConsumeBytes(data); !utf8.Valid(data) {
			return errors.New("the string is not UTF-8")
		}
	}
	return nil
}

func fits(kind protoreflect.Kind, v uint64) bool {
	switch kind {
	case protoreflect.BoolKind:
		return v <= 1
	case protoreflect.Uint32Kind, protoreflect.Sint32Kind:
		return v <= math.MaxUint32
	case protoreflect.Int32Kind, protoreflect.EnumKind:
		return v <= math.MaxUint32 || int64(v) < 0 && int64(v) >= math.MinInt32 // some encoders omit the sign bytes
	default:
		return true
	}
}

func wireType(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.Fixed32Type
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.Fixed64Type
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	default:
		return protowire.VarintType
	}
}
