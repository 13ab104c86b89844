package external

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

// eventAuthorizerFailed is the log event of a request that decides nothing.
const eventAuthorizerFailed = "authorizer.failed"

// Authorizer calls an HTTP service about publishes and subscriptions. It reads the responses of services that were
// written for EMQX.
type Authorizer struct {
	cfg      HookConfig
	tenants  []string
	service  *service
	template *template
	notices  notices
}

var _ authorizer.Service = (*Authorizer)(nil)

// NewAuthorizer checks a configuration, of which it ignores Cache, Stale, Prefix and Tenant. tenants are the
// names of the tenants that it serves: none means the default tenant, and "*" all. Its errors begin with the key
// that is wrong.
func NewAuthorizer(cfg HookConfig, tenants []string) (*Authorizer, error) {
	s, err := newService(cfg.URL, cfg.Roots)
	if err != nil {
		return nil, fmt.Errorf("url: %w", err)
	}
	for _, name := range tenants {
		if err := auth.CheckTenantName(name); err != nil && name != "*" && name != command.DefaultTenant {
			return nil, fmt.Errorf("tenants: %w", err)
		}
	}
	if len(tenants) == 0 {
		tenants = []string{command.DefaultTenant}
	}
	several := len(tenants) > 1 || tenants[0] == "*"
	fields := []string{"username", "clientid", "action", "topic"}
	if several {
		fields = append(fields, "tenant")
	}
	t, err := parseTemplate(&cfg, s.url, fields, questionValues(authorizer.Client{}, authorizer.Question{}))
	switch {
	case err != nil:
		return nil, err
	case !t.sends("${topic}"):
		return nil, errors.New("body: no field contains ${topic}, so the service cannot tell topics apart")
	case several && !t.sends("${tenant}") && !t.sends("${client_attrs.tns}"):
		return nil, errors.New("body: no field contains ${tenant}, so a user would get the permissions of its " +
			"namesake in another tenant")
	}
	cfg.Timeout = cmp.Or(cfg.Timeout, 2*time.Second)
	return &Authorizer{cfg: cfg, tenants: tenants, service: s, template: t}, nil
}

// questionValues returns each placeholder, followed by its value.
func questionValues(c authorizer.Client, q authorizer.Question) []string {
	action, access, tenant := "subscribe", "1", command.TenantName(c.Tenant)
	if q.Publish {
		action, access = "publish", "2"
	}
	return []string{
		"${username}", c.Username, "${clientid}", c.ClientID, "${action}", action, "${access}", access,
		"${topic}", q.Topic, "${qos}", strconv.Itoa(int(q.QoS)), "${retain}", strconv.FormatBool(q.Retain),
		"${tenant}", tenant, "${client_attrs.tns}", tenant, "${peerhost}", c.Host, "${peerport}", c.Port,
		"${listener}", c.Listener, "${proto_name}", c.Protocol, "${mountpoint}", "", "${zone}", "default",
		"${cert_common_name}", c.CommonName, "${cert_subject}", c.Subject, "${cert_subject_emqx}", emqxSubject([]byte(c.RawSubject)),
	}
}

// Run logs to lg, and closes the connections to the service when ctx ends.
func (a *Authorizer) Run(ctx context.Context, lg *zap.Logger) {
	a.notices.setLogger(lg.With(zap.String("service", a.service.url.Host)))
	<-ctx.Done()
	a.service.client.CloseIdleConnections()
}

// Serves implements authorizer.Service.
func (a *Authorizer) Serves(tenant string) bool {
	return slices.Contains(a.tenants, "*") || slices.Contains(a.tenants, command.TenantName(tenant))
}

// Reduce implements authorizer.Service.
func (a *Authorizer) Reduce(c authorizer.Client) authorizer.Client {
	for placeholder, value := range map[string]*string{
		"${peerhost}": &c.Host, "${peerport}": &c.Port, "${listener}": &c.Listener, "${proto_name}": &c.Protocol,
		"${cert_common_name}": &c.CommonName, "${cert_subject}": &c.Subject, "${cert_subject_emqx}": &c.RawSubject,
	} {
		if !a.template.sends(placeholder) {
			*value = ""
		}
	}
	return c
}

// Decide implements authorizer.Service.
func (a *Authorizer) Decide(ctx context.Context, c authorizer.Client, q authorizer.Question) (authorizer.Result, error) {
	// In the path, the slashes of a topic are escaped, but a server may decode them into further segments.
	path := strings.ReplaceAll(a.template.path, "${topic}", "${topic}"+strings.Repeat("/${topic}", strings.Count(q.Topic, "/")))
	req, err := a.template.render(questionValues(c, q), path)
	if err != nil {
		a.notices.warn(eventAuthorizerFailed, c.Username, "denied without a request to the authorizer: a name or a "+
			"topic does not fit into its URL or headers", zap.String("topic", q.Topic))
		return authorizer.Deny, nil
	}
	result := authorizer.Unknown
	resp, err := a.service.ask(ctx, &a.cfg, req)
	if err == nil {
		result, err = a.judge(resp, c.Username)
	}
	if err == nil {
		return result, nil
	}
	if ctx.Err() == nil {
		a.notices.warn(eventAuthorizerFailed, c.Username, "a request to the authorizer failed", zap.Error(err))
	}
	return authorizer.Unknown, fmt.Errorf("the authorizer failed: %w", err)
}

// judge reads a response. Unlike in EMQX, a response that may come from a proxy or from a mistake in the
// configuration is a failure, because Ignore would either allow everything or remove subscriptions.
func (a *Authorizer) judge(r response, user string) (authorizer.Result, error) {
	word, object, err := readResult(r)
	status, emqx4 := r.status, a.cfg.StatusDecides
	switch {
	case status/100 != 2 && status/100 != 4, status == http.StatusRequestTimeout, status == http.StatusTooManyRequests:
	case strings.HasPrefix(strings.ToLower(word), "deny"):
		return authorizer.Deny, nil
	case word == "ignore" && (status == http.StatusOK || !emqx4):
		return authorizer.Ignore, nil
	case status == http.StatusOK && err != nil:
		return authorizer.Unknown, err
	case status == http.StatusOK && (object != nil && word == "allow" || emqx4 && (object == nil || word == "")),
		status == http.StatusNoContent && !emqx4:
		return authorizer.Allow, nil
	case status == http.StatusOK && object == nil:
		return authorizer.Unknown, errors.New("it responded with status 200 and no result; a service for EMQX 4 " +
			"needs response: emqx4")
	case status == http.StatusUnauthorized && !emqx4:
		return authorizer.Unknown, errors.New("it responded with status 401 (check authorization_file)")
	case status == http.StatusNotFound, status == http.StatusMethodNotAllowed, status == http.StatusUnsupportedMediaType:
		return authorizer.Unknown, fmt.Errorf("it responded with status %d (check url, method and headers)", status)
	case (status > http.StatusNotFound || !emqx4) && isHTML(r.body):
	case emqx4:
		return authorizer.Deny, nil
	default:
		a.notices.warn(eventIgnored, user, fmt.Sprintf("the authorizer responded with status %d and no valid result, "+
			"so the ACL's default decides, but removes no subscription", status))
		return authorizer.Unclear, nil
	}
	return authorizer.Unknown, fmt.Errorf("it responded with status %d", status)
}
