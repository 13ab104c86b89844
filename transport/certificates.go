package transport

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/pemfile"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

const (
	// expiringBefore is how long before its end a certificate is worth a line
	// in the log, every expiringAgain.
	expiringBefore = 14 * 24 * time.Hour
	expiringAgain  = 24 * time.Hour
	// lookEvery is how often certificate files are looked at.
	lookEvery = 10 * time.Second
)

// pemFiles are the certificate files of a port, and what they mean there.
type pemFiles interface {
	paths() []string // "" where there is none
	every() time.Duration
	// parse takes the contents in the order of paths. Whether the certificate is
	// valid at this time is not its business.
	parse(texts [][]byte) (*tlsSet, error)
	// name is the file to name where the time of a certificate is wrong.
	name() string
}

// tlsSet is the TLS that one set of files makes.
type tlsSet struct {
	server *tls.Config
	client *tls.Config       // how a cluster port dials; nil on a client port
	leaf   *x509.Certificate // the one that is served; its dates alone decide
	others []other           // the rest of the files
	expiry time.Time         // when new connections begin to fail
	// anchors identifies the CAs that verify client certificates. It is nil if the port asks for none.
	anchors map[anchor]bool
	// revocations is nil for a port without a file of them.
	revocations *pemfile.Revocations
}

// other is a certificate behind the leaf, or of an authority. When it has ended that is worth a line in the
// log: a file may well hold the old one beside the new one.
type other struct {
	file string
	cert *x509.Certificate
}

// certificates is what certificate files say, as of the last good look at them.
type certificates struct {
	files   pemFiles
	lg      *zap.Logger
	metrics *tlsMetrics
	set     atomic.Pointer[tlsSet]
	holders sync.Map // the verified chains of each *tracked or *Ticket that has a client certificate
	// reloaded is called when other files have been taken over. It may be nil.
	reloaded func()

	mu     sync.Mutex // one look at a time; the rest is under it
	sum    [sha256.Size]byte
	badSum [sha256.Size]byte // of the files that were refused last
	warned time.Time
}

// openCertificates reads the files of the port with this name for the first time.
func openCertificates(files pemFiles, reg prometheus.Registerer, port string, lg *zap.Logger) (*certificates, error) {
	c := &certificates{files: files, lg: lg}
	texts, err := readFiles(files)
	if err != nil {
		return nil, err
	}
	set, err := files.parse(texts)
	if err != nil {
		return nil, err
	}
	c.metrics = newTLSMetrics(reg, port)
	c.take(set, sumOf(texts))
	c.remind()
	return c, nil
}

// current is the TLS for a new connection. Each set of files has a
// configuration, and so session ticket keys, of its own: a client resumes no
// session that a former client CA let in.
func (c *certificates) current() *tlsSet { return c.set.Load() }

// watch looks at the files until done is closed.
func (c *certificates) watch(done <-chan struct{}) {
	tick := time.NewTicker(c.files.every())
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			_ = c.reload() // logged and counted
		case <-done:
			return
		}
	}
}

// reload takes the files over if they changed and are in order.
func (c *certificates) reload() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	texts, err := readFiles(c.files)
	if err != nil {
		c.refuse(sha256.Sum256([]byte(err.Error())), err)
		return err
	}
	sum := sumOf(texts)
	if sum == c.sum {
		c.badSum = [sha256.Size]byte{} // an attempt that was taken back
		c.remind()
		return nil
	}
	set, err := c.files.parse(texts)
	if now := time.Now(); err == nil && (now.After(set.leaf.NotAfter) || now.Before(set.leaf.NotBefore)) {
		err = fmt.Errorf("%w: %s is valid only from %s to %s", ErrTLSFiles, c.files.name(), set.leaf.NotBefore, set.leaf.NotAfter)
	}
	if err != nil {
		c.refuse(sum, err)
		return err
	}
	c.take(set, sum)
	c.closeRevoked()
	if c.reloaded != nil {
		c.reloaded()
	}
	c.metrics.reloads.WithLabelValues("ok").Inc()
	c.lg.Info("certificate files were reloaded", zap.String("event", "tls.reloaded"), zap.Time("not_after", set.leaf.NotAfter),
		zap.Stringer("serial", set.leaf.SerialNumber))
	c.remind()
	return nil
}

func (c *certificates) take(set *tlsSet, sum [sha256.Size]byte) {
	c.sum, c.badSum, c.warned = sum, [sha256.Size]byte{}, time.Time{}
	if set.expiry.IsZero() {
		set.expiry = set.ends(c.files.name(), time.Now())
	}
	c.set.Store(set)
	c.metrics.notAfter.Set(float64(set.ends(c.files.name(), time.Now()).Unix()))
}

// refuse reports files that are not taken over, once as long as they stay so.
func (c *certificates) refuse(sum [sha256.Size]byte, err error) {
	if sum != c.badSum {
		c.badSum = sum
		c.metrics.reloads.WithLabelValues("failed").Inc()
		c.lg.Error("cannot reload the certificate files; still using the previous ones", zap.String("event", "tls.reload_failed"), zap.Error(err))
	}
	c.remind()
}

// ends is when new connections begin to fail: with the leaf, or with one that leads from it to an authority
// and stands in the same file. What had ended before the files were taken over does not count: clients do
// without it.
func (s *tlsSet) ends(file string, now time.Time) time.Time {
	end, c := s.leaf.NotAfter, s.leaf
	for _, o := range s.others {
		if o.file != file || !bytes.Equal(c.RawIssuer, o.cert.RawSubject) || bytes.Equal(c.RawIssuer, c.RawSubject) {
			break
		}
		if c = o.cert; c.NotAfter.After(now) && c.NotAfter.Before(end) {
			end = c.NotAfter
		}
	}
	return end
}

// remind says that a certificate ends soon, or is not valid at all.
func (c *certificates) remind() {
	now := time.Now()
	if now.Sub(c.warned) < expiringAgain {
		return
	}
	set := c.set.Load()
	leaf := set.leaf
	fields := []zap.Field{zap.String("event", "tls.expiring"), zap.String("file", c.files.name()), zap.Time("not_after", leaf.NotAfter)}
	switch {
	case now.Before(leaf.NotBefore):
		c.warned = now
		c.lg.Error("certificate is not valid yet: check the system clock", append(fields, zap.Time("not_before", leaf.NotBefore))...)
	case now.After(leaf.NotAfter):
		c.warned = now
		c.lg.Error("certificate has expired: new connections will fail", fields...)
	case leaf.NotAfter.Sub(now) <= expiringBefore:
		c.warned = now
		c.lg.Warn("certificate expires soon", fields...)
	}
	c.remindOthers(set.others, now)
	if set.revocations != nil && set.revocations.ExpireBy(now.Add(expiringAgain)) {
		c.warned = now
		c.lg.Warn("a revocation list has expired or expires within a day: clients of its CA cannot connect after that",
			zap.String("event", "tls.expiring"))
	}
}

// remindOthers has one line for each file: a bundle may hold many old authorities.
func (c *certificates) remindOthers(others []other, now time.Time) {
	for len(others) > 0 {
		file := others[0].file
		var names []string
		var first time.Time
		for len(others) > 0 && others[0].file == file {
			cert := others[0].cert
			others = others[1:]
			if cert.NotAfter.Sub(now) > expiringBefore {
				continue
			}
			if names = append(names, cert.Subject.String()); first.IsZero() || cert.NotAfter.Before(first) {
				first = cert.NotAfter
			}
		}
		if len(names) == 0 {
			continue
		}
		c.warned = now
		c.lg.Warn("CA or chain certificates have expired or expire soon: connections that depend on them will fail",
			zap.String("event", "tls.expiring"), zap.String("file", file), zap.Time("not_after", first), zap.Strings("subjects", names[:min(len(names), 5)]),
			zap.Int("certificates", len(names)))
	}
}

func readFiles(files pemFiles) ([][]byte, error) {
	texts := make([][]byte, len(files.paths()))
	for i, path := range files.paths() {
		if path == "" {
			continue
		}
		b, err := textfile.Bytes(path, pemfile.Most)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrTLSFiles, err)
		}
		texts[i] = b
	}
	return texts, nil
}

func sumOf(texts [][]byte) [sha256.Size]byte { return sha256.Sum256(bytes.Join(texts, []byte{0})) }

// keyPair parses a chain with its key, and returns what stands behind the leaf.
func keyPair(certPath, keyPath string, cert, key []byte) (tls.Certificate, []other, error) {
	pair, err := pemfile.Pair(certPath, cert, keyPath, key)
	if err != nil {
		return pair, nil, fmt.Errorf("%w: %w", ErrTLSFiles, err)
	}
	var others []other
	for _, der := range pair.Certificate[1:] {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return pair, nil, fmt.Errorf("%w: %s: %w", ErrTLSFiles, certPath, err)
		}
		others = append(others, other{certPath, c})
	}
	return pair, others, nil
}

// authorities parses a file of CA certificates.
func authorities(path string, text []byte) (*x509.CertPool, []other, error) {
	all, err := pemfile.Certificates(text)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %s: %w", ErrTLSFiles, path, err)
	}
	var others []other
	for _, c := range all {
		others = append(others, other{path, c})
	}
	return pemfile.PoolOf(all), others, nil
}

var _ pemFiles = (*TLSFiles)(nil)

func (f *TLSFiles) paths() []string      { return []string{f.Cert, f.Key, f.ClientCA, f.CRL} }
func (f *TLSFiles) every() time.Duration { return f.Interval }
func (f *TLSFiles) name() string         { return f.Cert }

func (f *TLSFiles) parse(texts [][]byte) (*tlsSet, error) {
	cert, others, err := keyPair(f.Cert, f.Key, texts[0], texts[1])
	if err != nil {
		return nil, err
	}
	conf := &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: f.MinVersion, NextProtos: f.ALPN}
	conf.CipherSuites = f.CipherSuites
	if !f.udp && !slices.Contains(conf.NextProtos, alpnHTTP) {
		conf.NextProtos = append(slices.Clone(conf.NextProtos), alpnHTTP)
	}
	set := &tlsSet{server: conf, leaf: cert.Leaf, others: others}
	if f.ClientAuth == ClientAuthNone {
		return set, nil
	}
	conf.ClientAuth = tls.VerifyClientCertIfGiven
	if f.ClientAuth == ClientAuthRequire {
		conf.ClientAuth = tls.RequireAndVerifyClientCert
	}
	pool, signers, err := authorities(f.ClientCA, texts[2])
	if err != nil {
		return nil, err
	}
	conf.ClientCAs, set.others, set.anchors = pool, append(others, signers...), anchorsOf(signers)
	if f.CRL == "" {
		return set, nil
	}
	if set.revocations, err = pemfile.ParseRevocations(texts[3], texts[2]); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrTLSFiles, f.CRL, err)
	}
	// Unlike VerifyPeerCertificate, this also runs for a resumed session.
	conf.VerifyConnection = func(s tls.ConnectionState) error {
		return set.revocations.Check(s.VerifiedChains, time.Now())
	}
	return set, nil
}
