package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/datagram"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttsn"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/snclient"
)

const (
	schemeSN   = "mqtt-sn"
	schemeDTLS = "dtls"
	pskVar     = config.EnvPrefix + "PSK"
	// snAttempts is how often pub and sub send an MQTT-SN request within their timeout.
	snAttempts = 10
)

// withSNFlags adds MQTT-SN and --context to the flags of pub or sub.
func withSNFlags(flags []cli.Flag, extra ...cli.Flag) []cli.Flag {
	for _, f := range flags {
		if f, ok := f.(*cli.StringSliceFlag); ok && f.Name == "broker" {
			f.Usage += "; mqtt-sn and dtls select MQTT-SN"
		}
	}
	return append(append(flags, extra...), contextFlag(),
		&cli.StringFlag{Name: "psk-identity", Usage: "`NAME`: identity of the pre-shared key (dtls)"},
		&cli.StringFlag{Name: "psk-file", Usage: "`FILE`: file that contains the pre-shared key in hexadecimal; " +
			"the default is the value of " + pskVar + " (dtls)"},
	)
}

// snGateways are the MQTT-SN gateways of --broker.
type snGateways struct {
	scheme string
	addrs  []string
	dial   datagram.DialConfig
}

// snGatewaysOf returns nil if --broker names MQTT brokers. It refuses the flags that the protocol cannot honour.
func snGatewaysOf(c *cli.Context) (*snGateways, error) {
	g := &snGateways{}
	urls := listed(c, "broker")
	for _, raw := range urls {
		scheme, _, found := strings.Cut(strings.ToLower(raw), "://")
		if !found || scheme != schemeSN && scheme != schemeDTLS {
			continue
		}
		addr, err := snAddress(raw)
		if err != nil {
			return nil, err
		}
		if g.scheme = cmp.Or(g.scheme, scheme); g.scheme == scheme {
			g.addrs = append(g.addrs, addr)
		}
	}
	switch len(g.addrs) {
	case 0:
		return nil, refuseSNFlags(c)
	case len(urls):
	default:
		return nil, usagef("--broker: %s:// cannot be mixed with other schemes", g.scheme)
	}
	for _, f := range [][2]string{
		{"mqtt-version", "the version is MQTT-SN 1.2"},
		{"username", "the listener or the DTLS handshake determines the user"},
		{"password-file", "the protocol has no passwords; use dtls:// with a pre-shared key or a certificate"},
		{"property", "the protocol has no properties"},
		{"no-retained", "the protocol has no subscription options"},
	} {
		if c.IsSet(f[0]) {
			return nil, usagef("--%s does not work with MQTT-SN: %s", f[0], f[1])
		}
	}
	return g, g.readSecurity(c)
}

func refuseSNFlags(c *cli.Context) error {
	const needs = "needs MQTT-SN: --broker mqtt-sn://HOST:PORT or dtls://HOST:PORT"
	if f := firstSet(c, "topic-id", "sleep"); f != "" {
		return usagef("--%s %s", f, needs)
	}
	if f := firstSet(c, "psk-identity", "psk-file"); f != "" {
		return usagef("--%s needs MQTT-SN over DTLS: --broker dtls://HOST:PORT", f)
	}
	if c.Int("qos") == -1 && c.Command.Name == "pub" {
		return usagef("--qos -1 %s", needs)
	}
	return nil
}

// firstSet returns the first of the flags that was given, or "".
func firstSet(c *cli.Context, flags ...string) string {
	for _, f := range flags {
		if c.IsSet(f) {
			return f
		}
	}
	return ""
}

func snAddress(raw string) (string, error) {
	u, err := url.Parse(raw)
	if err != nil || u.Hostname() == "" || u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		return "", usagef("broker URL %q: want SCHEME://HOST:PORT, for example mqtt-sn://127.0.0.1:1884", raw)
	}
	port := cmp.Or(u.Port(), map[string]string{schemeSN: "1884", schemeDTLS: "8885"}[u.Scheme])
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", usagef("broker URL %q: the port must be from 1 to 65535", raw)
	}
	return net.JoinHostPort(u.Hostname(), port), nil
}

func (g *snGateways) readSecurity(c *cli.Context) (err error) {
	certFlag, keyFlag := firstSet(c, "cacert", "cert", "key"), firstSet(c, "psk-identity", "psk-file")
	switch {
	case g.scheme == schemeSN && certFlag+keyFlag != "":
		return usagef("--%s needs dtls://, because mqtt-sn:// is not encrypted", cmp.Or(certFlag, keyFlag))
	case g.scheme == schemeSN:
		return nil
	case certFlag != "" && keyFlag != "":
		return usagef("--%s and --%s exclude each other: DTLS uses certificates or a pre-shared key", certFlag, keyFlag)
	case keyFlag != "":
		if g.dial.PSKIdentity = c.String("psk-identity"); g.dial.PSKIdentity == "" {
			return usagef("a pre-shared key needs its identity: --psk-identity NAME")
		}
		g.dial.PSK, err = clientPSK(c.String("psk-file"))
		return err
	case certFlag == "" && os.Getenv(pskVar) != "":
		return usagef("the pre-shared key in %s needs its identity: --psk-identity NAME", pskVar)
	}
	who := client.Credentials{CACert: c.String("cacert"), Cert: c.String("cert"), Key: c.String("key")}
	if g.dial.TLS, err = who.TLS(); g.dial.TLS == nil {
		g.dial.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return err
}

// clientPSK reads a key from file, or else from the environment. Its errors never quote the key.
func clientPSK(file string) (key []byte, err error) {
	source, text := pskVar, []byte(os.Getenv(pskVar))
	if file != "" {
		source = "--psk-file " + file
		if text, err = textfile.Read(file, 4<<10); err != nil {
			return nil, usagef("--psk-file: %w", err)
		}
	} else if len(text) == 0 {
		return nil, usagef("--psk-identity needs a key: pass --psk-file FILE, or set %s", pskVar)
	}
	word, err := textfile.Word(text)
	if err == nil {
		key, err = hex.DecodeString(word)
	}
	if err != nil {
		return nil, usagef("%s: expected only the key, as an even number of hexadecimal digits", source)
	}
	return key, nil
}

// predefinedID parses a value of --topic-id.
func predefinedID(text string) (uint16, error) {
	id, err := strconv.ParseUint(text, 10, 16)
	if err != nil || id == 0 || id == 0xFFFF {
		return 0, usagef("--topic-id %s: expected a number from 1 to 65534", text)
	}
	return uint16(id), nil
}

// snClientID returns --id, or a random ID, since not every gateway accepts an empty one.
func snClientID(c *cli.Context) string {
	return cmp.Or(c.String("id"), "flotilla-"+rand.Text()[:14])
}

// first gives device a connection to one gateway after the other, until fn succeeds there.
func (g *snGateways) first(ctx context.Context, device *snclient.Client, fn func(context.Context) error) error {
	var errs []error
	for _, addr := range g.addrs {
		dialing, cancel := context.WithTimeout(ctx, mqttDialTimeout)
		conn, err := datagram.Dial(dialing, addr, g.dial)
		cancel()
		if err == nil {
			device.Use(conn)
			err = fn(ctx)
		}
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		}
		errs = append(errs, fmt.Errorf("connect to %s://%s: %w", g.scheme, addr, err))
	}
	err := errors.Join(errs...)
	var rejected *snclient.RejectedError
	var dns *net.DNSError
	if !errors.As(err, &rejected) &&
		(errors.Is(err, snclient.ErrTimeout) || errors.Is(err, context.DeadlineExceeded) || errors.As(err, &dns)) {
		return &codedError{code: exitUnreachable, err: err, hint: "check that the address is that of a listener with " +
			"protocol mqtt-sn, that its networks include this host, and that both sides agree on DTLS; " +
			"flotilla check listeners reports a listener that is paused or waits for an upgrade"}
	}
	return snError(err)
}

// snError gives an error of the MQTT-SN client its exit code.
func snError(err error) error {
	var rejected *snclient.RejectedError
	switch {
	case errors.As(err, &rejected) && rejected.Code == mqttsn.NotSupported:
		return &codedError{code: exitAuth, err: err, hint: "MQTT-SN has only this code for a failed login, a " +
			"denial by the ACL and other refusals; to see the reason, run: flotilla history client ID"}
	case errors.As(err, &rejected) && rejected.Code == mqttsn.InvalidTopicID:
		return &codedError{code: exitNotFound, err: err, hint: "to list the predefined topics, run: flotilla sn topic ls"}
	case errors.Is(err, snclient.ErrTimeout):
		return &codedError{code: exitTimeout, err: err, hint: "a node does not answer while it has a temporary " +
			"problem, such as a full disk, queue or quota; run flotilla alarm ls and flotilla cluster health"}
	case errors.Is(err, snclient.ErrInvalid):
		return &codedError{code: exitUsage, err: err}
	}
	return err
}
