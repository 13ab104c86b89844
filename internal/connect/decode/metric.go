package decode

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// datatypes are the data types of Sparkplug B by their numbers.
var datatypes = strings.Fields(`Unknown Int8 Int16 Int32 Int64 UInt8 UInt16 UInt32 UInt64 Float Double Boolean
	String DateTime Text UUID DataSet Bytes File Template PropertySet PropertySetList Int8Array Int16Array
	Int32Array Int64Array UInt8Array UInt16Array UInt32Array UInt64Array FloatArray DoubleArray BooleanArray
	StringArray DateTimeArray`)

// widths are the bytes of the data types that have a fixed size.
var widths = map[string]int{
	"Int8": 1, "Int16": 2, "Int32": 4, "Int64": 8, "UInt8": 1, "UInt16": 2, "UInt32": 4, "UInt64": 8,
	"Float": 4, "Double": 8, "DateTime": 8,
}

func typeName(number any) string {
	if n, ok := number.(int); ok && n < len(datatypes) {
		return datatypes[n]
	}
	return datatypes[0]
}

func newMetric(m map[string]any, datatype int, count *counter) (map[string]any, error) {
	value, err := typedValue(m, typeName(datatype), count)
	if err != nil {
		return nil, err
	}
	set, _ := m["properties"].(map[string]any)
	properties, err := propertySet(set, count)
	return map[string]any{
		"type": typeName(datatype), "value": value, "properties": properties,
		"historical": m["is_historical"] == true, "transient": m["is_transient"] == true,
	}, err
}

func propertySet(set map[string]any, count *counter) (map[string]any, error) {
	values := objects(set["values"])
	types := make([]any, len(values))
	for i, v := range values {
		types[i] = v["type"]
	}
	return record(set["keys"], types, values, count)
}

// record pairs the keys of a property set, or the columns of a data set, with their values.
func record(keys, types any, values []map[string]any, count *counter) (map[string]any, error) {
	names, _ := keys.([]any)
	numbers, _ := types.([]any)
	if len(names) != len(values) || len(numbers) != len(values) {
		return nil, fmt.Errorf("%d names and %d types for %d values", len(names), len(numbers), len(values))
	}
	object := map[string]any{}
	for i, name := range names {
		// Each row of a data set repeats the names, which the payload has only once.
		text, _ := name.(string)
		if len(text) > maxNameBytes {
			return nil, errLongName
		} else if err := count.addAll(1 + len(text)/bytesPerValue); err != nil {
			return nil, err
		}
		v, err := typedValue(values[i], typeName(numbers[i]), count)
		if err != nil {
			return nil, inField(name, err)
		}
		if err := put(object, name, v); err != nil {
			return nil, err
		}
	}
	return object, nil
}

// typedValue reads the value of a metric, a property or a cell.
func typedValue(m map[string]any, datatype string, count *counter) (any, error) {
	if m["is_null"] == true {
		return nil, nil
	}
	for _, field := range []string{"int_value", "long_value"} {
		if m[field] != nil {
			bits, _ := strconv.ParseUint(fmt.Sprint(m[field]), 10, 64) // the schema says uint64
			return integer(bits, datatype)
		}
	}
	if data, ok := m["bytes_value"].([]byte); ok {
		if element, ok := strings.CutSuffix(datatype, "Array"); ok {
			return array(data, element, count)
		}
		if datatype == "Unknown" {
			return nil, errNoType
		}
		return data, nil
	}
	if set, ok := m["dataset_value"].(map[string]any); ok {
		rows := []any{}
		for _, row := range objects(set["rows"]) {
			object, err := record(set["columns"], set["types"], objects(row["elements"]), count)
			if err != nil {
				return nil, err
			}
			rows = append(rows, object)
		}
		return rows, nil
	}
	if set, ok := m["propertyset_value"].(map[string]any); ok {
		return propertySet(set, count)
	}
	if list, ok := m["propertysets_value"].(map[string]any); ok {
		sets := []any{}
		for _, set := range objects(list["propertyset"]) {
			object, err := propertySet(set, count)
			if err != nil {
				return nil, err
			}
			sets = append(sets, object)
		}
		return sets, nil
	}
	for _, field := range []string{"float_value", "double_value", "boolean_value", "string_value"} {
		if m[field] != nil {
			return m[field], nil
		}
	}
	return nil, nil
}

var errNoType = errors.New("its data type is unknown")

// integer needs the data type, since Sparkplug sends signed numbers in unsigned fields.
func integer(bits uint64, datatype string) (any, error) {
	unused := 64 - 8*widths[datatype]
	switch {
	case datatype == "Unknown":
		return nil, errNoType
	case datatype == "DateTime": // negative before 1970
		return time.UnixMilli(int64(bits)).UTC(), nil
	case strings.HasPrefix(datatype, "UInt") && bits<<unused>>unused == bits:
		return Unsigned(bits), nil
	case strings.HasPrefix(datatype, "Int"):
		// Libraries extend the sign to the width of the type, to 32 bits or to 64.
		n := int64(bits) << unused >> unused
		if bits<<unused>>unused == bits || uint64(n) == bits || uint64(uint32(n)) == bits {
			return Signed(n), nil
		}
	}
	return nil, fmt.Errorf("the integer %d is no %s", bits, datatype)
}

// array unpacks the little-endian arrays of Sparkplug 3. All arrays of a payload share one limit.
func array(data []byte, element string, count *counter) (any, error) {
	list, width := []any{}, widths[element]
	switch {
	case element == "Boolean" && len(data) >= 4:
		n := uint64(binary.LittleEndian.Uint32(data))
		if count.addAll(int(min(n, maxValues+1))) != nil {
			return nil, errValues
		} else if n > 8*uint64(len(data)-4) {
			return nil, errTruncated
		}
		for i := range n {
			list = append(list, data[4+i/8]&(0x80>>(i%8)) != 0)
		}
	case element == "String" && count.addAll(bytes.Count(data, []byte{0})) != nil,
		width > 0 && count.addAll(len(data)/width) != nil:
		return nil, errValues
	case element == "String" && utf8.Valid(data):
		for rest := string(data); rest != ""; {
			var text string
			text, rest, _ = strings.Cut(rest, "\x00")
			list = append(list, text)
		}
	case width > 0 && len(data)%width == 0:
		for chunk := range slices.Chunk(data, width) {
			var padded [8]byte
			copy(padded[:], chunk)
			v, err := arrayElement(binary.LittleEndian.Uint64(padded[:]), element)
			if err != nil {
				return nil, err
			}
			list = append(list, v)
		}
	default:
		return nil, fmt.Errorf("%d bytes are no %sArray", len(data), element)
	}
	return list, nil
}

func arrayElement(bits uint64, element string) (any, error) {
	switch element {
	case "Float":
		return Float32(math.Float32frombits(uint32(bits))), nil
	case "Double":
		return Float64(math.Float64frombits(bits)), nil
	default:
		return integer(bits, element)
	}
}

// millis returns the time of a timestamp, or nil if it is absent.
func millis(timestamp any) any {
	ms, err := strconv.ParseInt(fmt.Sprint(timestamp), 10, 64)
	if err != nil {
		return nil
	}
	return time.UnixMilli(ms).UTC()
}
