package datagram

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/pion/dtls/v3/pkg/protocol"
	"github.com/pion/dtls/v3/pkg/protocol/handshake"
	"github.com/pion/dtls/v3/pkg/protocol/recordlayer"
)

// This file answers a ClientHello without a dtls.Conn. It is an exception to the rule that libraries implement all
// of TLS and DTLS, because pion/dtls has no stateless cookies. DESIGN.md explains why it is safe.

// cookieLife is how long a stateless cookie is valid at least.
const cookieLife = time.Minute

// cookie returns the stateless cookie of RFC 6347, section 4.2.1. It earns a pass and nothing else: every
// handshake still goes through the cookie exchange of pion/dtls.
func (l *lobby) cookie(h hello, from path, now time.Time) []byte {
	mac := hmac.New(sha256.New, l.secret)
	_, _ = fmt.Fprintf(mac, "%d %s %x", now.Truncate(cookieLife).Unix(), from, h.random)
	return mac.Sum(nil)[:16]
}

// issued reports whether a ClientHello has a valid stateless cookie.
func (l *lobby) issued(h hello, from path, now time.Time) bool {
	return hmac.Equal(h.cookie, l.cookie(h, from, now)) || hmac.Equal(h.cookie, l.cookie(h, from, now.Add(-cookieLife)))
}

func helloVerifyRequest(cookie []byte) protocol.Content {
	return &handshake.Handshake{Message: &handshake.MessageHelloVerifyRequest{Version: protocol.Version1_2, Cookie: cookie}}
}

// answer replies to the first fragment of a ClientHello, which is longer than a HelloVerifyRequest or an alert. The
// reply has the sequence number of r, as RFC 6347 requires of a server without state.
func (t *table) answer(r record, to path, content protocol.Content) {
	header := recordlayer.Header{Version: protocol.Version1_2, SequenceNumber: r.sequence}
	datagram, err := (&recordlayer.RecordLayer{Header: header, Content: content}).Marshal()
	if err != nil {
		t.base.Drop(dropSend)
		return
	}
	_ = t.socket.send(datagram, to) // counted, and the device retransmits
}
