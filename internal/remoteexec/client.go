package remoteexec

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
)

// Terminal is the client's input and output for a Request.
type Terminal struct {
	In       io.Reader
	Out, Err io.Writer
	Sizes    <-chan Size // receives each change of the terminal's size; may be nil
}

// ErrConnectionLost is returned by Run if the connection ends before the command does. If the context has ended it,
// the error also wraps that of the context.
var ErrConnectionLost = errors.New("lost the connection to the job")

// Run runs req in the job at the other end of conn, and returns the command's exit status. A goroutine may still be
// reading term.In when it returns. Data from the job is untrusted: Run only copies it to term.
func Run(ctx context.Context, conn io.ReadWriteCloser, req Request, term Terminal) (status int, err error) {
	enc, dec := NewEncoder(conn), NewDecoder(bufio.NewReader(conn))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := enc.SendJSON(FrameExec, req); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrConnectionLost, err)
	}
	var copyingInput, resizing sync.WaitGroup // copyingInput is not waited for: a terminal read blocks until a key is pressed
	copyingInput.Go(func() {
		if _, err := io.Copy(enc.Writer(FrameStdin), term.In); err == nil {
			_ = enc.Send(FrameStdinEOF, nil) // the read loop detects a broken connection
		}
	})
	resizing.Go(func() {
		for {
			select {
			case s := <-term.Sizes:
				_ = enc.SendJSON(FrameSize, s)
			case <-ctx.Done():
				return
			}
		}
	})
	defer resizing.Wait()
	defer cancel()
	for {
		kind, payload, err := dec.Next()
		if err != nil {
			return 0, fmt.Errorf("%w: %w", ErrConnectionLost, cmp.Or(ctx.Err(), err))
		}
		switch kind {
		case FrameStdout:
			_, err = term.Out.Write(payload)
		case FrameStderr:
			_, err = term.Err.Write(payload)
		case FrameExit:
			var res Exit
			if err := json.Unmarshal(payload, &res); err != nil {
				return 0, fmt.Errorf("%w: %w", ErrConnectionLost, err)
			}
			if res.Message != "" {
				return res.Status, errors.New(res.Message)
			}
			return res.Status, nil
		}
		if err != nil {
			return 0, err
		}
	}
}
