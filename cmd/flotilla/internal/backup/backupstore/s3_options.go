package backupstore

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/flotilla-mqtt/flotilla/internal/lib/outbound"
	"github.com/flotilla-mqtt/flotilla/internal/lib/pemfile"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

const (
	s3Scheme = "s3://"
	// s3Attempts is how often the library sends a request within one attempt of retry. It needs the second
	// to follow a bucket to its region.
	s3Attempts = 2
	// responseTimeout bounds the wait for the headers of a response, after the request has been sent.
	responseTimeout = 2 * time.Minute
	// credentialsTimeout bounds a request for temporary credentials.
	credentialsTimeout = 10 * time.Second
	maxKeyFile         = 4 << 10
)

// S3Options say how to reach an S3 service. They are the keys below backup.s3, and contain no secrets.
type S3Options struct {
	Endpoint, Region, Addressing, CA     string
	Credentials, STSEndpoint             string
	AccessKeyIDFile, SecretAccessKeyFile string
	SSE, SSEKMSKeyID                     string
}

// OptionError is an invalid or missing option.
type OptionError struct {
	Key string // the name below backup.s3 or backup.encryption, such as sts_endpoint
	Err error
}

// Error implements error.
func (e *OptionError) Error() string { return e.Key + ": " + e.Err.Error() }

// Unwrap returns the reason.
func (e *OptionError) Unwrap() error { return e.Err }

func badOption(key, format string, args ...any) error {
	return &OptionError{Key: key, Err: fmt.Errorf(format, args...)}
}

// ParseS3 splits s3://BUCKET/KEY. Its errors do not repeat the URL, in case somebody has put a secret in it.
func ParseS3(target string) (bucket, key string, err error) {
	if !IsS3(target) {
		return "", "", errors.New("an S3 URL starts with s3://")
	}
	bucket, key, _ = strings.Cut(target[len(s3Scheme):], "/")
	if strings.ContainsAny(bucket, "@:") || strings.Contains(key, "?") {
		return "", "", errors.New("an S3 URL has the form s3://BUCKET/KEY, without credentials, host or query")
	}
	if err := s3utils.CheckValidBucketName(bucket); err != nil {
		return "", "", fmt.Errorf("invalid S3 URL: %w", err)
	}
	return bucket, key, nil
}

// OpenS3 returns the store at s3://BUCKET/PREFIX. It reads the files that the options name, and sends no
// request.
func OpenS3(target string, o S3Options) (*S3, error) {
	bucket, prefix, err := ParseS3(target)
	if err != nil {
		return nil, err
	}
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	endpoint, err := o.endpoint()
	if err != nil {
		return nil, err
	}
	lookup, ok := map[string]minio.BucketLookupType{
		"": minio.BucketLookupAuto, "auto": minio.BucketLookupAuto,
		"path": minio.BucketLookupPath, "virtual": minio.BucketLookupDNS,
	}[o.Addressing]
	if !ok {
		return nil, badOption("addressing", "%q is not one of auto, path, virtual", o.Addressing)
	}
	client, err := o.httpClient(endpoint)
	if err != nil {
		return nil, err
	}
	s := &S3{bucket: bucket, prefix: prefix, http: client, partSize: partSize}
	if s.sse, err = o.serverSideEncryption(); err != nil {
		return nil, err
	}
	creds, err := s.credentials(&o)
	if err != nil {
		return nil, err
	}
	// For AWS the library derives the host from the region. AWS_REGION often names the region of this machine,
	// so it must not override an endpoint in another one.
	region := cmp.Or(o.Region, s3utils.GetRegionFromURL(*endpoint), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
	s.core, err = minio.NewCore(endpoint.Host, &minio.Options{
		Creds: creds, Secure: endpoint.Scheme == "https", Transport: s3Transport{client}, BucketLookup: lookup,
		Region: region, MaxRetries: s3Attempts,
	})
	if err != nil {
		return nil, badOption("endpoint", "%w", err)
	}
	// By default the library replaces an AWS host with its dual-stack name, which bypasses VPC endpoints and is
	// not what firewalls allow.
	s.core.SetS3EnableDualstack(strings.Contains(endpoint.Hostname(), "dualstack."))
	return s, nil
}

func (o *S3Options) serverSideEncryption() (encrypt.ServerSide, error) {
	switch {
	case o.SSE == "kms":
		return encrypt.NewSSEKMS(o.SSEKMSKeyID, nil)
	case o.SSEKMSKeyID != "":
		return nil, badOption("sse_kms_key_id", "has no effect unless sse is kms")
	case o.SSE == "s3":
		return encrypt.NewSSE(), nil
	case o.SSE == "" || o.SSE == "none":
		return nil, nil
	}
	return nil, badOption("sse", "%q is not one of none, s3, kms", o.SSE)
}

// EndpointFromEnv returns the service that the AWS variables name, or "".
func EndpointFromEnv() string {
	return cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"))
}

// endpoint has no default, so that keys and data go only to a service that the operator has named.
func (o *S3Options) endpoint() (*url.URL, error) {
	text := cmp.Or(o.Endpoint, EndpointFromEnv())
	if text == "" {
		return nil, badOption("endpoint", "not set: give the URL of the service, such as "+
			"https://s3.eu-central-1.amazonaws.com, here or in AWS_ENDPOINT_URL")
	}
	u, err := outbound.ParseURL(text)
	if err != nil {
		return nil, badOption("endpoint", "%w", err)
	}
	if strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
		return nil, badOption("endpoint", "the URL must have no path or query: the bucket belongs in the s3:// URL")
	}
	return u, nil
}

func (o *S3Options) httpClient(endpoint *url.URL) (*http.Client, error) {
	var roots *x509.CertPool
	if o.CA != "" {
		if endpoint.Scheme != "https" {
			return nil, badOption("ca", "has no effect, because the endpoint does not use https")
		}
		var err error
		if roots, err = pemfile.ReadPool(o.CA); err != nil {
			return nil, badOption("ca", "%w", err)
		}
	}
	client := outbound.NewClient(roots)
	if t, ok := client.Transport.(*http.Transport); ok {
		t.ResponseHeaderTimeout, t.DisableCompression = responseTimeout, true
		limitWrites(t)
	}
	return client, nil
}

// credentials uses exactly the source that the options name. It never falls back to a metadata service.
func (s *S3) credentials(o *S3Options) (*credentials.Credentials, error) {
	kind := cmp.Or(o.Credentials, "static")
	switch {
	case kind != "web_identity" && o.STSEndpoint != "":
		return nil, badOption("sts_endpoint", "has no effect unless the credentials are web_identity")
	case kind != "static" && o.AccessKeyIDFile+o.SecretAccessKeyFile != "":
		return nil, badOption("credentials", "%s does not use key files", kind)
	}
	tokenFile := os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE")
	switch kind {
	case "static":
		id, err := readKey("access_key_id_file", o.AccessKeyIDFile, "AWS_ACCESS_KEY_ID")
		if err != nil {
			return nil, err
		}
		secret, err := readKey("secret_access_key_file", o.SecretAccessKeyFile, "AWS_SECRET_ACCESS_KEY")
		if err != nil {
			return nil, err
		}
		token := ""
		if o.SecretAccessKeyFile == "" {
			token = os.Getenv("AWS_SESSION_TOKEN")
		}
		s.secrets = []string{secret, token, id}
		return credentials.NewStaticV4(id, secret, token), nil
	case "web_identity":
		if _, err := outbound.ParseURL(o.STSEndpoint); err != nil {
			return nil, badOption("sts_endpoint", "web_identity needs the token service: %w", err)
		}
		if tokenFile == "" {
			return nil, badOption("credentials", "web_identity needs the variable AWS_WEB_IDENTITY_TOKEN_FILE")
		}
		client := &http.Client{Transport: s.http.Transport, CheckRedirect: s.http.CheckRedirect, Timeout: credentialsTimeout}
		return credentials.New(&credentials.IAM{Client: client, Endpoint: o.STSEndpoint}), nil
	case "instance_role":
		if tokenFile != "" { // the library would prefer the token, and send it to AWS
			return nil, badOption("credentials", "AWS_WEB_IDENTITY_TOKEN_FILE is set: use web_identity, or unset it")
		}
		// Metadata services have link-local addresses, which s.http refuses.
		client := &http.Client{
			Transport: &http.Transport{DisableKeepAlives: true}, CheckRedirect: s.http.CheckRedirect, Timeout: credentialsTimeout,
		}
		return credentials.New(&credentials.IAM{Client: client}), nil
	}
	return nil, badOption("credentials", "%q is not one of static, web_identity, instance_role", kind)
}

// readKey returns the key in a file or, if no file is named, in an environment variable.
func readKey(option, file, variable string) (string, error) {
	if file == "" {
		if key := strings.TrimSpace(os.Getenv(variable)); key != "" {
			return key, nil
		}
		return "", badOption(option, "not set, and neither is %s", variable)
	}
	text, err := textfile.Read(file, maxKeyFile)
	if err != nil {
		return "", badOption(option, "%w", err)
	}
	key, err := textfile.Word(text)
	if err != nil {
		return "", badOption(option, "%s: %w", file, err)
	}
	return key, nil
}
