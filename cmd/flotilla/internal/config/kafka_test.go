package config

import "testing"

func TestKafkaListeners(t *testing.T) {
	const (
		cert  = "tls: {cert: c, key: k}\n"
		users = "auth: {chain: [{type: builtin}]}\n"
		local = "listeners: [{name: k, protocol: kafka, addr: '127.0.0.1:9092', "
		open  = "listeners: [{name: k, protocol: kafka, addr: ':9092', "
	)
	for _, c := range []struct{ text, want string }{
		{local + "}]", ""},
		{users + open + "advertise: 'h:9092', tenant: acme}]", ""},
		{open + "advertise: 'h:9092', allow_anonymous: true}]", ""},
		{cert + local + "tls: {cipher_suites: [TLS_RSA_WITH_AES_128_CBC_SHA]}}]", ""},
		{users + local + "advertise: 'h:1', proxy_protocol: v2, trusted_proxies: [127.0.0.1], proxy_identity: true}]", ""},
		{"auth: {chain: [{type: builtin}], allow_anonymous: true, username_as_client_id: true}\nmqtt_addr: none\n" + local + "}]", ""},

		{open + "advertise: 'h:9092'}]", "no authentication is configured"},
		{local + "advertise: '0.0.0.0:9092'}]", "is a wildcard address"},
		{local + "advertise: 'h:0'}]", "advertise h:0 has port 0"},
		{local + "tenant: acme}]", "tenant needs an auth.chain"},
		{local + "tls: true}]", "tls needs a certificate"},
		{local + "proxy_protocol: v2}]", "must be set together"},
		{users + local + "proxy_identity: true, proxy_protocol: v2, trusted_proxies: [0.0.0.0/0]}]", "trusts every address"},
		{local + "websocket: {path: /a}}]", "websocket has no effect with protocol kafka"},
		{local + "username_as_client_id: false}]", "username_as_client_id has no effect with protocol kafka"},
		{cert + local + "tls: {alpn: [a]}}]", "tls.alpn has no effect with protocol kafka"},
		{local + "networks: [10.0.0.0/8]}]", "networks has no effect"},
		{local + "user: u}]", "user has no effect"},
		{local + "psk: user}]", "psk has no effect"},

		{users + open + "}]", "warning: listener k has a wildcard address and no advertise"},
		{local + "proxy_protocol: v2, trusted_proxies: [127.0.0.1]}]", "warning: listener k is behind a proxy and has no advertise"},
	} {
		expectProblem(t, c.text, c.want)
	}
}

func TestKafkaListenerInheritsNoMQTTOptions(t *testing.T) {
	c := Default()
	c.TLS, c.Auth.UsernameAsClientID = TLS{Cert: "c", Key: "k", ALPN: []string{"mqtt"}}, true
	c.Listeners = []Listener{{Name: "k", Protocol: "kafka", TLS: ListenerTLS{On: true}}}
	if p := c.Ports()[1]; p.UsernameAsClientID || p.TLS.ALPN != nil || p.TLS.Cert != "c" {
		t.Errorf("got %+v, want only the certificate", p)
	}
}
