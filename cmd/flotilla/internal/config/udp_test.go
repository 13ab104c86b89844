package config

import (
	"strings"
	"testing"
)

// TestUDPListeners checks each key against each protocol. want is part of the error or the warning.
func TestUDPListeners(t *testing.T) {
	const (
		cert    = "tls: {cert: c, key: k}\n"
		users   = "auth: {chain: [{type: builtin}]}\n"
		file    = "auth: {chain: [{type: file, path: u}]}\n"
		tcp     = "listeners: [{name: a, addr: '127.0.0.1:1', "
		quic    = cert + tcp + "protocol: quic, tls: true, "
		sn      = tcp + "protocol: mqtt-sn, "
		open    = users + "listeners: [{name: a, addr: ':1', protocol: mqtt-sn, "
		proxied = tcp + "proxy_identity: true, proxy_protocol: "
	)
	for _, c := range []struct{ text, want string }{
		{quic + "quic: {idle_timeout: 1m}, networks: [10.0.0.0/8], advertise: 'h:1'}, {name: b, addr: '127.0.0.1:1'}]", ""},
		{sn + "user: u, sn: {retry: 1s, retries: 2, max_datagram: 512, qos_minus_one: true, gateway_id: 255}}]", ""},
		{open + "user: 'acme:u', networks: [10.8.0.0/16, '::1']}]", ""},
		{open + "psk: user}]", ""},
		{open + "psk: port, user: u}]", ""},
		{users + proxied + "v2, trusted_proxies: [127.0.0.1]}]", ""},
		{"tls: {cert: c, key: k, min_version: '1.3'}\n" + tcp + "protocol: quic, tls: true}]", ""},

		{tcp + "protocol: udp}]", "is not one of tcp, quic, mqtt-sn"},
		{tcp + "networks: [10.0.0.0/8]}]", "networks has no effect with protocol tcp"},
		{tcp + "quic: {idle_timeout: 1m}}]", "quic has no effect"},
		{tcp + "user: u}]", "user has no effect"},
		{tcp + "psk: user}]", "psk has no effect"},
		{quic + "sn: {retries: 1}}]", "sn has no effect with protocol quic"},
		{quic + "proxy_protocol: v2}]", "proxy_protocol has no effect"},
		{quic + "websocket: {path: /a}}]", "websocket has no effect"},
		{quic + "quic: {idle_timeout: 1s}}]", "at least 5s"},
		{quic + "networks: [10.0.0.0/99]}]", "is not an IP address or network"},
		{quic + "}, {name: b, addr: '127.0.0.1:1', protocol: mqtt-sn}]", "also the UDP address"},
		{tcp + "protocol: quic}]", "QUIC always uses TLS"},
		{cert + tcp + "protocol: quic, tls: {min_version: '1.2'}}]", "always uses TLS 1.3"},
		{cert + tcp + "protocol: quic, tls: {cipher_suites: [TLS_RSA_WITH_AES_128_CBC_SHA]}}]", "cipher_suites has no effect"},
		{sn + "trusted_proxies: [127.0.0.1]}]", "trusted_proxies has no effect"},
		{sn + "proxy_identity: true}]", "proxy_identity has no effect"},
		{sn + "advertise: 'h:1'}]", "advertise has no effect"},
		{sn + "sn: {retries: 0}}]", "must be above 0"},
		{sn + "sn: {retries: 101}}]", "1 to 100"},
		{sn + "sn: {retry: 1ms}}]", "10ms to 10m"},
		{sn + "sn: {gateway_id: 256}}]", "1 to 255"},
		{sn + "sn: {max_datagram: 64KiB}}]", "128 to 65507"},
		{open + "psk: user, sn: {max_datagram: 9000}}]", "128 to 8192"},
		{cert + sn + "tls: {alpn: [a]}}]", "alpn has no effect"},
		{cert + sn + "tls: {cipher_suites: [TLS_RSA_WITH_AES_128_CBC_SHA]}}]", "DTLS supports none"},
		{"tls: {cert: c, key: k, min_version: '1.3'}\n" + sn + "tls: true}]", "DTLS 1.2"},
		{cert + open + "psk: user, tls: true}]", "both psk and tls"},
		{open + "user: u}]", "list the devices' networks"},
		{open + "psk: user, user: u}]", "user has no effect with psk: user"},
		{open + "psk: port}]", "no client could log in"},
		{sn + "psk: user}]", "psk needs {type: builtin}"},
		{file + sn + "user: u}]", "user needs {type: builtin}"},
		{users + proxied + "v1, trusted_proxies: [127.0.0.1]}]", "needs proxy_protocol v2"},
		{file + proxied + "v2, trusted_proxies: [127.0.0.1]}]", "proxy_identity needs {type: builtin}"},
		{users + proxied + "v2, trusted_proxies: [0.0.0.0/0]}]", "trusts every address"},

		{open + "user: u, networks: ['::/0']}]", "warning: listener a serves plain MQTT-SN to every address"},
		{cert + open + "user: u, tls: true}]", "warning: listener a logs every client in as u"},
	} {
		expectProblem(t, c.text, c.want)
	}
}

// expectProblem checks that the error of a configuration, or else its warning, contains want.
func expectProblem(t *testing.T, text, want string) {
	t.Helper()
	cfg := Default()
	err := applyFile(&cfg, "f", []byte(text), map[string]string{})
	if err == nil {
		err = cfg.Validate()
	}
	got := ""
	if err != nil {
		got = err.Error()
	} else if warnings := cfg.securityWarnings(); warnings != nil {
		got = "warning: " + strings.Join(warnings, "\n")
	}
	if (got == "") != (want == "") || !strings.Contains(got, want) {
		t.Errorf("%s\ngot %q, want %q", text, got, want)
	}
}
