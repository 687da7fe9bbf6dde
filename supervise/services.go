package supervise

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// awaitServices waits until every service accepts connections or times out, and returns their errors.
func (r *run) awaitServices(ctx context.Context) error {
	if len(r.task.Services) == 0 {
		return nil
	}
	errs := make([]error, len(r.task.Services))
	var dialing sync.WaitGroup
	for i, s := range r.task.Services {
		dialing.Go(func() {
			if errs[i] = s.await(ctx); errs[i] == nil {
				r.log.Printf("service %s accepts connections on port %d", s.Name, s.Port)
			}
		})
	}
	dialing.Wait()
	return errors.Join(errs...)
}

// await dials the service until it accepts a connection or its timeout expires.
func (s Service) await(ctx context.Context) error {
	timeout := s.Timeout
	if timeout <= 0 {
		timeout = DefaultReadyTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var lastErr error
	for {
		dialer := net.Dialer{Timeout: 5 * time.Second}
		conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(s.Name, strconv.Itoa(s.Port)))
		if err == nil {
			_ = conn.Close()
			return nil
		}
		if netErr := net.Error(nil); lastErr == nil || !errors.As(err, &netErr) || !netErr.Timeout() {
			lastErr = err // prefer an error that is more specific than a timeout
		}
		if !backoff.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("service %s did not accept connections on port %d within %s: %w", s.Name, s.Port, timeout, lastErr)
		}
	}
}
