package transport

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/soheilhy/cmux"
	"go.uber.org/zap"
	"golang.org/x/crypto/cryptobyte"

	"github.com/flotilla-mqtt/flotilla/internal/lib/socket"
)

// quietPeriod is the silence after which a client's reader may give up its goroutine. Starting it again costs
// two system calls, which a client that sends more often does not pay.
const quietPeriod = 2 * time.Second

// ClientPort accepts MQTT clients over TCP, TLS and WebSocket on one address, or else Kafka clients.
type ClientPort struct {
	cfg     ClientConfig
	in      *intake
	certs   *certificates // nil without TLSFiles
	web     *http.Server
	ready   chan *Conn // unbuffered: who waits here holds a pending slot
	scratch sync.Pool  // *[]byte, for WriteBuffers
	metrics *portMetrics
	refused *refusals
	poller  socket.Poller
	anyPage bool // pages of every origin may connect, subject to ClientConfig.SameHostOnly
	lg      *zap.Logger
	once    sync.Once
}

// OpenClientPort listens and starts the port.
func OpenClientPort(cfg ClientConfig) (*ClientPort, error) {
	if err := cfg.prepare(); err != nil {
		return nil, err
	}
	lg := throttled(cfg.Logger.Named("transport").With(zap.String("listener", cfg.Name)), 20)
	var certs *certificates
	if cfg.TLSFiles != nil {
		var err error
		if certs, err = openCertificates(cfg.TLSFiles, cfg.Registerer, cfg.Name, lg); err != nil {
			return nil, err
		}
	}
	root, err := cfg.Network.Listen(cfg.Addr)
	if err != nil {
		return nil, fmt.Errorf("open client port: %w", err)
	}
	m := newPortMetrics(cfg.Registerer, cfg.Name)
	p := &ClientPort{
		cfg: cfg, ready: make(chan *Conn), metrics: m, lg: lg,
		in: newIntake(root, cfg.HandshakeTimeout, cfg.Admission, m, lg), certs: certs,
		refused: &refusals{lg: lg}, anyPage: len(cfg.Origins) == 0 && !loopback(root.Addr()),
	}
	p.in.turnedAway = p.refused.turnedAway
	p.in.preConnect = int64(cfg.PreConnectMax)
	p.in.prepare = p.preparation()
	p.poller.Period = quietPeriod
	mx := newMux(p.in)
	direct, upgrade, transport := matchMQTT, matchHTTP, p.transportName("tcp", "tls")
	if cfg.Protocol == ProtocolKafka {
		direct, upgrade, transport = matchKafka, func(io.Reader) bool { return false }, p.transportName("kafka", "kafka-tls")
	}
	clients := mx.cm.Match(direct)
	header := mx.cm.Match(matchProxy1, matchProxy2)
	web := mx.cm.Match(upgrade)
	if err := p.serveWeb(web); err != nil {
		return nil, errors.Join(err, root.Close())
	}
	mx.each(clients, func(mc *cmux.MuxConn, t *tracked) {
		p.offer(newConn(p, t, &sniffed{port: p, t: t, r: mc}, transport))
	})
	mx.each(header, func(_ *cmux.MuxConn, t *tracked) {
		p.in.reject(t, reasonProxyStranger, nil)
		t.kill()
	})
	mx.start()
	if certs != nil {
		p.in.wg.Go(func() { certs.watch(p.in.closed) })
	}
	lg.Info("listening", zap.String("event", "listener.up"), zap.Stringer("addr", root.Addr()), zap.Bool("tls", cfg.secure()),
		zap.Stringer("proxy_protocol", cfg.Proxy))
	return p, nil
}

// CountPaused counts a connection that the network of the port turned away, because its owner lets nobody in.
func (p *ClientPort) CountPaused() { p.metrics.reject(reasonPaused) }

// preparation returns what comes before the first byte of MQTT or HTTP.
func (p *ClientPort) preparation() func(*tracked) error {
	if p.cfg.Proxy == ProxyOff && !p.cfg.secure() {
		return nil
	}
	return func(t *tracked) error {
		if err := p.readProxy(t); err != nil {
			return err
		}
		if p.cfg.secure() {
			t.hello = []byte{}
		}
		switch {
		case p.certs != nil:
			return nameClear(p.certs.handshake(t))
		case p.cfg.TLS != nil:
			return nameClear(startTLS(t, p.cfg.TLS))
		}
		return nil
	}
}

// nameClear names the likely mistakes among failed TLS handshakes.
func nameClear(err error) error {
	var h tls.RecordHeaderError
	if !errors.As(err, &h) {
		return err
	}
	first := h.RecordHeader[:]
	switch {
	case beginsAlike(first, proxySign1), beginsAlike(first, proxySign2):
		return &rejection{reasonProxyStranger, err}
	case first[0] == firstMQTT, first[0] == 0, first[0] >= 'A' && first[0] <= 'Z':
		return &rejection{reasonNotTLS, err}
	}
	return err
}

func (p *ClientPort) transportName(plain, secure string) string {
	if p.cfg.secure() {
		return secure
	}
	return plain
}

// offer waits until somebody accepts the connection. Its deadline, and the end
// of the port, are the other ways out.
func (p *ClientPort) offer(c *Conn) {
	gone, forget := c.t.closing()
	if gone == nil {
		p.metrics.reject(reasonOf(c.t, reasonGone))
		return
	}
	defer forget()
	select {
	case p.ready <- c:
	case <-gone:
		p.metrics.reject(reasonOf(c.t, reasonOwner))
	case <-p.in.closed:
		c.t.kill()
	}
}

// Accept returns the next client connection, on which MQTT bytes follow. Its
// read deadline is Conn.HandshakeDeadline: the owner sets another once CONNECT
// is there, and calls Conn.Established once it is accepted. After Close it returns ErrClosed.
func (p *ClientPort) Accept() (*Conn, error) {
	for {
		select {
		case c := <-p.ready:
			if !c.t.handOver() {
				p.metrics.reject(reasonOwner)
				continue
			}
			_ = c.t.raw.SetDeadline(time.Time{})
			_ = c.t.raw.SetReadDeadline(c.t.deadline)
			p.metrics.accept(c.transport)
			return c, nil
		case <-p.in.closed:
			return nil, fmt.Errorf("accept client: %w", ErrClosed)
		}
	}
}

// ReloadTLS reads the files of ClientConfig.TLSFiles now, rather than when
// their next look is due. An error means that the old ones stay.
func (p *ClientPort) ReloadTLS() error {
	if p.certs == nil {
		return nil
	}
	return p.certs.reload()
}

// Addr returns the address that the port listens on.
func (p *ClientPort) Addr() net.Addr { return p.in.Addr() }

// Close ends the port and every connection that came in through it. It returns
// when all its goroutines ended.
func (p *ClientPort) Close() error {
	var err error
	p.once.Do(func() {
		err = p.in.Close()
		if e := p.web.Close(); err == nil && !errors.Is(e, net.ErrClosed) {
			err = e
		}
	})
	p.in.join()
	p.poller.Close()
	return err
}

// A device with a small TLS buffer states its size in the ClientHello. crypto/tls neither honours nor exposes
// that value, so a client port reads it from the raw bytes and cuts its writes to that size.

const (
	extMaxFragmentLength = 1  // RFC 6066, section 4
	extRecordSizeLimit   = 28 // RFC 8449
	// recordFull is the most plaintext that a TLS record holds.
	recordFull = 1 << 14
)

// recordLimit returns the most plaintext per record that a client accepts, or 0 if it states no limit.
// records are the first bytes that the client has sent.
func recordLimit(records []byte) int {
	extensions := helloExtensions(records)
	limit := 0
	for {
		var id, size uint16
		var code uint8
		var body cryptobyte.String
		switch {
		case !extensions.ReadUint16(&id) || !extensions.ReadUint16LengthPrefixed(&body):
			return limit
		case id == extMaxFragmentLength && body.ReadUint8(&code) && code >= 1 && code <= 4:
			limit = 256 << code
		case id == extRecordSizeLimit && body.ReadUint16(&size) && size >= 64: // it overrides the other one
			if size > recordFull {
				return 0
			}
			return int(size) - 1 // TLS 1.3 counts the content type
		}
	}
}

// helloExtensions returns the extensions of a ClientHello, or nothing if the bytes are not one.
func helloExtensions(records cryptobyte.String) cryptobyte.String {
	var message, fragment, hello, skipped, extensions cryptobyte.String
	for len(records) > 0 && records[0] == firstTLS && records.Skip(3) && records.ReadUint16LengthPrefixed(&fragment) {
		message = append(message, fragment...)
	}
	const versionAndRandom = 2 + 32
	if message.Skip(1) && message.ReadUint24LengthPrefixed(&hello) && hello.Skip(versionAndRandom) &&
		hello.ReadUint8LengthPrefixed(&skipped) && // session id
		hello.ReadUint16LengthPrefixed(&skipped) && // cipher suites
		hello.ReadUint8LengthPrefixed(&skipped) && // compression methods
		hello.ReadUint16LengthPrefixed(&extensions) {
		return extensions
	}
	return nil
}
