package tracecontext

import "encoding/hex"

// The names of the HTTP headers and of the MQTT user properties.
const (
	ParentKey = "traceparent"
	StateKey  = "tracestate"
)

// parentBytes is the length of a traceparent of version 00.
const parentBytes = 55

// Parent is a parsed traceparent.
type Parent struct {
	TraceID [16]byte
	SpanID  [8]byte
	Flags   byte
}

// ParseParent follows section 3.2 of W3C Trace Context. A later version may append fields.
func ParseParent(v []byte) (p Parent, ok bool) {
	if len(v) < parentBytes || v[2] != '-' || v[35] != '-' || v[52] != '-' {
		return Parent{}, false
	}
	var version, flags [1]byte
	ok = lowerHex(version[:], v[:2]) && lowerHex(p.TraceID[:], v[3:35]) && lowerHex(p.SpanID[:], v[36:52]) &&
		lowerHex(flags[:], v[53:55]) && version[0] != 0xff && p.TraceID != [16]byte{} && p.SpanID != [8]byte{}
	if !ok || len(v) > parentBytes && (version[0] == 0 || v[parentBytes] != '-') {
		return Parent{}, false
	}
	p.Flags = flags[0]
	return p, true
}

func lowerHex(dst, src []byte) bool {
	for _, c := range src {
		if 'A' <= c && c <= 'F' {
			return false
		}
	}
	_, err := hex.Decode(dst, src)
	return err == nil
}
