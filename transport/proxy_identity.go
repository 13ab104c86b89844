package transport

import (
	"encoding/binary"
	"errors"
	"net"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The SSL TLV of a PROXY v2 header: one byte of flags, four with the result of the verification, and then TLVs.
const (
	proxySSL        = 0x20
	proxySSLFixed   = 5
	proxyCommonName = 0x22

	proxyClientSSL = 0x01
	// proxyClientCertificate has the flags for a certificate in this handshake, and in the one that it resumes.
	proxyClientCertificate = 0x02 | 0x04
)

// identifiedAddr is the address of a client whose certificate a proxy has verified. Other connections do not
// pay for the name.
type identifiedAddr struct {
	net.Addr
	name string
}

// ProxyIdentity returns the common name of the client certificate that a trusted proxy has verified. It is ""
// without one, and unless the port has ClientConfig.ProxyIdentity.
func (c *Conn) ProxyIdentity() string {
	if a, ok := c.t.proxied.(*identifiedAddr); ok {
		return a.name
	}
	return ""
}

// proxyIdentity returns the common name in the TLVs of a header, if the client has presented a certificate
// and the proxy has verified it. A proxy also reports success when there was no certificate to verify, and
// sends the name of a certificate whose errors it is told to ignore.
func proxyIdentity(tlvs []byte) (string, error) {
	ssl, err := onlyTLV(tlvs, proxySSL)
	switch {
	case ssl == nil:
		return "", err
	case len(ssl) < proxySSLFixed:
		return "", errors.New("truncated SSL TLV")
	case ssl[0]&proxyClientSSL == 0, ssl[0]&proxyClientCertificate == 0, binary.BigEndian.Uint32(ssl[1:]) != 0:
		return "", nil
	}
	name, err := onlyTLV(ssl[proxySSLFixed:], proxyCommonName)
	if !utf8.Valid(name) || strings.ContainsFunc(string(name), unicode.IsControl) {
		return "", errors.New("the common name has control characters or is not UTF-8")
	}
	return string(name), err
}

// onlyTLV returns the value of the TLV with a type, or nil. Two of them are an error.
func onlyTLV(tlvs []byte, kind byte) (value []byte, err error) {
	for len(tlvs) > 0 {
		if len(tlvs) < 3 {
			return nil, errors.New("truncated TLV")
		}
		end := 3 + int(binary.BigEndian.Uint16(tlvs[1:]))
		switch {
		case len(tlvs) < end:
			return nil, errors.New("truncated TLV value")
		case tlvs[0] == kind && value != nil:
			return nil, errors.New("repeated SSL TLV or common name")
		case tlvs[0] == kind:
			value = tlvs[3:end]
		}
		tlvs = tlvs[end:]
	}
	return value, nil
}
