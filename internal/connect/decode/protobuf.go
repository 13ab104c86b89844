package decode

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
)

// Protobuf decodes one message type.
type Protobuf struct {
	message    protoreflect.MessageDescriptor
	extensions protoregistry.Types
	// IgnoreUnknown skips the fields that the schema lacks. Otherwise they are an error.
	IgnoreUnknown bool
}

// NewProtobuf compiles a .proto file and finds a message in it or in its imports by its full name. It calls
// read, possibly from several goroutines, for the file and its imports. The files of google/protobuf are built
// in.
func NewProtobuf(file, message string, read func(name string) ([]byte, error)) (*Protobuf, error) {
	open := func(name string) (io.ReadCloser, error) {
		text, err := read(name)
		return io.NopCloser(bytes.NewReader(text)), err
	}
	compiler := protocompile.Compiler{
		Resolver: protocompile.WithStandardImports(&protocompile.SourceResolver{Accessor: open}),
	}
	files, err := compiler.Compile(context.Background(), file)
	if err != nil {
		return nil, err
	}
	p := &Protobuf{}
	if err := p.scan(files[0], protoreflect.FullName(message), map[string]bool{}); err != nil {
		return nil, err
	}
	if p.message == nil {
		var names []protoreflect.FullName
		for i := range files[0].Messages().Len() {
			names = append(names, files[0].Messages().Get(i).FullName())
		}
		return nil, fmt.Errorf("%s has no message %q, but %v", file, message, names)
	}
	return p, nil
}

// container is a file or a message.
type container interface {
	Messages() protoreflect.MessageDescriptors
	Extensions() protoreflect.ExtensionDescriptors
}

// scan finds the wanted message and all extensions.
func (p *Protobuf) scan(c container, want protoreflect.FullName, seen map[string]bool) error {
	var inner []container
	switch c := c.(type) {
	case protoreflect.FileDescriptor:
		if seen[c.Path()] {
			return nil
		}
		seen[c.Path()] = true
		for i := range c.Imports().Len() {
			inner = append(inner, c.Imports().Get(i).FileDescriptor)
		}
	case protoreflect.MessageDescriptor:
		if c.FullName() == want {
			p.message = c
		}
	}
	for i := range c.Extensions().Len() {
		if err := p.extensions.RegisterExtension(dynamicpb.NewExtensionType(c.Extensions().Get(i))); err != nil {
			return err
		}
	}
	for i := range c.Messages().Len() {
		inner = append(inner, c.Messages().Get(i))
	}
	for _, next := range inner {
		if err := p.scan(next, want, seen); err != nil {
			return err
		}
	}
	return nil
}

// Decode returns the fields by their names in the schema.
func (p *Protobuf) Decode(payload []byte) (any, error) {
	m := dynamicpb.NewMessage(p.message)
	wire := wireCheck{ignoreUnknown: p.IgnoreUnknown, extensions: &p.extensions}
	err := wire.message(payload, p.message, 0)
	if err == nil {
		err = proto.UnmarshalOptions{Resolver: &p.extensions}.Unmarshal(payload, m)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot decode the payload as %s: %w", p.message.FullName(), err)
	}
	return fromMessage(m), nil
}

// fromMessage leaves out an unset field if protobuf tracks its presence. Others have their default: the sender
// does not transmit a temperature of 0.
func fromMessage(m protoreflect.Message) any {
	object, fields := map[string]any{}, m.Descriptor().Fields()
	for i := range fields.Len() {
		if f := fields.Get(i); !f.HasPresence() || m.Has(f) {
			object[string(f.Name())] = fromField(f, m.Get(f))
		}
	}
	if m.Descriptor().ExtensionRanges().Len() > 0 {
		for f, v := range m.Range {
			if f.IsExtension() { // the brackets, as in protobuf's JSON, keep it apart from a field of the same name
				object["["+string(f.FullName())+"]"] = fromField(f, v)
			}
		}
	}
	if m.Descriptor().FullName().Parent() != "google.protobuf" {
		return object
	}
	switch m.Descriptor().Name() {
	case "Timestamp":
		return time.Unix(m.Get(fields.ByNumber(1)).Int(), m.Get(fields.ByNumber(2)).Int()).UTC()
	case "Struct", "ListValue", "Value", "DoubleValue", "FloatValue", "Int64Value", "UInt64Value", "Int32Value",
		"UInt32Value", "BoolValue", "StringValue", "BytesValue":
		delete(object, "null_value")
		for _, only := range object {
			return only
		}
		return nil
	}
	return object
}

func fromField(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch {
	case f.IsMap():
		object := map[string]any{}
		for key, item := range v.Map().Range {
			object[key.String()] = fromSingle(f.MapValue(), item)
		}
		return object
	case f.IsList():
		list := make([]any, v.List().Len())
		for i := range list {
			list[i] = fromSingle(f, v.List().Get(i))
		}
		return list
	default:
		return fromSingle(f, v)
	}
}

func fromSingle(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch x := v.Interface().(type) {
	case protoreflect.Message:
		return fromMessage(x)
	case protoreflect.EnumNumber:
		if known := f.Enum().Values().ByNumber(x); known != nil {
			return string(known.Name())
		}
		return int(x)
	case int32, int64:
		return Signed(v.Int())
	case uint32, uint64:
		return Unsigned(v.Uint())
	case []byte:
		if x == nil {
			return []byte{} // a target would store nil as NULL
		}
		return x
	case float32:
		return Float32(x)
	case float64:
		return Float64(x)
	default:
		return x
	}
}
