package supervise

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
)

// Terminal is the client's input and output for an ExecRequest.
type Terminal struct {
	In       io.Reader
	Out, Err io.Writer
	Sizes    <-chan Size // receives each change of the terminal's size; may be nil
}

// ErrConnectionLost is returned by Exec if the connection ends before the command does.
var ErrConnectionLost = errors.New("lost the connection to the job")

// Exec runs req in the job at the other end of conn, and returns the command's exit status. A goroutine may still be
// reading term.In when it returns. Data from the job is untrusted: Exec only copies it to term.
func Exec(ctx context.Context, conn io.ReadWriteCloser, req ExecRequest, term Terminal) (status int, err error) {
	enc, dec := &frameEncoder{out: conn}, &frameDecoder{in: bufio.NewReader(conn)}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := enc.sendJSON(frameExec, req); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrConnectionLost, err)
	}
	var copyingInput, resizing sync.WaitGroup // copyingInput is not waited for: a terminal read blocks until a key is pressed
	copyingInput.Go(func() {
		if _, err := io.Copy(frameWriter{enc, frameStdin}, term.In); err == nil {
			_ = enc.send(frameStdinEOF, nil) // the read loop detects a broken connection
		}
	})
	resizing.Go(func() {
		for {
			select {
			case s := <-term.Sizes:
				_ = enc.sendJSON(frameSize, s)
			case <-ctx.Done():
				return
			}
		}
	})
	defer resizing.Wait()
	defer cancel()
	for {
		kind, payload, err := dec.next()
		if err != nil {
			return 0, fmt.Errorf("%w: %w", ErrConnectionLost, err)
		}
		switch kind {
		case frameStdout:
			_, err = term.Out.Write(payload)
		case frameStderr:
			_, err = term.Err.Write(payload)
		case frameExit:
			var res execExit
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
