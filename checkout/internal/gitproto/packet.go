package gitproto

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
)

// A packet starts with its total length as four hexadecimal digits. Two lengths have a special meaning.
const (
	lengthSize      = 4
	flushPacket     = "0000" // ends a message
	delimiterPacket = "0001" // ends a section
)

var (
	errEndOfSection = errors.New("unexpected end of a section") // a flush or delimiter packet
	errFromServer   = errors.New("the server reported an error")
)

func writeLine(to *bytes.Buffer, line string) {
	fmt.Fprintf(to, "%04x%s\n", lengthSize+len(line)+1, line)
}

// response reads the packets of an HTTP response.
type response struct {
	body    io.ReadCloser
	cancel  context.CancelCauseFunc // aborts the request
	stall   *time.Timer             // calls cancel; it runs only while the reader waits for the server
	timeout time.Duration

	minProgress int           // bytes that must arrive within timeout
	progress    int           // bytes that have arrived since the timeout last restarted
	waited      time.Duration // the time spent waiting for them

	in      *bufio.Reader
	flushed bool // the last packet has been read
}

// Read implements io.Reader for r.in.
func (r *response) Read(p []byte) (int, error) {
	start := time.Now()
	r.stall.Reset(r.timeout - r.waited)
	n, err := r.body.Read(p)
	r.stall.Stop()
	r.progress, r.waited = r.progress+n, r.waited+time.Since(start)
	if r.progress >= r.minProgress {
		r.progress, r.waited = 0, 0
	}
	return n, err
}

// Close ends the request. The connection is reused if the response was complete.
func (r *response) Close() {
	if r.flushed {
		_, _ = r.in.ReadByte() // net/http must see the end of the body
	}
	_ = r.body.Close() // it was only read
	r.cancel(nil)
}

// packet returns the payload of the next packet, which is valid until the next call.
func (r *response) packet() ([]byte, error) {
	header, err := r.next(lengthSize)
	if err != nil {
		return nil, err
	}
	if r.flushed = string(header) == flushPacket; r.flushed || string(header) == delimiterPacket {
		return nil, errEndOfSection
	}
	length, err := strconv.ParseUint(string(header), 16, 16)
	if err != nil || length < lengthSize {
		return nil, errors.New("invalid packet length")
	}
	payload, err := r.next(int(length) - lengthSize)
	if bytes.HasPrefix(payload, []byte("ERR ")) {
		return nil, errFromServer
	}
	return payload, err
}

func (r *response) next(n int) ([]byte, error) {
	data, err := r.in.Peek(n)
	if errors.Is(err, io.EOF) { // a message ends with a flush packet
		return nil, io.ErrUnexpectedEOF
	}
	if err != nil {
		return nil, err
	}
	_, err = r.in.Discard(n)
	return data, err
}

func (r *response) line() (string, error) {
	payload, err := r.packet()
	return strings.TrimSuffix(string(payload), "\n"), err
}

// section calls visit for each remaining line of a section. It fails if they exceed limit bytes.
func (r *response) section(limit int, visit func(line string) error) error {
	for size := 0; size <= limit; {
		line, err := r.line()
		if errors.Is(err, errEndOfSection) {
			return nil
		}
		if err == nil {
			err = visit(line)
		}
		if err != nil {
			return err
		}
		size += lengthSize + len(line)
	}
	return fmt.Errorf("the response exceeds %d bytes", limit)
}

// The first byte of each packet in the packfile section.
const (
	dataBand     = 1
	progressBand = 2
)

// packReader reads the data of the packfile section.
type packReader struct {
	response *response
	unread   []byte
}

func (r *packReader) Read(p []byte) (int, error) {
	for len(r.unread) == 0 {
		if r.response.flushed {
			return 0, io.EOF
		}
		switch payload, err := r.response.packet(); {
		case r.response.flushed:
		case err != nil:
			return 0, err
		case len(payload) == 0 || payload[0] == progressBand:
		case payload[0] == dataBand:
			r.unread = payload[1:]
		default:
			return 0, errFromServer
		}
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

func (r *packReader) Close() error {
	r.response.Close()
	return nil
}
