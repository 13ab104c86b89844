package form

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// A node with a certificate knows its cluster before the cluster exists. The
// certificate authority has made the cluster's id, and the founders take it
// from their certificates. Without certificates the founders make one.

// ProofOf reads which node and which cluster this node's certificate names. It
// returns the zero Proof without certificate files.
func ProofOf(c *local.Config) (transport.Proof, error) {
	if c.ClusterTLSFiles == nil {
		return transport.Proof{}, nil
	}
	p, err := c.ClusterTLSFiles.Read()
	switch {
	case err != nil:
		return p, fmt.Errorf("%w: cluster.tls: %w", local.ErrConfig, err)
	case p.Pool() != "": // Start refuses it
	case c.NodeID != "" && c.NodeID != p.NodeID:
		return p, fmt.Errorf("%w: node-id is %s, but %s is the certificate of node %s: omit --node-id, or issue a certificate with flotilla cluster ca issue %s",
			local.ErrConfig, c.NodeID, c.ClusterTLSFiles.Cert, p.NodeID, c.NodeID)
	}
	return p, nil
}

// CheckCertificate refuses a data directory that belongs to another node or cluster than the certificate.
func (id *Identity) CheckCertificate(p transport.Proof, dir string) error {
	switch {
	case p == (transport.Proof{}):
		return nil
	case id.NodeID != p.NodeID:
		return fmt.Errorf("%w: %s belongs to node %s, but the certificate is for node %s: use the directory's own certificate (flotilla cluster ca issue %s), or correct --data-dir",
			local.ErrIdentity, dir, id.NodeID, p.NodeID, id.NodeID)
	case id.ClusterID() != "" && id.ClusterID() != p.ClusterID:
		return fmt.Errorf("%w: %s belongs to cluster %s, but the certificate is for cluster %s: install the original certificates. Only if there are none, create a CA for all nodes with flotilla cluster ca init --cluster-id %s",
			local.ErrIdentity, dir, id.ClusterID(), p.ClusterID, id.ClusterID())
	}
	return nil
}

// newClusterID is the id for a cluster that this node founds.
func (f *Formation) newClusterID() string {
	if f.ClusterID != "" {
		return f.ClusterID
	}
	return RandomHex(16)
}
