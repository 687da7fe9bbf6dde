package remoteexec

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
)

func TestRunReportsCancellation(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	conn, job := net.Pipe()
	defer job.Close()

	// Run reads the input only after it has sent the request.
	term := Terminal{In: cancelingReader(cancel), Out: io.Discard, Err: io.Discard}
	if _, err := Run(ctx, discardingConn{conn}, Request{}, term); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
}

type cancelingReader context.CancelFunc

func (cancel cancelingReader) Read([]byte) (int, error) {
	cancel()
	return 0, io.EOF
}

type discardingConn struct{ net.Conn }

func (discardingConn) Write(p []byte) (int, error) { return len(p), nil }
