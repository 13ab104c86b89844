package pki

import (
	"bufio"
	"bytes"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/pki/ca"
)

// Member is what Serve needs from the node that it runs on.
type Member struct {
	// Admit commits a node as joining, if the secret allows that. key is the node's public key. A *view.Refusal is final.
	Admit    func(node Node, secret string, key []byte) error
	Validity time.Duration
	Shared   Shared
}

// Serve answers one request of Enroll on a TLS connection, and returns why the node was not admitted. The caller
// bounds the time, and closes the connection.
func (d Dir) Serve(conn net.Conn, m Member) error {
	resp := http.Response{StatusCode: http.StatusOK, ProtoMajor: 1, ProtoMinor: 1, Close: true}
	body, err := d.answer(io.LimitReader(conn, maxMessage), m)
	if refusal, ok := errors.AsType[*view.Refusal](err); ok {
		resp.StatusCode, body = http.StatusForbidden, []byte(refusal.Detail)
	} else if err != nil {
		resp.StatusCode, body = http.StatusServiceUnavailable, []byte("the member has no quorum or cannot read its CA: see its log")
	}
	resp.ContentLength, resp.Body = int64(len(body)), io.NopCloser(bytes.NewReader(body))
	return errors.Join(err, resp.Write(conn))
}

func (d Dir) answer(r io.Reader, m Member) ([]byte, error) {
	var in enrollRequest
	req, err := http.ReadRequest(bufio.NewReader(r))
	if err != nil || req.Method != http.MethodPost || req.URL.Path != enrollPath || json.NewDecoder(req.Body).Decode(&in) != nil {
		return nil, view.Refuse(view.CodeInvalid, "this is the cluster port, which serves only flotilla join over HTTPS")
	}
	if now := time.Now(); now.Sub(in.Time).Abs() > MaxSkew {
		return nil, view.Refuse(view.CodeInvalid, "the clock of the new node says %s, and that of the member %s: set the clock that is wrong",
			in.Time.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	csr, err := x509.ParseCertificateRequest(in.CSR)
	if err = errors.Join(err, ca.ValidNode(in.Node.ID)); err != nil {
		return nil, view.Refuse(view.CodeInvalid, "%v", err)
	}
	// Everything else that can fail comes before the token is used.
	out, err := d.issue(in, m)
	if errors.Is(err, ca.ErrInvalid) {
		return nil, view.Refuse(view.CodeInvalid, "%v", err)
	} else if err != nil {
		return nil, fmt.Errorf("read the CA: %w", err)
	}
	if err := m.Admit(in.Node, strings.TrimPrefix(req.Header.Get("Authorization"), "Bearer "), csr.RawSubjectPublicKeyInfo); err != nil {
		return nil, err
	}
	return json.Marshal(out)
}

func (d Dir) issue(in enrollRequest, m Member) (out enrollResponse, err error) {
	for name, text := range map[string]*[]byte{
		ca.CertFile: &out.CA, ca.KeyFile: &out.CAKey, ServerCAFile: &out.ServerCA, ServerCAKeyFile: &out.ServerCAKey,
	} {
		if *text, err = d.read(name); err != nil {
			return out, err
		}
	}
	authority, err := ca.Load(out.CA, out.CAKey)
	if err != nil {
		return out, err
	}
	issued, err := authority.Sign(in.Node.ID, in.CSR, m.Validity)
	out.Cert, out.Shared = issued.Cert, m.Shared
	return out, err
}
