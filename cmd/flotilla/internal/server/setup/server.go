package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cluster/offline"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/lib/durable"
	"github.com/flotilla-mqtt/flotilla/internal/lib/fileowner"
	"github.com/flotilla-mqtt/flotilla/internal/lib/pemfile"
	"github.com/flotilla-mqtt/flotilla/internal/pki"
	"github.com/flotilla-mqtt/flotilla/internal/pki/ca"
)

// serviceUser is the user that the packages create.
const serviceUser = "flotilla"

// unfinishedFile marks the data of a flotilla init that has not written its configuration yet. Only such data may be
// used again.
const unfinishedFile = "unfinished"

// Existing returns the configuration that flotilla init or flotilla join has written, or nil if the file is missing or
// sets nothing but its version, like that of the packages. Any other file is an error.
func Existing(file string) (*config.Config, error) {
	if _, err := os.Lstat(file); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	loaded, err := config.Load(config.Input{File: file})
	if err != nil {
		return nil, err
	}
	if delete(loaded.Sources, "version"); len(loaded.Sources) == 0 {
		return nil, nil
	}
	if loaded.Config.CA.Dir == "" {
		return nil, fmt.Errorf("%s already configures a node: move it aside, or choose another file with --config", file)
	}
	if _, err := pki.Dir(loaded.Config.CA.Dir).Identity(); err != nil {
		return nil, fmt.Errorf("%s configures a node whose certificates cannot be read (%w): mount its data directory, or move "+
			"the file aside to set up a new node", file, err)
	}
	return &loaded.Config, nil
}

// Server is a machine that is being set up. Its configuration is a draft until Commit.
type Server struct {
	Plan
	// Draft is the file with the configuration so far.
	Draft string

	loaded   config.Config
	handOver func() error
}

// Begin checks a plan, and prepares the directories. The caller must call Close.
func Begin(p Plan) (_ *Server, err error) {
	if err := p.complete(); err != nil {
		return nil, err
	}
	s := &Server{Plan: p, handOver: func() error { return nil }}
	s.Draft = filepath.Join(filepath.Dir(p.ConfigFile), "."+filepath.Base(p.ConfigFile)+".draft")
	if err := errors.Join(s.checkDataDir(), durable.MakeDir(filepath.Dir(p.ConfigFile), 0o755)); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = s.Close() // err says more
		}
	}()
	if err := s.writeDraft(); err != nil {
		return nil, err
	}
	if err := s.checkPorts(); err != nil {
		return nil, err
	}
	if err := s.adoptDataDir(); err != nil {
		return nil, err
	}
	if p.TLSCert != "" || p.TLSKey != "" {
		_, err := pemfile.ReadPair(p.TLSCert, p.TLSKey)
		if err = cmp.Or(err, fileowner.MayRead(p.DataDir, p.TLSCert, p.TLSKey)); err != nil {
			return nil, fmt.Errorf("--tls-cert and --tls-key: %w", err)
		}
	}
	return s, nil
}

// checkDataDir accepts an empty directory, or what an interrupted command has left in one.
func (s *Server) checkDataDir() error {
	id, err := offline.LoadIdentity(s.DataDir)
	switch {
	case err != nil:
		return err
	case id.Starts == 0:
		return nil
	case len(s.Join) == 0 && s.Dir().Has(unfinishedFile):
		return nil
	}
	return fmt.Errorf("%s has the data of node %s: move it aside, or choose another directory with --data-dir", s.DataDir, id.NodeID)
}

func (s *Server) writeDraft() error {
	if err := durable.Replace(s.Draft, s.text()); err != nil {
		return err
	}
	loaded, err := config.Load(config.Input{File: s.Draft})
	s.loaded = loaded.Config
	return errors.Join(err, os.Chmod(s.Draft, 0o644)) // it has no secret, and the service's user must read it
}

// checkPorts finds a wrong address before the cluster knows it.
func (s *Server) checkPorts() error {
	if config.Addr(s.Addr()).Wildcard() {
		return fmt.Errorf("--cluster-addr %s is a wildcard address: set --advertise-addr to the address that other nodes dial", s.Addr())
	}
	for _, member := range s.Join {
		if config.Addr(s.Addr()).Loopback() && !config.Addr(member).Loopback() {
			return fmt.Errorf("--cluster-addr %s is a loopback address, which the member at %s cannot reach", s.Addr(), member)
		}
	}
	c := &s.loaded
	for flag, addr := range map[string]config.Addr{"cluster": c.ClusterAddr, "mqtts": c.MQTTSAddr, "admin": c.AdminAddr} {
		if !addr.On() {
			continue
		}
		l, err := net.Listen("tcp", addr.String())
		if err != nil {
			return fmt.Errorf("%w: choose another address with --%s-addr", err, flag)
		}
		_ = l.Close()
	}
	return nil
}

// adoptDataDir creates the data directory. Under root, its files then belong to the owner of the directory, who is the
// service's user if the packaged directory is new.
func (s *Server) adoptDataDir() error {
	_, missing := os.Stat(s.DataDir)
	if err := durable.MakeDir(s.DataDir, 0o750); err != nil || os.Geteuid() != 0 {
		return err
	}
	if u, err := user.Lookup(serviceUser); err == nil && missing != nil && s.DataDir == PackageDataDir {
		uid, _ := strconv.Atoi(u.Uid)
		gid, _ := strconv.Atoi(u.Gid)
		if err := os.Chown(s.DataDir, uid, gid); err != nil {
			return err
		}
	}
	handOver, err := fileowner.Keep(offline.IdentityPath(s.DataDir))
	if err == nil {
		s.handOver = handOver
	}
	return err
}

// CreateCertificates creates the CAs of a new cluster, and this node's certificates.
func (s *Server) CreateCertificates() error {
	if err := s.Dir().Create(s.NodeID, time.Duration(s.loaded.CA.Validity)); err != nil {
		return err
	}
	if err := durable.Replace(s.Dir().Path(unfinishedFile), nil); err != nil {
		return err
	}
	return s.renew()
}

// Enroll gets this node admitted to the cluster of a token, and stores its certificates.
func (s *Server) Enroll(ctx context.Context, token pki.Token) error {
	if s.Dir().Has(ca.CertFile) && !Pins(token, s.Dir()) {
		return fmt.Errorf("%s has the CA of another cluster: move the directory aside", s.Dir())
	}
	node := pki.Node{ID: s.NodeID, Addr: s.Addr(), Roles: s.loaded.Role, Zone: s.Zone, FeatureLevel: cluster.KnownFeatureLevel}
	shared, err := pki.Enroll(ctx, s.Dir(), token, node)
	if err != nil {
		return err
	}
	s.Names = append(s.Names, shared.Names...)
	if len(s.TrustedProxies) == 0 {
		s.TrustedProxies = shared.TrustedProxies
	}
	if err := s.writeDraft(); err != nil {
		return err
	}
	return s.renew()
}

// Pins reports whether a directory has the CA that a token names.
func Pins(token pki.Token, d pki.Dir) bool {
	authority, err := ca.Open(string(d))
	return err == nil && authority.Fingerprint() == token.Pin
}

func (s *Server) renew() error {
	_, err := s.Dir().Renew(s.loaded.ServerNames(), time.Duration(s.loaded.CA.Validity))
	return errors.Join(err, s.handOver())
}

// Commit puts the configuration in place.
func (s *Server) Commit() error {
	if c, err := Existing(s.ConfigFile); err != nil || c != nil {
		return errors.Join(err, fmt.Errorf("%s was written while this command ran", s.ConfigFile))
	}
	if err := durable.Rename(s.Draft, s.ConfigFile); err != nil || !s.Dir().Has(unfinishedFile) {
		return err
	}
	return os.Remove(s.Dir().Path(unfinishedFile))
}

// Close removes the draft, and gives the new files to the node's user.
func (s *Server) Close() error {
	_ = os.Remove(s.Draft) // Commit may have renamed it
	return s.handOver()
}
