package server

import (
	"crypto/tls"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/transport"
)

// clusterConfig turns what the operator wrote into what a node is started with.
func clusterConfig(c *config.Config) (cluster.Config, error) {
	out := cluster.DefaultConfig()
	out.NodeID, out.DataDir, out.Zone, out.Roles = c.NodeID, c.DataDir, c.Zone, c.Role
	out.Ephemeral, out.HoldFeatureLevel, out.BootstrapGuard = c.Ephemeral, c.HoldFeatureLevel, c.BootstrapGuard
	out.BootstrapACL = map[string]command.Fallback{"deny": command.FallbackDeny, "allow": command.FallbackAllow}[c.BootstrapACLDefault()]
	out.MQTTAddr, out.MQTTSAddr = off(c.MQTTAddr), off(c.MQTTSAddr)
	out.ClusterAddr, out.AdvertiseAddr, out.AdminAddr = off(c.ClusterAddr), off(c.AdvertiseAddr), off(c.AdminAddr)
	out.Join, out.BootstrapExpect, out.InsecureCluster = c.Join, c.BootstrapExpect, c.InsecureCluster
	out.WebSocketPath, out.WebSocketOrigins = c.WebSocket.Path, c.WebSocket.Origins
	out.WebSocketExtraPaths = c.WebSocket.ExtraPaths
	out.Raft = cluster.RaftConfig{
		Heartbeat: time.Duration(c.Raft.Heartbeat), MinSyncInterval: time.Duration(c.Raft.MinSyncInterval),
		MaxLinger:        time.Duration(c.Raft.MaxLinger),
		DiskStallTimeout: time.Duration(c.Raft.DiskStallTimeout),
		EntryMax:         int(c.Raft.EntryMax), SnapshotAfter: int64(c.Raft.SnapshotAfter),
	}
	out.Drain = cluster.DrainConfig{LBDelay: time.Duration(c.Drain.LBDelay), Rate: int(c.Drain.Rate), Timeout: time.Duration(c.Drain.Timeout)}
	out.Membership = cluster.MembershipConfig{ReplaceAfter: time.Duration(c.Placement.ReplaceAfter), StableFor: time.Duration(c.Placement.StableFor)}
	out.Journal = c.Journal.ForNode()
	out.ConnectRate = float64(c.Limits.ConnectRate)
	out.Limits = cluster.LimitsConfig{MemoryHigh: memoryMark(c.Limits.MemoryHighWatermark, memoryLimit()), DiskFreeMin: int64(c.Limits.DiskFreeMin)}
	s := &c.Settings
	out.Lease = cluster.LeaseConfig{
		Renew: time.Duration(s.Lease.Renew), LostAfter: time.Duration(s.Lease.LostAfter), Routing: time.Duration(s.Lease.Routing),
	}
	out.Settings = cluster.Settings{
		Shards: s.Shards, Replicas: s.Replicas, Sites: strings.Join(s.Sites, ","),
		InboxMaxMessages: s.Inbox.MaxMessages, InboxMaxBytes: int64(s.Inbox.MaxBytes),
		InboxOverflow: s.Inbox.Overflow, InboxQoS0Offline: s.Inbox.QoS0Offline, ClientEvents: s.MQTT.ClientEvents,
		RetainedMaxMessages: s.Retained.MaxMessages, RetainedMaxPayload: int64(s.Retained.MaxPayload), RetainedExpiry: time.Duration(s.Retained.Expiry),
		ShareMaxMessages: s.Share.MaxMessages, ShareMaxBytes: int64(s.Share.MaxBytes),
		ShareKeptOverflow: s.Share.KeptOverflow, SharePartitions: s.Share.Partitions,
		ShareStrategy: s.Share.Strategy, ShareReturn: time.Duration(s.Share.ReturnAfter), MaxSubscriptions: s.MQTT.MaxSubscriptions, MaxSessionExpiry: time.Duration(s.MQTT.MaxSessionExpiry),
	}
	sessionConfig(c, &out)
	out.AuthHash = c.Auth.Hash()
	out.AdminNeedsLogin, out.AdminClosedByChain = len(c.Admin.Auth) > 0 || c.Admin.BootstrapKeyFile != "", c.AdminClosedByChain()
	if c.MQTTSAddr.On() {
		out.MQTTTLSFiles = tlsFiles(&c.TLS)
	}
	var err error
	if out.JoinToken, err = joinToken(c); err != nil {
		return out, err
	}
	if out.Listeners, err = listeners(c); err != nil {
		return out, err
	}
	if out.Webhooks, err = webhooks(c); err != nil {
		return out, err
	}
	out.Advertise = map[string]string{}
	for i := range c.Listeners {
		out.Advertise[c.Listeners[i].Name] = off(c.Listeners[i].Advertise)
	}
	out.ClusterTLSFiles = clusterFiles(c.Cluster.TLS)
	return out, nil
}

// webhooks are the receivers of events, with what their files hold.
func webhooks(c *config.Config) (all []cluster.Webhook, _ error) {
	for i, w := range c.Webhooks {
		read, err := cluster.ReadWebhook(cluster.WebhookConfig{
			URL: string(w.URL), SecretFile: w.SecretFile, CAFile: w.CA, Events: w.Events,
		})
		if err != nil {
			return nil, fmt.Errorf("%w: webhooks[%d].%w", config.ErrInvalid, i, err)
		}
		all = append(all, read)
	}
	return all, nil
}

// tlsFiles is the TLS of a client port. Package config has checked the words.
func tlsFiles(t *config.TLS) *transport.TLSFiles {
	out := &transport.TLSFiles{Cert: t.Cert, Key: t.Key, ClientCA: t.ClientCA, MinVersion: tls.VersionTLS12, ALPN: t.ALPN}
	out.ClientAuth, _ = transport.ParseClientAuth(t.ClientAuth)
	out.CipherSuites, _ = transport.ParseCipherSuites(t.CipherSuites)
	out.CRL = t.CRL
	if t.Identity == "san" {
		out.Identity = transport.IdentitySAN
	}
	if t.MinVersion == "1.3" {
		out.MinVersion = tls.VersionTLS13
	}
	return out
}

// listeners are the further client ports.
func listeners(c *config.Config) ([]transport.ClientConfig, error) {
	var out []transport.ClientConfig
	ports := clientPorts(c)
	ports = ports[len(ports)-len(c.Listeners):] // those of mqtt_addr and mqtts_addr come first
	for i := range c.Listeners {
		l := &c.Listeners[i]
		cc := transport.ClientConfig{Addr: off(l.Addr), Name: l.Name, WebSocketPath: l.WebSocket.Path, Origins: l.WebSocket.Origins}
		if cc.WebSocketExtraPaths = l.WebSocket.ExtraPaths; cc.WebSocketExtraPaths == nil && cc.WebSocketPath == "" {
			cc.WebSocketExtraPaths = c.WebSocket.ExtraPaths
		}
		if cc.WebSocketPath == "" {
			cc.WebSocketPath = c.WebSocket.Path
		}
		if cc.Origins == nil {
			cc.Origins = c.WebSocket.Origins
		}
		if l.UDP() {
			cc = udpListener(l)
		} else if l.Kafka() {
			cc = transport.ClientConfig{Addr: cc.Addr, Name: l.Name, Protocol: l.Protocol}
		}
		cc.ProxyIdentity = l.ProxyIdentity
		if l.TLS.On {
			cc.TLSFiles = tlsFiles(&ports[i].TLS)
		}
		var err error
		if cc.Proxy, err = transport.ParseProxyMode(l.ProxyProtocol); err != nil {
			return nil, configErrorf("listeners[%d].proxy_protocol: %w", i, err)
		}
		if cc.TrustedProxies, err = transport.ParseProxies(l.TrustedProxies); err != nil {
			return nil, configErrorf("listeners[%d].trusted_proxies: %w", i, err)
		}
		out = append(out, cc)
	}
	return out, nil
}

// udpListener is a QUIC or MQTT-SN port, without its TLS. Package config has checked the values.
func udpListener(l *config.Listener) transport.ClientConfig {
	cc := transport.ClientConfig{
		Addr: off(l.Addr), Name: l.Name, Protocol: l.Protocol, User: l.User,
		QUIC: transport.QUICConfig{IdleTimeout: time.Duration(l.QUIC.IdleTimeout)},
		SN: transport.SNConfig{
			Retry: time.Duration(l.SN.Retry), Retries: l.SN.Retries, MaxDatagram: int(l.SN.MaxDatagram),
			QoSMinusOne: l.SN.QoSMinusOne, Forwarders: l.SN.Forwarders, GatewayID: byte(l.SN.GatewayID),
			LegacyTopicIDs: l.SN.LegacyTopicIDs,
		},
	}
	cc.PSK, _ = transport.ParsePSKMode(l.PSK)
	cc.Networks, _ = transport.ParseProxies(l.Networks)
	return cc
}

func off(a config.Addr) string {
	if !a.On() {
		return ""
	}
	return a.String()
}

func sessionConfig(c *config.Config, out *cluster.Config) {
	m, l, s := &c.Settings.MQTT, &c.Limits, &out.Session
	s.ConnectTimeout, s.PendingConnects = time.Duration(l.ConnectTimeout), l.PendingConnects
	s.MaxConnections = int(l.Connections)
	s.DropDenied, s.RefuseControlCharacters = c.Auth.DeniedPublish == "drop", l.RefuseControlCharacters
	s.ListenerTenants, s.UsernameAsClientID = map[string]string{}, map[string]bool{}
	for _, port := range c.Ports() {
		if port.UsernameAsClientID {
			s.UsernameAsClientID[port.Name] = true
		}
		if port.Tenant != "" {
			s.ListenerTenants[port.Name] = port.Tenant
		}
	}
	s.ClientMessages, s.ClientBytes = float64(l.Client.Messages), float64(l.Client.Bytes)
	s.MaxPacketSize, s.MaxQoS, s.RetainAvailable = uint32(m.MaxPacketSize), byte(m.MaxQoS), m.RetainAvailable
	s.ReceiveMaximum, s.TopicAliasMaximum = uint16(m.ReceiveMaximum), uint16(m.TopicAliasMaximum)
	s.MaxInflight, s.TCPKeepAlive = uint16(m.MaxInflight), time.Duration(m.TCPKeepalive)
	s.MaxKeepAlive, s.MaxSessionExpiry = time.Duration(m.MaxKeepalive), time.Duration(m.MaxSessionExpiry)
	s.MaxTopicBytes, s.MaxTopicLevels, s.MaxSubscriptions = m.MaxTopicBytes, m.MaxTopicLevels, m.MaxSubscriptions
}

// clusterFiles is the mutual TLS of the cluster port: both sides show a
// certificate of the cluster's own CA.
func clusterFiles(t config.ClusterTLS) *transport.ClusterFiles {
	if t == (config.ClusterTLS{}) {
		return nil
	}
	return &transport.ClusterFiles{CA: t.CA, Cert: t.Cert, Key: t.Key}
}

// joinToken reads the permission to join at every start, since a typing error must not wait for the day when
// it is needed.
func joinToken(c *config.Config) (string, error) {
	if c.JoinTokenFile == "" {
		return string(c.JoinToken), nil
	}
	if c.JoinToken != "" {
		return "", configErrorf("join_token and join_token_file are both set: keep only join_token_file")
	}
	b, err := os.ReadFile(c.JoinTokenFile)
	if err != nil {
		return "", configErrorf("join_token_file: %w", err)
	}
	token := strings.TrimSpace(string(b))
	if token == "" {
		return "", configErrorf("join_token_file: %s is empty", c.JoinTokenFile)
	}
	return token, nil
}
