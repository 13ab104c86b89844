package telemetry

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/flotilla-mqtt/flotilla/internal/lib/outbound"
	"github.com/flotilla-mqtt/flotilla/internal/lib/pemfile"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

const maxHeadersFile = 16 << 10

// Config has the values of the otel section of the configuration.
type Config struct {
	Endpoint, Headers, HeadersFile, CA string
	ServiceName                        string
	SampleRatio                        float64
	// MaxSpans is the limit per second.
	MaxSpans int
}

// receiver says how to reach the OTLP receiver.
type receiver struct {
	url     string
	headers map[string]string
	roots   *x509.CertPool
}

// readReceiver reads the files of a configuration. Its errors begin with the key, and show no secret.
func readReceiver(c *Config) (r receiver, _ error) {
	u, err := outbound.ParseURL(c.Endpoint)
	if err != nil {
		return r, fmt.Errorf("endpoint: %w", err)
	}
	if u.Path == "" || u.Path == "/" {
		u.Path = "/v1/traces"
	}
	r.url = u.String()
	key, text := "headers", c.Headers
	if c.HeadersFile != "" {
		content, err := textfile.Read(c.HeadersFile, maxHeadersFile)
		if err != nil {
			return r, fmt.Errorf("headers_file: %w", err)
		}
		key, text = "headers_file", string(content)
	}
	if r.headers, err = parseHeaders(text); err != nil {
		return r, fmt.Errorf("%s: %w", key, err)
	}
	if c.HeadersFile != "" && len(r.headers) == 0 {
		return r, errors.New("headers_file: the file contains no header")
	}
	if c.CA != "" {
		if r.roots, err = pemfile.ReadPool(c.CA); err != nil {
			return r, fmt.Errorf("ca: %w", err)
		}
	}
	return r, nil
}

// parseHeaders reads the format of OTEL_EXPORTER_OTLP_HEADERS, in which vendors hand out their credentials. A
// line break is a separator too.
func parseHeaders(text string) (map[string]string, error) {
	headers := map[string]string{}
	for pair := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == '\n' }) {
		if strings.TrimSpace(pair) == "" {
			continue
		}
		n := len(headers) + 1
		name, encoded, found := strings.Cut(pair, "=")
		name = http.CanonicalHeaderKey(strings.TrimSpace(name))
		value, err := url.PathUnescape(strings.TrimSpace(encoded))
		switch {
		case !found || !httpguts.ValidHeaderFieldName(name):
			return nil, fmt.Errorf("header %d must have the form NAME=VALUE, as in Authorization=Bearer SECRET", n)
		case err != nil || value == "" || !httpguts.ValidHeaderFieldValue(value):
			return nil, fmt.Errorf("header %d has an empty or invalid value: write %% as %%25 and a comma as %%2C", n)
		case headers[name] != "":
			return nil, fmt.Errorf("header %d repeats an earlier name", n)
		case slices.Contains([]string{"Host", "Content-Type", "Content-Length", "Content-Encoding"}, name):
			return nil, fmt.Errorf("the node sets the header %s itself", name)
		}
		headers[name] = value
	}
	return headers, nil
}

// dropEnvironment removes the OTEL_* variables from the process, and returns their names. The SDK has no option
// to ignore them, and some of them take effect whatever its options say.
func dropEnvironment() (names []string) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "OTEL_") && os.Unsetenv(name) == nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
