package pki

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/pki/ca"
	"github.com/flotilla-mqtt/flotilla/transport"
)

const (
	enrollPath = "/enroll"
	// maxMessage bounds a request with its headers, and a response.
	maxMessage = 64 << 10
	// enrollTimeout exceeds the time for which a member keeps such a connection.
	enrollTimeout = 8 * time.Second
)

var (
	// ErrRefused means that a member has refused the request, and that another one would too.
	ErrRefused = errors.New("refused")
	// ErrUnavailable means that no member has decided the request.
	ErrUnavailable = errors.New("no member of the cluster could admit this node")
)

// Node describes a node that wants to join.
type Node struct {
	ID    string   `json:"id"`
	Addr  string   `json:"addr"`
	Roles []string `json:"roles"`
	Zone  string   `json:"zone,omitempty"`
	// FeatureLevel is the highest level that its release supports.
	FeatureLevel uint32 `json:"feature_level"`
}

// Shared is the part of a member's configuration that a new node takes over.
type Shared struct {
	Names          []string `json:"names,omitempty"`
	TrustedProxies []string `json:"trusted_proxies,omitempty"`
}

// enrollRequest is the body of the request, which has the token's secret as its bearer token.
type enrollRequest struct {
	Node Node      `json:"node"`
	CSR  []byte    `json:"csr"`
	Time time.Time `json:"time"`
}

// enrollResponse has files in PEM form.
type enrollResponse struct {
	Cert        []byte `json:"cert"`
	CA          []byte `json:"ca"`
	CAKey       []byte `json:"ca_key"`
	ServerCA    []byte `json:"server_ca"`
	ServerCAKey []byte `json:"server_ca_key"`
	Shared      Shared `json:"shared"`
}

// Enroll asks the members in a token to admit a node, and stores its certificate and the CAs in d. The node's key is
// stored first, so that the call can be repeated until the node has started.
func Enroll(ctx context.Context, d Dir, token Token, node Node) (Shared, error) {
	csr, err := d.request(ca.NodeKeyFile, node.ID)
	if err != nil {
		return Shared{}, err
	}
	errs := []error{ErrUnavailable}
	for _, addr := range token.Addrs {
		resp, err := post(ctx, addr, token, enrollRequest{Node: node, CSR: csr, Time: time.Now()})
		if errors.Is(err, ErrRefused) {
			return Shared{}, fmt.Errorf("%s %w", addr, err)
		}
		if err == nil {
			return resp.Shared, d.write(file{joinedFile, nil}, file{ca.KeyFile, resp.CAKey}, file{ca.CertFile, resp.CA},
				file{ServerCAKeyFile, resp.ServerCAKey}, file{ServerCAFile, resp.ServerCA}, file{ca.NodeCertFile, resp.Cert})
		}
		errs = append(errs, fmt.Errorf("%s: %w", addr, err))
	}
	return Shared{}, errors.Join(errs...)
}

func post(ctx context.Context, addr string, token Token, in enrollRequest) (out enrollResponse, err error) {
	body, err := json.Marshal(in)
	if err != nil {
		return out, err
	}
	ctx, cancel := context.WithTimeout(ctx, enrollTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+addr+enrollPath, bytes.NewReader(body))
	if err != nil {
		return out, err
	}
	req.Header.Set("Authorization", "Bearer "+token.Secret)
	// A node certificate has no host name, so token.verify replaces the usual check.
	conf := &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{transport.ProtocolEnroll},
		InsecureSkipVerify: true, VerifyConnection: token.verify,
	}
	resp, err := (&http.Transport{TLSClientConfig: conf, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return out, err
	}
	defer func() { _ = resp.Body.Close() }()
	if body, err = io.ReadAll(io.LimitReader(resp.Body, maxMessage)); err != nil {
		return out, err
	}
	switch resp.StatusCode {
	case http.StatusOK:
		return out, json.Unmarshal(body, &out)
	case http.StatusForbidden:
		return out, fmt.Errorf("%w: %s", ErrRefused, strings.TrimSpace(string(body)))
	}
	return out, errors.New(strings.TrimSpace(string(body)))
}

// verify accepts a server whose certificate the pinned CA has signed. The secret is sent only after that.
func (t Token) verify(s tls.ConnectionState) error {
	for _, root := range s.PeerCertificates[1:] {
		if sha256.Sum256(root.Raw) != t.Pin {
			continue
		}
		leaf, roots := s.PeerCertificates[0], x509.NewCertPool()
		roots.AddCert(root)
		_, err := leaf.Verify(x509.VerifyOptions{Roots: roots})
		if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
			return fmt.Errorf("check the clock of this machine: it says %s, but the member's certificate is valid from %s to %s",
				time.Now().UTC().Format(time.RFC3339), leaf.NotBefore.Format(time.RFC3339), leaf.NotAfter.Format(time.RFC3339))
		}
		return err
	}
	return errors.New("the server does not have the CA that the token names: check that the address is the cluster port " +
		"of the cluster that created the token")
}
