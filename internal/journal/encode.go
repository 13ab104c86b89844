package journal

import (
	"encoding/binary"
	"time"
	"unicode/utf8"
)

const (
	// maxField and maxDetail bound the strings of a record, which is therefore smaller than 16 KiB.
	maxField  = 1024
	maxDetail = 4096
	// recordHeader is the size of the length, the kind, the time and the field mask.
	recordHeader = 2 + 1 + 8 + 3
)

// cut shortens s to at most limit bytes without splitting a character.
func cut(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	n := limit
	for n > limit-utf8.UTFMax && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}

// appendRecord encodes r with the given time and topic. The mask has a bit for each field that is not zero, and
// those fields follow in the order of their bits. A new field takes the next bit; older readers skip it.
func appendRecord(b []byte, r *Record, at int64, topic string) []byte {
	start, flags, mask := len(b), r.Flags, uint32(0)
	b = append(b, 0, 0, byte(r.Kind))
	b = append(binary.LittleEndian.AppendUint64(b, uint64(at)), 0, 0, 0)
	texts := [...]string{r.Tenant, r.Client, r.Publisher, topic, r.Reason, r.User, r.Address, r.Listener, r.Detail}
	for i := range texts {
		s := texts[i]
		if s == "" {
			continue
		}
		if len(s) > maxField {
			limit := maxField
			if i == len(texts)-1 {
				limit = maxDetail
			}
			if len(s) > limit {
				s, flags = cut(s, limit), flags|Truncated
			}
		}
		mask |= 1 << i
		b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
	}
	share := cut(r.Share, maxField)
	if len(share) < len(r.Share) {
		flags |= Truncated
	}
	numbers := [...]uint64{
		uint64(r.QoS), uint64(r.Code), uint64(flags), uint64(r.Size), uint64(r.Count), uint64(r.Shard),
		r.ID, r.Sequence, uint64(r.PacketID), uint64(r.Duration), uint64(r.Targets), uint64(r.Second),
		uint64(len(share)),
	}
	for i := range numbers {
		if n := numbers[i]; n != 0 {
			mask |= 1 << (len(texts) + i)
			b = binary.AppendUvarint(b, n)
		}
	}
	b = append(b, share...) // its length is the last number
	binary.LittleEndian.PutUint16(b[start:], uint16(len(b)-start))
	b[start+11], b[start+12], b[start+13] = byte(mask), byte(mask>>8), byte(mask>>16)
	return b
}

// recordSize returns the size of the record at the start of b, or 0 if there is no complete record.
func recordSize(b []byte) int {
	if len(b) < recordHeader {
		return 0
	}
	if n := int(binary.LittleEndian.Uint16(b)); n >= recordHeader && n <= len(b) {
		return n
	}
	return 0
}

// fields reads the fields of one record in the order of their bits.
type fields struct {
	rest []byte
	mask uint32
	bad  bool
}

func (f *fields) number() uint64 {
	present := f.mask&1 != 0
	f.mask >>= 1
	if !present {
		return 0
	}
	return f.uvarint()
}

func (f *fields) uvarint() uint64 {
	v, n := binary.Uvarint(f.rest)
	if n <= 0 {
		f.bad = true
		return 0
	}
	f.rest = f.rest[n:]
	return v
}

func (f *fields) text() string {
	n := f.number()
	if n > uint64(len(f.rest)) {
		f.bad = true
		return ""
	}
	s := borrow(f.rest[:n])
	f.rest = f.rest[n:]
	return s
}

// decodeRecord decodes the record at the start of b, and returns its size, or 0 if it is invalid. The strings
// of r refer to b.
func decodeRecord(b []byte, r *Record) int {
	size := recordSize(b)
	if size == 0 {
		return 0
	}
	f := fields{rest: b[recordHeader:size], mask: uint32(b[11]) | uint32(b[12])<<8 | uint32(b[13])<<16}
	r.Kind, r.At = Kind(b[2]), int64(binary.LittleEndian.Uint64(b[3:]))
	r.Tenant, r.Client, r.Publisher, r.Topic, r.Reason = f.text(), f.text(), f.text(), f.text(), f.text()
	r.User, r.Address, r.Listener, r.Detail = f.text(), f.text(), f.text(), f.text()
	r.QoS, r.Code, r.Flags = uint8(f.number()), uint8(f.number()), Flags(f.number())
	r.Size, r.Count, r.Shard = uint32(f.number()), uint32(f.number()), uint32(f.number())
	r.ID, r.Sequence, r.PacketID, r.Duration = f.number(), f.number(), uint16(f.number()), time.Duration(f.number())
	r.Targets, r.Second, r.Share = uint32(f.number()), int64(f.number()), f.text()
	if f.bad {
		return 0
	}
	return size
}

// splitRecords returns the longest run of whole records at the start of b that exceeds limit by at most one
// record, and their number.
func splitRecords(b []byte, limit int) (head []byte, count uint64) {
	end := 0
	for end < limit {
		n := recordSize(b[end:])
		if n == 0 {
			break
		}
		end, count = end+n, count+1
	}
	return b[:end], count
}

// Shorten returns a client ID or another name as a record stores it.
func Shorten(name string) string { return cut(name, maxField) }
