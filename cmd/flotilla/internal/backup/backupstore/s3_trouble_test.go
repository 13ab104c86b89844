package backupstore

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// pipes is a listener without sockets, so that the timeouts run on the clock of synctest.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if conn, ok := <-p; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}
func (p pipes) Close() error { close(p); return nil }
func (pipes) Addr() net.Addr { return &net.TCPAddr{} }

func withService(t *testing.T, name string, serve http.HandlerFunc, test func(*testing.T, *S3)) {
	t.Run(name, func(t *testing.T) {
		clearAWS(t)
		key := fileWith(t, "key")
		synctest.Test(t, func(t *testing.T) {
			listener, server := make(pipes), &http.Server{Handler: serve}
			go func() { _ = server.Serve(listener) }()
			defer time.Sleep(time.Hour) // for the handlers that stall
			defer server.Close()
			s := must(OpenS3("s3://bucket", S3Options{
				Endpoint: "http://s3.invalid", Region: "test", AccessKeyIDFile: key, SecretAccessKeyFile: key,
			}))
			defer s.Close()
			transport := s.http.Transport.(*http.Transport)
			transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
				near, far := net.Pipe()
				listener <- far
				return near, nil
			}
			limitWrites(transport)
			s.partSize = 16 << 10
			began := time.Now()
			if test(t, s); time.Since(began) >= time.Hour {
				t.Error("a stall did not time out")
			}
		})
	})
}

func serveS3(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	w.Header().Set("ETag", `"1"`)
	switch r.Method {
	case http.MethodGet:
		_, _ = io.WriteString(w, `<?xml version="1.0"?><ListBucketResult/>`)
	case http.MethodPost:
		_, _ = io.WriteString(w, "<Result><Bucket>bucket</Bucket><UploadId>1</UploadId></Result>")
	case http.MethodDelete:
		w.WriteHeader(http.StatusNoContent)
	}
}

// useStore sends storeRequests requests, which include each kind except downloads and the cleanup.
func useStore(ctx context.Context, s *S3) error {
	for _, size := range []int{s.partSize, 2 * s.partSize} {
		u := must(s.Create(ctx, "x"))
		if _, err := u.Write(make([]byte, size)); err != nil {
			return err
		}
		if err := u.Commit(); err != nil {
			return err
		}
	}
	_, err := s.List(ctx)
	return errors.Join(err, s.Delete(ctx, "x"))
}

const storeRequests = 7

// troubleAt passes the nth request, and its repetitions for 20 seconds, to another handler.
func troubleAt(n int32, trouble http.HandlerFunc) http.HandlerFunc {
	var count atomic.Int32
	var target atomic.Value
	var until atomic.Int64
	return func(w http.ResponseWriter, r *http.Request) {
		if count.Add(1) == n+1 {
			target.Store(r.Method + r.RequestURI)
			until.Store(time.Now().Unix() + 20)
		}
		if target.Load() == r.Method+r.RequestURI && time.Now().Unix() < until.Load() {
			trouble(w, r)
		} else {
			serveS3(w, r)
		}
	}
}

func TestStatus200AloneIsNoSuccess(t *testing.T) {
	for _, page := range []string{"", "OK", "<html>maintenance</html>"} {
		for n := range int32(storeRequests) {
			withService(t, "page", troubleAt(n, func(w http.ResponseWriter, r *http.Request) {
				if _, _ = io.Copy(io.Discard, r.Body); page != "" {
					w.Header().Set("ETag", `"page"`)
				}
				_, _ = io.WriteString(w, page)
			}), func(t *testing.T, s *S3) {
				if useStore(t.Context(), s) == nil {
					t.Errorf("request %d succeeded with %q", n, page)
				}
			})
		}
	}
}

func TestRequestsOutlastBriefTrouble(t *testing.T) {
	for name, trouble := range map[string]http.HandlerFunc{
		"busy":    func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
		"closed":  func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"stalled": func(http.ResponseWriter, *http.Request) { time.Sleep(time.Hour) },
	} {
		for n := range int32(storeRequests) {
			withService(t, name, troubleAt(n, trouble), func(t *testing.T, s *S3) {
				if err := useStore(t.Context(), s); err != nil {
					t.Errorf("request %d: %v", n, err)
				}
			})
		}
	}
}

func TestDownloadResumes(t *testing.T) {
	const content = "0123456789"
	for name, want := range map[string]error{
		"closed": nil, "stalled": nil, "range ignored": nil, "replaced": ErrDownload, "stalled for good": ErrDownload,
	} {
		withService(t, name, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("ETag", `"1"`)
			switch {
			case r.Header.Get("Range") == "", name == "stalled for good":
				w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
				w.Header().Set("Content-Length", "10")
				_, _ = io.WriteString(w, content[:4])
				if w.(http.Flusher).Flush(); strings.HasPrefix(name, "stalled") {
					time.Sleep(time.Hour)
				}
				return
			case name == "range ignored":
				r.Header.Del("Range")
			case name == "replaced":
				w.Header().Set("ETag", `"2"`)
			}
			http.ServeContent(w, r, "", time.Now(), strings.NewReader(content))
		}, func(t *testing.T, s *S3) {
			body, _, err := s.Open(t.Context(), "x")
			must(0, err)
			defer body.Close()
			if got, err := io.ReadAll(body); !errors.Is(err, want) || err == nil && string(got) != content {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
}

func TestUnconfirmedUploadIsReadBack(t *testing.T) {
	for name, size := range map[string]int{"no ETag": 10, "completed twice": 20 << 10} {
		for _, stored := range []string{"a", "b"} {
			withService(t, name, func(w http.ResponseWriter, r *http.Request) {
				switch _, _ = io.Copy(io.Discard, r.Body); {
				case r.Method == http.MethodGet:
					http.ServeContent(w, r, "", time.Now(), strings.NewReader(strings.Repeat(stored, size)))
				case r.Method == http.MethodPost && r.URL.Query().Has("uploadId"):
					http.Error(w, "<Error><Code>NoSuchUpload</Code></Error>", http.StatusNotFound)
				case name != "no ETag":
					serveS3(w, r)
				}
			}, func(t *testing.T, s *S3) {
				u := must(s.Create(t.Context(), "x"))
				must(io.WriteString(u, strings.Repeat("a", size)))
				if err := u.Commit(); (err == nil) != (stored == "a") {
					t.Errorf("the service has %q: %v", stored, err)
				}
			})
		}
	}
}

func TestUnusualServices(t *testing.T) {
	for name, serve := range map[string]http.HandlerFunc{
		"slow listing": func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet {
				time.Sleep(time.Minute)
			}
			serveS3(w, r)
		},
		"deletes with 200": troubleAt(storeRequests-1, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Amz-Request-Id", "1")
		}),
		"timeout at Cloudflare": troubleAt(0, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.WriteHeader(524)
		}),
	} {
		withService(t, name, serve, func(t *testing.T, s *S3) {
			if err := useStore(t.Context(), s); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestDownloadOfAPageIsNotRetried(t *testing.T) {
	withService(t, "page", func(http.ResponseWriter, *http.Request) {}, func(t *testing.T, s *S3) {
		began := time.Now()
		if _, _, err := s.Open(t.Context(), "x"); err == nil || time.Since(began) >= retryFor {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
	})
}
