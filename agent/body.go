package agent

import (
	"errors"
	"io"
	"net/http"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	readTimeout       = 15 * time.Second // for a whole body; slower senders are disconnected
	initialBufferSize = 16 << 10
	// unchargedBodyBytes is how much of each body is not charged to the budget, so that large requests cannot crowd
	// out ordinary webhooks.
	unchargedBodyBytes = 128 << 10
	// budgetBodies is the size of the budget, in bodies of the maximum size.
	budgetBodies = 4
)

// unverifiedBody is a request body whose sender is not known yet. A signature can be checked only
// after the whole body is read, so all such bodies share one memory budget. The buffer grows as
// data arrives: a Content-Length alone reserves nothing.
type unverifiedBody struct {
	budget  *semaphore.Weighted
	charged int64
	data    []byte
}

// read reads a body of at most limit bytes. The caller must call release, also after an error.
func (b *unverifiedBody) read(w http.ResponseWriter, r *http.Request, limit int64) error {
	tooLarge := httpErrorf(http.StatusRequestEntityTooLarge, "the body is larger than %d bytes", limit)
	if r.ContentLength > limit {
		return tooLarge
	}
	// This fails only for writers without deadlines, such as a test's recorder.
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(readTimeout))
	body := http.MaxBytesReader(w, r.Body, limit)
	for {
		// The extra byte leaves room for the read that returns io.EOF.
		if len(b.data) == cap(b.data) && !b.grow(limit+1) {
			return httpErrorf(http.StatusServiceUnavailable, "too many large webhooks are in progress; retry later")
		}
		n, err := body.Read(b.data[len(b.data):cap(b.data)])
		b.data = b.data[:len(b.data)+n]
		var exceeded *http.MaxBytesError
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.As(err, &exceeded):
			return tooLarge
		case err != nil:
			return httpErrorf(http.StatusBadRequest, "cannot read the body: %v", err)
		}
	}
}

// grow doubles the buffer, up to limit bytes. It returns false if the budget is exhausted.
// It does not wait, because requests that each hold a part of the budget could deadlock.
func (b *unverifiedBody) grow(limit int64) bool {
	size := min(max(2*int64(cap(b.data)), initialBufferSize), limit)
	if more := size - unchargedBodyBytes - b.charged; more > 0 {
		if !b.budget.TryAcquire(more) {
			return false
		}
		b.charged += more
	}
	b.data = append(make([]byte, 0, size), b.data...)
	return true
}

// release returns the body's share of the budget. The data stays valid.
func (b *unverifiedBody) release() { b.budget.Release(b.charged) }
