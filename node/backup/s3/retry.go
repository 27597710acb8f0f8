package s3

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/selvedge-db/selvedge/internal/backoff"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/node/backup"
)

const (
	// retryPeriod is how long one read is retried, from its first failure.
	retryPeriod = 10 * time.Minute
	// reportInterval limits the reports of all concurrent reads together.
	reportInterval = 10 * time.Second
)

// retrier holds the clock and the progress reports of retried reads.
type retrier struct {
	clock   env.Clock
	onRetry func(cause error, left time.Duration)

	mu         sync.Mutex
	nextReport time.Duration // monotonic time
}

// RetryReads makes Get and List retry transient failures for minutes. It is for callers without a retry loop of their own, and must
// precede the first request. onRetry, if not nil, receives some of the failures, one at a time, with the time left until that read fails.
func (b *Bucket) RetryReads(clock env.Clock, onRetry func(cause error, left time.Duration)) {
	b.retrier = &retrier{clock: clock, onRetry: onRetry, nextReport: clock.Monotonic()}
}

func (r *retrier) report(cause error, left time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := r.clock.Monotonic(); r.onRetry != nil && now >= r.nextReport {
		r.nextReport = now + reportInterval
		r.onRetry(cause, left)
	}
}

func (b *Bucket) retry(ctx context.Context, read func() error) error {
	r, err := b.retrier, read()
	if r == nil {
		return err
	}
	policy, deadline := backoff.Policy{Min: time.Second, Max: 15 * time.Second}, r.clock.Monotonic()+retryPeriod
	for failures := 1; err != nil && ctx.Err() == nil && b.isTransient(err); failures++ {
		left := deadline - r.clock.Monotonic()
		if left <= 0 {
			return fmt.Errorf("the object store has failed for %v: %w", retryPeriod, err)
		}
		r.report(err, left)
		if err := env.Sleep(ctx, r.clock, min(policy.Delay(failures), left)); err != nil {
			return err
		}
		err = read()
	}
	return err
}

// isTransient reports whether a failure may end by itself. A network error counts only after the object store has answered once, so
// that a mistyped endpoint fails at once.
func (b *Bucket) isTransient(err error) bool {
	var response minio.ErrorResponse
	var certificate *tls.CertificateVerificationError
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, backup.ErrArchived), errors.As(err, &certificate):
		return false
	case !errors.As(err, &response):
		return b.answered.Load()
	}
	switch response.StatusCode {
	case http.StatusRequestTimeout, http.StatusTooManyRequests:
		return true
	case http.StatusNotImplemented:
		return false
	}
	return response.StatusCode >= http.StatusInternalServerError || response.Code == "RequestTimeout"
}
