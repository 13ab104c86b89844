package backupstore

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// clearAWS keeps the developer's own AWS settings out of a test.
func clearAWS(t *testing.T) {
	for _, kv := range os.Environ() {
		if name, _, _ := strings.Cut(kv, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
}

func fileWith(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "key")
	must(0, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// serveCredentials is a token service, a container's credentials endpoint, and an S3 service that rejects
// every request and quotes its signature.
func serveCredentials(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == "/sts" && r.PostFormValue("WebIdentityToken") == "jwt":
		_, _ = io.WriteString(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>web</AccessKeyId><SecretAccessKey>s</SecretAccessKey>
<Expiration>2099-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult>
</AssumeRoleWithWebIdentityResponse>`)
	case r.URL.Path == "/role":
		_, _ = io.WriteString(w, `{"AccessKeyId":"role","SecretAccessKey":"s","Expiration":"2099-01-01T00:00:00Z"}`)
	default:
		w.WriteHeader(http.StatusForbidden)
		_, _ = fmt.Fprintf(w, "<Error><Code>AccessDenied</Code><Message>%s token=%s</Message></Error>",
			r.Header.Get("Authorization"), r.Header.Get("X-Amz-Security-Token"))
	}
}

func TestCredentialSources(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(serveCredentials))
	defer service.Close()
	keys := map[string]string{"AWS_ACCESS_KEY_ID": "env", "AWS_SECRET_ACCESS_KEY": "s", "AWS_SESSION_TOKEN": "session-token"}
	token := map[string]string{"AWS_WEB_IDENTITY_TOKEN_FILE": fileWith(t, "jwt")}
	for _, tc := range []struct {
		opt  S3Options
		env  map[string]string
		want string
	}{
		{S3Options{}, keys, "Credential=env/"},
		{S3Options{}, keys, "token=***"},
		{S3Options{AccessKeyIDFile: fileWith(t, "file\n"), SecretAccessKeyFile: fileWith(t, "s\n")}, keys, "Credential=file/"},
		{S3Options{}, token, "access_key_id_file: not set"},
		{S3Options{Credentials: "web_identity", STSEndpoint: service.URL + "/sts"}, token, "Credential=web/"},
		{S3Options{Credentials: "web_identity"}, token, "sts_endpoint: "},
		{S3Options{Credentials: "instance_role"}, keys, "Credential=role/"},
	} {
		t.Run(tc.want, func(t *testing.T) {
			clearAWS(t)
			// With this variable the library asks the mock, whatever goes wrong, and never a metadata service.
			t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", service.URL+"/role")
			for name, value := range tc.env {
				t.Setenv(name, value)
			}
			tc.opt.Endpoint, tc.opt.Region = service.URL, "test"
			s, err := OpenS3("s3://bucket", tc.opt)
			if err == nil {
				defer s.Close()
				_, err = s.List(t.Context())
			}
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v", err)
			}
		})
	}
}

// TestCancelledUploadIsAborted: an upload holds one part at a time, and is aborted, not completed, when its
// context is cancelled.
func TestCancelledUploadIsAborted(t *testing.T) {
	var mu sync.Mutex
	var requests []string
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		requests = append(requests, r.Method+string(must(io.ReadAll(r.Body))))
		switch r.Method {
		case http.MethodPost:
			_, _ = io.WriteString(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
		case http.MethodPut:
			w.Header().Set("ETag", `"1"`)
		case http.MethodDelete:
			w.WriteHeader(http.StatusNoContent)
		}
	}))
	defer service.Close()
	clearAWS(t)
	key := fileWith(t, "key")
	s := must(OpenS3("s3://bucket", S3Options{Endpoint: service.URL, Region: "test", AccessKeyIDFile: key, SecretAccessKeyFile: key}))
	defer s.Close()
	s.partSize = 4
	ctx, cancel := context.WithCancel(t.Context())
	u := must(s.Create(ctx, "x"))
	must(u.Write([]byte("aaaabbbbc")))
	cancel()
	if u.Commit() == nil {
		t.Error("a cancelled upload was completed")
	}
	u.Abort()
	mu.Lock()
	defer mu.Unlock()
	if got := strings.Join(requests, " "); got != "POST PUTaaaa PUTbbbb DELETE" {
		t.Errorf("requests: %s", got)
	}
}

// TestServerSideEncryptionHeaders: only the request that creates an object or an upload may have the headers.
func TestServerSideEncryptionHeaders(t *testing.T) {
	clearAWS(t)
	key := fileWith(t, "key")
	for _, tc := range []struct{ sse, kmsKey, want string }{
		{"none", "", ""}, {"s3", "", "AES256"}, {"kms", "", "aws:kms"}, {"kms", "/key", "aws:kms/key"},
	} {
		service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			want, reply := tc.want, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>"
			if r.URL.Query().Has("uploadId") {
				want, reply = "", "<CompleteMultipartUploadResult><Bucket>bucket</Bucket></CompleteMultipartUploadResult>"
			}
			const header = "X-Amz-Server-Side-Encryption"
			if got := r.Header.Get(header) + r.Header.Get(header+"-Aws-Kms-Key-Id"); got != want {
				t.Errorf("%s %s: got %q, want %q", r.Method, r.URL, got, want)
			}
			if w.Header().Set("ETag", `"1"`); r.Method == http.MethodPost {
				_, _ = io.WriteString(w, reply)
			}
		}))
		t.Cleanup(service.Close)
		s := must(OpenS3("s3://bucket", S3Options{
			Endpoint: service.URL, Region: "test", AccessKeyIDFile: key, SecretAccessKeyFile: key, SSE: tc.sse, SSEKMSKeyID: tc.kmsKey,
		}))
		t.Cleanup(s.Close)
		s.partSize = 4
		for _, content := range []string{"one", "three parts"} {
			u := must(s.Create(t.Context(), "x"))
			must(io.WriteString(u, content))
			must(0, u.Commit())
		}
	}
}
