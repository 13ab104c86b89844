package config

import (
	"fmt"
	"strconv"
	"strings"
)

// OTel configures the export of OpenTelemetry spans.
type OTel struct {
	Endpoint    URL    `key:"endpoint" help:"URL of an OTLP/HTTP receiver, such as http://localhost:4318. A URL without a path gets /v1/traces. If unset, the node records no spans."`
	Headers     Secret `key:"headers" help:"HTTP headers for the receiver, as NAME=VALUE pairs separated by commas. Values may be percent-encoded."`
	HeadersFile string `key:"headers_file" help:"File with HTTP headers for the receiver, as NAME=VALUE pairs separated by commas or line breaks."`
	CA          string `key:"ca" help:"PEM file with the CA certificates that verify the receiver. If unset, those of the system."`
	SampleRatio Ratio  `key:"sample_ratio" help:"Fraction of the messages without a traceparent property that start a trace, from 0 to 1. Use the same value on all nodes."`
	MaxSpans    Rate   `key:"max_spans" help:"Maximum number of spans per second that this node records, from 40/s to 100000/s. One publisher gets a fortieth as many traced messages."`
	ServiceName string `key:"service_name" help:"Value of the resource attribute service.name."`
}

func defaultOTel() OTel { return OTel{SampleRatio: 0.01, MaxSpans: 2000, ServiceName: "flotilla"} }

// Ratio is a number from 0 to 1.
type Ratio float64

// UnmarshalText parses 0.01.
func (r *Ratio) UnmarshalText(b []byte) error {
	v, err := strconv.ParseFloat(string(b), 64)
	if err != nil || !(v >= 0 && v <= 1) {
		return fmt.Errorf("%q is not a ratio: use a number from 0 to 1, for example 0.01", b)
	}
	*r = Ratio(v)
	return nil
}

func (r Ratio) String() string { return strconv.FormatFloat(float64(r), 'f', -1, 64) }

// checkOTel never quotes the endpoint, because one that is invalid may contain a password.
func (c *Config) checkOTel(bad badFn) {
	o := &c.OTel
	if o.Endpoint == "" {
		if *o != defaultOTel() && *o != (OTel{}) {
			bad("otel.endpoint is not set, so the other otel keys have no effect: name an OTLP/HTTP receiver")
		}
		return
	}
	if strings.ContainsAny(string(o.Endpoint), "?#") {
		bad("otel.endpoint must not contain a query or a fragment: credentials belong in otel.headers_file")
	}
	if o.Headers != "" && o.HeadersFile != "" {
		bad("otel.headers and otel.headers_file are both set: use one of them")
	}
	if o.CA != "" && o.Endpoint.plaintext() {
		bad("otel.ca has no effect, because otel.endpoint is not https")
	}
	if o.MaxSpans < 40 || o.MaxSpans > 100_000 {
		bad("otel.max_spans is %v: it must be from 40/s to 100000/s", o.MaxSpans)
	}
	if o.ServiceName == "" {
		bad("otel.service_name must not be empty")
	}
}
