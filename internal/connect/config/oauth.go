package config

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// OAuth2 gets access tokens by the client credentials grant (RFC 6749, 4.4).
type OAuth2 struct {
	// The token endpoint. The connector does not follow redirects.
	TokenURL string `yaml:"token_url"`
	// The client ID. The connector sends the credentials with HTTP Basic authentication, and in the form body if
	// that fails.
	ClientID string `yaml:"client_id"`
	// A file with the client secret.
	ClientSecretFile string `yaml:"client_secret_file"`
	// The scopes to request.
	Scopes []string `yaml:"scopes"`
	// Additional parameters for the token request, such as `audience` or `resource`.
	Params map[string]string `yaml:"params"`
	// The TLS settings for the token endpoint. The target's own `tls` does not apply to it.
	TLS *TLS `yaml:"tls"`

	ClientSecret string `yaml:"-"`
	// Endpoint has the parsed URL and the loaded TLS files.
	Endpoint Web `yaml:"-"`
}

func (o *OAuth2) check(k *checker, key string) {
	o.Endpoint.TLS = o.TLS
	o.Endpoint.Login.check(k, key)
	u, err := url.Parse(o.TokenURL)
	ok := err == nil && u.Hostname() != "" && u.User == nil && (u.Scheme == "http" || u.Scheme == "https")
	if k.need(ok, "%s.token_url: give https://HOST/PATH, without a user", key) {
		k.need(o.TLS == nil || u.Scheme == "https", "%s.tls needs https", key)
		o.Endpoint.Base = *u
	}
	k.need(o.ClientID != "" && o.ClientSecretFile != "", "%s needs client_id and client_secret_file", key)
	o.ClientSecret = k.word(key+".client_secret_file", o.ClientSecretFile)
	for _, name := range []string{"grant_type", "scope", "client_id", "client_secret"} {
		_, set := o.Params[name]
		k.need(!set, "%s.params: the connector sets %s itself", key, name)
	}
}

func (h *HTTP) checkOAuth2(k *checker) {
	if h.OAuth2 == nil {
		return
	}
	h.OAuth2.check(k, "to.http.oauth2")
	headers := slices.AppendSeq(h.Headers.Names(), maps.Keys(h.HeaderFiles))
	authorizes := func(name string) bool { return strings.EqualFold(name, "authorization") }
	k.need(h.Username+h.BearerFile == "" && h.Base.User == nil && !slices.ContainsFunc(headers, authorizes),
		"to.http.oauth2 cannot be combined with username, bearer_file or an Authorization header")
}

var extensionPattern = regexp.MustCompile(`^[a-zA-Z]+$`) // RFC 7628, 3.1

func (c *Kafka) checkOAuth2(k *checker, key string) {
	k.need(c.Username+c.PasswordFile == "", "%s.sasl: oauthbearer takes no username or password_file", key)
	if k.need(c.OAuth2 != nil, "%s.sasl: oauthbearer needs oauth2", key) {
		c.OAuth2.check(k, key+".oauth2")
	}
	for _, name := range slices.Sorted(maps.Keys(c.SASLExtensions)) {
		ok := extensionPattern.MatchString(name) && name != "auth" &&
			!strings.ContainsFunc(c.SASLExtensions[name], unicode.IsControl)
		k.need(ok, "%s.sasl_extensions: %q needs a name of letters other than auth, and one line", key, name)
	}
}
