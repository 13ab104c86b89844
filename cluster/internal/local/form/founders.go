package form

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

// Founders of a cluster share a secret, made by flotilla cluster token generate. A node
// that has the secret believes only answers with a proof: an HMAC over the nonce of the
// question and over what the answer says. The secret itself is not sent. The founding
// leader keeps its hash as a join token, so that later nodes can join with it.

// foundersUses is how many nodes may join with the founders' secret. It can be revoked like any other token.
const foundersUses = 1000

// prove returns the proof for an answer to a question with this nonce, "" without a secret.
func (h *Hello) prove(secret, nonce string) string {
	if secret == "" || nonce == "" {
		return ""
	}
	said := *h
	said.Nonce, said.Proof, said.Token = "", "", ""
	raw, err := json.Marshal(&said)
	if err != nil {
		return ""
	}
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte("flotilla founders 1\x00" + nonce + "\x00"))
	mac.Write(raw)
	return hex.EncodeToString(mac.Sum(nil))
}

// believe reports whether the answer to a question with this nonce may be used to form a cluster.
func (f *Formation) believe(answer *Hello, nonce string) bool {
	if f.Cfg.JoinToken == "" {
		return true
	}
	if hmac.Equal([]byte(answer.Proof), []byte(answer.prove(f.Cfg.JoinToken, nonce))) {
		return true
	}
	if f.doubted == nil {
		f.doubted = map[string]bool{}
	}
	if id := answer.Self.ID; !f.doubted[id] && len(f.doubted) < 100 {
		f.doubted[id] = true
		f.Log.Warn("ignoring a node that did not prove that it has the same join token", zap.String("event", "node.joining"), zap.String("peer", id), zap.String("addr", answer.Self.Addr))
	}
	return false
}

// NeedsSecret returns an error if anybody who reaches the cluster port could
// take part in forming the cluster.
func NeedsSecret(c *local.Config, id *Identity) error {
	host := c.AdvertiseAddr
	if host == "" {
		host = c.ClusterAddr
	}
	if id.Formed || c.BootstrapExpect <= 1 || c.JoinToken != "" || c.InsecureCluster || local.IsLoopback(local.HostOf(host)) {
		return nil
	}
	return fmt.Errorf("%w: bootstrap-expect %d on a non-loopback address needs a secret that the initial members share: create one with flotilla cluster token generate, and pass it to each of them with --join-token-file", local.ErrConfig, c.BootstrapExpect)
}

// NeedsOthers returns an error if --join names only this node: then no other
// node could ever form a cluster with it, or let it in.
func NeedsOthers(c *local.Config, id *Identity) error {
	if id.Agreed != nil || c.BootstrapExpect == 1 || len(c.Join) == 0 || slices.ContainsFunc(c.Join, func(addr string) bool { return !isOwn(c, addr) }) {
		return nil
	}
	if n := c.BootstrapExpect; n > 0 {
		return fmt.Errorf("%w: join lists only this node (%s): for bootstrap-expect %d, list all initial members on every node", local.ErrConfig, c.Join[0], n)
	}
	return fmt.Errorf("%w: join lists only this node (%s): list members of the cluster, or omit it to bootstrap a single-node cluster", local.ErrConfig, c.Join[0])
}

// isOwn reports whether an address certainly belongs to this node. Port 0 stands for any port.
func isOwn(c *local.Config, addr string) bool {
	return local.HostOf(addr) != "" && !strings.HasSuffix(addr, ":0") && (addr == c.AdvertiseAddr || addr == c.ClusterAddr)
}

// keySecretStored is the internal setting that keeps a revoked secret from being stored again.
const keySecretStored = "formed.join_stored"

// SecretStored reports whether a cluster with these settings has applied the command of MarkSecretStored.
func SecretStored(settings map[string]string) bool { return settings[keySecretStored] != "" }

// MarkSecretStored adds the command after which the cluster takes no join token from a node's configuration.
func MarkSecretStored(dst []byte) []byte {
	return command.AppendSet(dst, &command.Set{Setting: command.Setting{Key: keySecretStored, Value: "true"}})
}

// AppendSecret adds the commands that keep the founders' secret as a join token.
func AppendSecret(c *local.Config, dst []byte) []byte {
	if c.JoinToken == "" {
		return dst
	}
	dst = MarkSecretStored(dst)
	sum := sha256.Sum256([]byte(c.JoinToken))
	return command.AppendPutToken(dst, &command.PutToken{Token: command.JoinToken{ID: tokenID(sum[:]), Hash: sum[:], Uses: foundersUses}})
}

// tokenID is what operators see of a join token.
func tokenID(hash []byte) string { return "t-" + hex.EncodeToString(hash[:4]) }

// late reports whether an answer comes from a cluster that was formed without this node.
// No proof is needed then: the member that is asked to let this node in judges its token.
func (f *Formation) late(answer *Hello) bool {
	return f.Identity.Agreed == nil && answer.Formed && answer.Agreed != nil && !answer.Agreed.has(f.Identity.NodeID)
}

// compare warns of a node that expects another number of founders. Such a node is not counted.
func (f *Formation) compare(addr string, peer *Hello, err error) {
	if err != nil || peer.Formed {
		return
	}
	if f.met == nil {
		f.met = map[string]bool{}
	}
	if !f.met[addr] && peer.Expect != f.Cfg.BootstrapExpect {
		f.Log.Warn("ignoring a node with a different --bootstrap-expect", zap.String("event", "node.joining"), zap.String("peer", peer.Self.ID),
			zap.String("addr", addr), zap.Int("expect", peer.Expect), zap.Int("own", f.Cfg.BootstrapExpect))
	}
	f.met[addr] = true
}
