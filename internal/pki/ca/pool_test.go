package ca

import (
	"crypto/tls"
	"crypto/x509"
	"testing"

	"github.com/flotilla-mqtt/flotilla/transport"
)

func TestPoolCertificateCoversOnlyItsGateways(t *testing.T) {
	a, err := New("", DefaultLife)
	if err != nil {
		t.Fatal(err)
	}
	valid := func(identity, node string) bool {
		issued, err := a.Issue(identity, NodeLife)
		if err != nil {
			t.Fatal(err)
		}
		pair, err := tls.X509KeyPair(issued.Cert, issued.Key)
		if err != nil {
			t.Fatal(err)
		}
		return transport.VerifyNodeCertificate(tls.ConnectionState{PeerCertificates: []*x509.Certificate{pair.Leaf}}, a.ClusterID(), node) == nil
	}
	const gateway = "edge~0123456789ab"
	pool := transport.PoolIdentity("edge")
	for node, want := range map[string]bool{
		gateway: true, "edge": false, "n1": false, pool: false, "edge~store": false, "edge2~0123456789ab": false,
	} {
		if valid(pool, node) != want {
			t.Errorf("the pool certificate is valid for %s: %v", node, !want)
		}
	}
	if valid("edge", gateway) {
		t.Error("the certificate of a node is valid for a pool of the same name")
	}
}
