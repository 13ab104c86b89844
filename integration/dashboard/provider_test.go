package dashboard

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// provider is npm's oidc-provider, as browser/provider.js configures it. That script reads the exported fields.
type provider struct {
	Issuer    string   `json:"issuer"`
	Redirects []string `json:"redirects"`
	Ledger    string   `json:"ledger"`

	stop func()
}

// newProvider chooses the address, which the nodes need before the provider can learn theirs.
func newProvider(t *testing.T) *provider {
	t.Helper()
	if _, err := os.Stat("browser/node_modules/oidc-provider"); err != nil {
		harness.Need(t, fmt.Errorf("this needs npm ci in integration/dashboard/browser: %w", err))
	}
	return &provider{Issuer: "http://" + freeAddr(t), Ledger: filepath.Join(t.TempDir(), "ledger")}
}

// start runs the provider until stop is called or the test ends.
func (p *provider) start(t *testing.T) {
	t.Helper()
	settings, err := json.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "node", "browser/provider.js")
	cmd.Env = append(os.Environ(), "PROVIDER="+string(settings))
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p.stop = sync.OnceFunc(func() {
		_ = cmd.Process.Kill() // fails only if the context has killed it
		_ = cmd.Wait()
	})
	t.Cleanup(p.stop)
	waitStatus(t, p.Issuer+"/jwks", http.StatusOK)
}

// token returns a machine's access token for an audience. Its group is that of the administrators.
func (p *provider) token(t *testing.T, audience string, expired bool) string {
	t.Helper()
	form := url.Values{"grant_type": {"client_credentials"}, "resource": {"urn:" + audience}}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, p.Issuer+"/token", strings.NewReader(form.Encode()))
	if err != nil {
		t.Fatal(err)
	}
	req.SetBasicAuth("pipeline", "pipeline")
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if expired {
		req.Header.Set("X-Expired", "yes")
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	var answer struct {
		Token string `json:"access_token"`
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil || answer.Token == "" {
		t.Fatalf("no token for %s: %s, %v", audience, resp.Status, err)
	}
	return answer.Token
}

// secrets returns all codes and tokens that the provider has issued. Of a JWT it returns the signature, without
// which the rest is useless.
func (p *provider) secrets(t *testing.T) []string {
	t.Helper()
	ledger, err := os.ReadFile(p.Ledger)
	if err != nil {
		t.Fatal(err)
	}
	secrets := strings.Fields(string(ledger))
	for i, s := range secrets {
		secrets[i] = s[strings.LastIndexByte(s, '.')+1:]
	}
	return secrets
}
