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

// Person is who sits before a Call.
type Terminal struct {
	In       io.Reader
	Out, Err io.Writer
	Sizes    <-chan Size // of the terminal, whenever that has changed; may be nil
}

// ErrCut is returned when a call was ended from outside.
var ErrConnectionLost = errors.New("the connection to the job was cut")

// Visit makes a call at the other end of conn, for a person, and gives its exit status.
// Person.In may still be read when it returns. What comes from there is the job's word:
// it is shown, and no more.
func Exec(ctx context.Context, conn io.ReadWriteCloser, req ExecRequest, term Terminal) (status int, err error) {
	to, from := &frameEncoder{to: conn}, &frameDecoder{in: bufio.NewReader(conn)}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := to.sendJSON(frameExec, req); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrConnectionLost, err)
	}
	var typing, resizing sync.WaitGroup // the first is never waited for: a terminal is read until a key is pressed
	typing.Go(func() {
		if _, err := io.Copy(frameWriter{to, frameStdin}, term.In); err == nil {
			_ = to.send(frameStdinEOF, nil) // that the connection was cut is found out by reading
		}
	})
	resizing.Go(func() {
		for {
			select {
			case s := <-term.Sizes:
				_ = to.sendJSON(frameSize, s)
			case <-ctx.Done():
				return
			}
		}
	})
	defer resizing.Wait()
	defer cancel()
	for {
		kind, payload, err := from.next()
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
