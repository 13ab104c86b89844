package harness

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// The keys that an S3 accepts, and its one bucket.
const (
	S3AccessKey = "test-access-key"
	S3SecretKey = "test-secret-key"
	S3Bucket    = "backups"
)

// S3 is a SeaweedFS server on loopback.
type S3 struct {
	// URL is its endpoint, which uses TLS. CA is the file with the certificate that verifies it.
	URL, CA string
	// Stop kills the server.
	Stop func()
}

// StartS3 runs SeaweedFS until the test ends, and returns when it can store objects.
func StartS3(t *testing.T) *S3 {
	t.Helper()
	bin, err := exec.LookPath("weed")
	if err != nil {
		Need(t, fmt.Errorf("weed is not installed (conda-forge package seaweedfs): %w", err))
	}
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	WriteCertificate(t, in("ca.pem"), in("s3.pem"), in("s3.key"))
	users := fmt.Sprintf(`{"identities": [{"name": "test", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": %q, "secretKey": %q}]}]}`, S3AccessKey, S3SecretKey)
	if err := os.WriteFile(in("s3.json"), []byte(users), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{
		"server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none",
		"-master.volumeSizeLimitMB=64", "-volume.max=32", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock",
		"-s3", "-s3.config=s3.json", "-s3.cert.file=s3.pem", "-s3.key.file=s3.key", "-s3.port.iceberg=0",
		"-s3.localSocket=s3.sock",
	}
	port := map[string]int{}
	for _, server := range []string{"master", "volume", "filer", "s3"} {
		for _, flag := range []string{server + ".port", server + ".port.grpc"} {
			if port[flag], err = FreePort(); err != nil {
				t.Fatal(err)
			}
			args = append(args, fmt.Sprintf("-%s=%d", flag, port[flag]))
		}
	}
	var log Output
	cmd := exec.Command(bin, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, []string{"HOME=" + dir, "TMPDIR=" + dir}, &log, &log
	cmd.Env = append(cmd.Env, "WEED_MASTER_VOLUME_GROWTH_COPY_1=1") // by default, the first write waits for seven volumes
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	s := &S3{URL: fmt.Sprintf("https://127.0.0.1:%d", port["s3.port"]), CA: in("ca.pem")}
	s.Stop = sync.OnceFunc(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	t.Cleanup(func() {
		if s.Stop(); t.Failed() {
			text := log.String()
			t.Logf("weed: %s", text[max(0, len(text)-3000):])
		}
	})
	// Writing a file through the filer creates the bucket, and shows that the volume server is ready.
	probe := fmt.Sprintf("http://127.0.0.1:%d/buckets/%s/probe", port["filer.port"], S3Bucket)
	WaitSlowly(t, Patience, "SeaweedFS to store a file", func(ctx context.Context) error {
		return expectStatus(ctx, http.MethodPut, probe, strings.NewReader("probe"), http.StatusCreated)
	})
	// A TLS port answers plain HTTP with status 400.
	WaitSlowly(t, Patience, "the S3 port", func(ctx context.Context) error {
		return expectStatus(ctx, http.MethodGet, strings.Replace(s.URL, "https", "http", 1), nil, http.StatusBadRequest)
	})
	return s
}

func expectStatus(ctx context.Context, method, url string, body io.Reader, want int) error {
	req, err := http.NewRequestWithContext(ctx, method, url, body)
	if err != nil {
		return err
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != want {
		return fmt.Errorf("%s %s: %s", method, url, resp.Status)
	}
	return nil
}
