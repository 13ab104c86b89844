package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const defaultBroker = "mqtt://127.0.0.1:1883"

// mqttFlags are on every MQTT client.
func mqttFlags(extra ...cli.Flag) []cli.Flag {
	return append([]cli.Flag{
		&cli.StringSliceFlag{Name: "broker", Aliases: []string{"b"}, Value: cli.NewStringSlice(defaultBroker),
			Usage: "`URL[,URL...]`: broker addresses (mqtt, mqtts, ws, wss or quic; " +
				"pub and sub also accept mqtt-sn and dtls); may be repeated"},
		&cli.StringFlag{Name: "mqtt-version", Value: "5", Usage: "`VERSION`: MQTT version: 3.1, 3.1.1 or 5"},
		&cli.StringFlag{Name: "username", Usage: "`NAME`: MQTT user name"},
		&cli.StringFlag{Name: "password-file", Usage: "`FILE`: file that contains the password"},
		&cli.StringFlag{Name: "cacert", Usage: "`FILE`: CA certificates that verify the broker (PEM); the " +
			"default is the system's CAs"},
		&cli.StringFlag{Name: "cert", Usage: "`FILE`: client certificate for mutual TLS (PEM)"},
		&cli.StringFlag{Name: "key", Usage: "`FILE`: private key of the client certificate (PEM)"},
	}, extra...)
}

// brokers are the URLs of -b.
func brokers(c *cli.Context) ([]string, error) {
	urls := listed(c, "broker")
	for _, u := range urls {
		if _, err := mqttc.ParseURL(u); err != nil {
			return nil, err
		}
	}
	return urls, nil
}

// listed are the values of a flag that takes some in one, with commas, and may be repeated.
func listed(c *cli.Context, flag string) []string {
	return strings.Split(strings.Join(c.StringSlice(flag), ","), ",")
}

// mqttOptions are the options that all MQTT clients share.
func mqttOptions(c *cli.Context) (mqttc.Options, error) {
	v, err := mqttVersionOf(c, "mqtt-version")
	if err != nil {
		return mqttc.Options{}, err
	}
	return withLogin(c, mqttc.Options{Version: v})
}

func mqttVersionOf(c *cli.Context, flag string) (mqtt.Version, error) {
	switch v := c.String(flag); v {
	case "3.1", "3":
		return mqtt.V31, nil
	case "3.1.1":
		return mqtt.V311, nil
	case "5", "5.0":
		return mqtt.V5, nil
	default:
		return 0, usagef("--%s %s: use 3.1, 3.1.1 or 5", flag, v)
	}
}

// withLogin adds the credentials and the TLS configuration from the flags.
func withLogin(c *cli.Context, o mqttc.Options) (mqttc.Options, error) {
	return withLoginFlags(c, "", o)
}

// withLoginFlags is withLogin for flags whose names have a prefix.
func withLoginFlags(c *cli.Context, prefix string, o mqttc.Options) (mqttc.Options, error) {
	o.Username = c.String(prefix + "username")
	if file := c.String(prefix + "password-file"); file != "" {
		b, err := textfile.Bytes(file, 64<<10)
		if err != nil {
			return o, failf(exitUsage, "--%spassword-file: %w", prefix, err)
		}
		o.Password = textfile.Secret(b)
	}
	var err error
	who := client.Credentials{CACert: c.String(prefix + "cacert"), Cert: c.String(prefix + "cert"), Key: c.String(prefix + "key")}
	if o.TLS, err = who.TLS(); err != nil {
		return o, err
	}
	o.KeepAlive = time.Minute
	return o, nil
}

// defaultQoS is the lowest level with which pub and sub lose no message.
const defaultQoS = 1

func qosFlag(preset int) cli.Flag {
	return &cli.IntFlag{Name: "qos", Aliases: []string{"q"}, Value: preset, Usage: "`N`: QoS level: 0, 1 or 2"}
}

func qosOf(c *cli.Context) (byte, error) {
	q := c.Int("qos")
	if q < 0 || q > 2 {
		return 0, usagef("--qos %d: use 0, 1 or 2", q)
	}
	return byte(q), nil
}

// seconds reads a time of a flag for MQTT, which counts in seconds.
func seconds(c *cli.Context, flag string) (uint32, error) {
	text := c.String(flag)
	if text == "" {
		return 0, nil
	}
	if text == "never" {
		return 0xFFFFFFFF, nil
	}
	d, err := config.ParseDuration(text)
	if err != nil {
		return 0, usagef("--%s: %w, or never", flag, err)
	}
	s := (d + time.Second - 1) / time.Second
	if s > 0xFFFFFFFE {
		return 0, usagef("--%s %s is too long: use never", flag, text)
	}
	return uint32(s), nil
}

// topicAlias takes the alias, which belongs to the packet, out of the list.
func topicAlias(list []string) (alias uint16, rest []string, err error) {
	for _, p := range list {
		value, ok := strings.CutPrefix(p, "topic-alias=")
		if !ok {
			rest = append(rest, p)
			continue
		}
		n, err := strconv.ParseUint(value, 10, 16)
		if err != nil || n == 0 {
			return 0, nil, usagef("-D %s: expected a number from 1 to 65535", p)
		}
		alias = uint16(n)
	}
	return alias, rest, nil
}

// properties reads -D name=value into what travels with a message.
func properties(list []string) (props []byte, expiry uint32, hasExpiry bool, err error) {
	m, expiry, hasExpiry, err := messageProperties(list)
	if err != nil {
		return nil, 0, false, err
	}
	if props, err = m.Append(nil); err != nil {
		return nil, 0, false, failf(exitUsage, "-D: %w", err)
	}
	return props, expiry, hasExpiry, nil
}

// messageProperties parses the values of -D.
func messageProperties(list []string) (m mqtt.MessageProps, expiry uint32, hasExpiry bool, err error) {
	for _, p := range list {
		name, value, ok := strings.Cut(p, "=")
		switch {
		case !ok:
			return m, 0, false, usagef("-D %s: expected NAME=VALUE", p)
		case strings.HasPrefix(name, "user."):
			m.UserProperties = append(m.UserProperties, mqtt.UserProperty{Key: name[len("user."):], Value: value})
		case name == "content-type":
			m.ContentType = value
		case name == "response-topic":
			m.ResponseTopic = value
		case name == "correlation-data":
			m.Correlation = []byte(value)
		case name == "payload-format" && (value == "utf8" || value == "bytes"):
			m.PayloadIsUTF8 = value == "utf8"
		case name == "message-expiry":
			d, err := config.ParseDuration(value)
			if err != nil {
				return m, 0, false, usagef("-D message-expiry: %w", err)
			}
			expiry, hasExpiry = uint32((d+time.Second-1)/time.Second), true
		default:
			return m, 0, false, &codedError{
				code: exitUsage, err: fmt.Errorf("-D %s: unknown property", p),
				hint: "supported properties: content-type, response-topic, correlation-data, " +
					"payload-format=utf8|bytes, message-expiry, topic-alias, user.NAME",
			}
		}
	}
	return m, expiry, hasExpiry, nil
}

// brokerHint is for who knows other MQTT clients: these take a host and a port.
const brokerHint = "pass the broker as a URL: --broker mqtt://HOST:PORT"

// habitHint says how to write here what other MQTT clients call by that flag, "" if it is none that is known.
func habitHint(command, flag string) string {
	if command != "flotilla pub" && command != "flotilla sub" && !strings.HasPrefix(command, "flotilla bench") {
		return ""
	}
	switch strings.TrimLeft(flag, "-") {
	case "h", "host", "p", "port", "L", "url":
		return brokerHint
	case "u", "user":
		return "pass the user name with --username NAME"
	case "P", "pw", "password":
		return "pass the password in a file, which keeps it out of the process list: --password-file FILE"
	case "V", "protocol-version":
		return "pass the MQTT version with --mqtt-version 3.1.1 or 5"
	case "cafile", "capath":
		return "pass the CA certificate with --cacert FILE"
	case "c", "disable-clean-session":
		return "flotilla sub requests a persistent session with --session-expiry 1h"
	}
	return ""
}

// helpWithHost finds pub and sub with -h HOST, which other clients understand, and which is help here.
func helpWithHost(args []string) error {
	if len(args) < 4 || habitHint("flotilla "+args[1], "h") == "" {
		return nil
	}
	i := slices.Index(args, "-h")
	if i < 0 || i+1 == len(args) || strings.HasPrefix(args[i+1], "-") {
		return nil
	}
	return &codedError{code: exitUsage, err: fmt.Errorf("-h %s: -h prints the help", args[i+1]), hint: brokerHint}
}
