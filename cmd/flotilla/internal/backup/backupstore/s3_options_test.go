package backupstore

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"
)

// TestRequestsGoToTheConfiguredEndpoint checks the host and the region of a signed URL. It opens no connection.
func TestRequestsGoToTheConfiguredEndpoint(t *testing.T) {
	clearAWS(t)
	t.Setenv("AWS_REGION", "us-west-2")
	key := fileWith(t, "key")
	for _, tc := range []struct{ endpoint, region, wantHost, wantRegion string }{
		{"s3.us-west-2.amazonaws.com", "", "bucket.s3.us-west-2.amazonaws.com", "us-west-2"},
		{"s3.eu-central-1.amazonaws.com", "", "bucket.s3.eu-central-1.amazonaws.com", "eu-central-1"},
		{"s3.dualstack.eu-west-1.amazonaws.com", "", "bucket.s3.dualstack.eu-west-1.amazonaws.com", "eu-west-1"},
		{"s3.example.net", "", "s3.example.net", "us-west-2"},
		{"s3.example.net", "auto", "s3.example.net", "auto"},
	} {
		s := must(OpenS3("s3://bucket", S3Options{
			Endpoint: "https://" + tc.endpoint, Region: tc.region, AccessKeyIDFile: key, SecretAccessKeyFile: key,
		}))
		s.http.Transport.(*http.Transport).DialContext = func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New("this test must not connect")
		}
		u := must(s.core.PresignedGetObject(t.Context(), "bucket", "x", time.Minute, nil))
		scope := u.Query().Get("X-Amz-Credential")
		if u.Host != tc.wantHost || !strings.Contains(scope, "/"+tc.wantRegion+"/") {
			t.Errorf("%+v: the request goes to %s, signed for %s", tc, u.Host, scope)
		}
	}
}
