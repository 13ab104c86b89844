package backupstore

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	// retryFor is how long a request is repeated after its first temporary failure.
	retryFor = time.Minute
	// redialFor is shorter, because a wrong endpoint looks the same as a service that restarts.
	redialFor = 20 * time.Second
	// firstPause and maxPause bound the delay between two attempts.
	firstPause, maxPause = 200 * time.Millisecond, 5 * time.Second
)

// retry repeats a request while it fails temporarily. The library's own retries count attempts instead of time, and
// do not cover the body of a response.
func retry(ctx context.Context, request func() error) error {
	err := request()
	for began, pause := time.Now(), firstPause; time.Since(began) < patience(err); pause = min(2*pause, maxPause) {
		select {
		case <-ctx.Done():
			return err
		case <-time.After(pause/2 + rand.N(pause/2)):
		}
		next := request()
		if next != nil && ctx.Err() != nil {
			break // the previous error has the cause
		}
		err = next
	}
	return err
}

// patience returns how long an error is worth retrying.
func patience(err error) time.Duration {
	reply := minio.ToErrorResponse(err)
	op, _ := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, errNotS3), errors.Is(err, http.ErrSchemeMismatch),
		errors.As(err, new(*tls.CertificateVerificationError)):
		return 0
	case op != nil && op.Op == "dial":
		return redialFor
	case errors.As(err, new(net.Error)), errors.Is(err, errStalled), errors.Is(err, io.ErrUnexpectedEOF),
		slices.Contains([]int{408, 429, 499, 500, 502, 503, 504, 520, 521, 522, 523, 524}, reply.StatusCode),
		slices.Contains([]string{"SlowDown", "Throttling", "RequestTimeout", "InternalError"}, reply.Code):
		return retryFor
	default:
		return 0
	}
}
