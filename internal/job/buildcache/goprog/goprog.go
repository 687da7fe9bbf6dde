// Package goprog is the program that the go command runs as GOCACHEPROG. It keeps the job's entries in a directory,
// because the go command reads them as files, and shares them through the job's cache server.
//
// Invariant: a failure of the server is a miss. Only a failure of the directory is an error, as without this program.
//
// Start reading at Serve. `go doc cmd/go/internal/cacheprog` describes the protocol.
package goprog

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"
)

// Variable is the variable from which the go command reads the program's command line.
const Variable = "GOCACHEPROG"

// SetsVariable reports whether an entry of an environment is for Variable. An empty value selects Go's own cache.
func SetsVariable(entry string) bool { return strings.HasPrefix(entry, Variable+"=") }

// CommandLine returns the value of Variable for a command. The go command knows quotes, but no escapes.
func CommandLine(argv []string) string {
	words := make([]string, len(argv))
	for i, word := range argv {
		quote := "'"
		if strings.Contains(word, quote) {
			quote = `"`
		}
		words[i] = quote + word + quote
	}
	return strings.Join(words, " ")
}

// Config locates the entries.
type Config struct {
	Dir        string // has been passed to Prepare, and is shared by the job's go commands
	URL, Token string // of the server; without them, only Dir is used
}

type request struct {
	ID       int64
	Command  string
	ActionID []byte
	OutputID []byte
	BodySize int64
}

type response struct {
	ID            int64
	Err           string    `json:",omitempty"`
	KnownCommands []string  `json:",omitempty"`
	Miss          bool      `json:",omitempty"`
	OutputID      []byte    `json:",omitempty"`
	Size          int64     `json:",omitempty"`
	Time          time.Time `json:",omitzero"`
	DiskPath      string    `json:",omitempty"`
}

// maxUploads limits the uploads that continue after their response. The server compresses that many at once.
const maxUploads = 4

// session serves one go command.
type session struct {
	dir      directory
	remote   *remote
	handlers sync.WaitGroup
	uploads  chan struct{} // has a value for each upload in progress

	mu  sync.Mutex
	out *json.Encoder
}

// Serve handles the requests of a go command until it closes the cache or its end of in.
func Serve(ctx context.Context, cfg Config, in io.Reader, out io.Writer) error {
	s := &session{dir: directory(cfg.Dir), remote: newRemote(cfg), out: json.NewEncoder(out)}
	s.uploads = make(chan struct{}, maxUploads)
	defer s.remote.client.CloseIdleConnections()
	defer s.handlers.Wait()
	s.respond(response{KnownCommands: []string{"get", "put", "close"}})
	pipe := newInput(in)
	input := bufio.NewReaderSize(pipe, chunkSize)
	for {
		r, err := readRequest(input)
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("read a request of the go command: %w", err)
		case r.Command == "close":
			s.handlers.Wait()
			s.respond(response{ID: r.ID})
			return nil
		case r.Command == "get":
			s.handlers.Go(func() { s.respond(s.get(ctx, r)) })
		default:
			pipe.expected = r.BodySize - int64(input.Buffered())
			if err := s.put(ctx, r, input); err != nil {
				return fmt.Errorf("read an entry from the go command: %w", err)
			}
		}
	}
}

func readRequest(in *bufio.Reader) (r request, err error) {
	var line []byte
	for len(bytes.TrimSpace(line)) == 0 {
		if line, err = in.ReadSlice('\n'); err != nil {
			return r, err
		}
	}
	err = json.Unmarshal(line, &r)
	return r, err
}

func (s *session) respond(r response) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.out.Encode(r) // if the go command has exited, the next read ends the session
}

func (s *session) get(ctx context.Context, r request) response {
	found, ok := s.dir.lookUp(r.ActionID)
	if !ok && s.remote.download(ctx, r.ActionID, s.dir) {
		found, ok = s.dir.lookUp(r.ActionID)
	}
	found.ID, found.Miss = r.ID, !ok
	return found
}

// put stores the body that follows r. It returns an error only if the input is invalid.
func (s *session) put(ctx context.Context, r request, in *bufio.Reader) error {
	body := &bodyReader{in: in, left: r.BodySize}
	if r.Command != "put" || len(r.OutputID) != sha256.Size {
		return fmt.Errorf("unexpected request %.20q", r.Command)
	}
	path, err := s.dir.store(r.ActionID, r.OutputID, body, builtHere)
	if _, err := io.Copy(io.Discard, body); err != nil { // store may not have read it
		return err
	}
	if err != nil {
		s.respond(response{ID: r.ID, Err: err.Error()})
		return nil
	}
	s.handlers.Go(func() { s.share(ctx, r, path) })
	return nil
}

// share responds to a put request, and uploads its output while the build continues.
func (s *session) share(ctx context.Context, put request, path string) {
	s.uploads <- struct{}{}
	defer func() { <-s.uploads }()

	f, err := os.Open(path) // before the response, after which the go command may move the file
	s.respond(response{ID: put.ID, DiskPath: path})
	if err == nil {
		defer f.Close()
		s.remote.upload(ctx, put, f)
	}
}

const chunkSize = 64 << 10

// bodyReader decodes a body: a JSON string in base64, or nothing if it is empty. Unlike base64.NewDecoder, it works in
// large chunks, which matters for the gigabytes of a first build.
type bodyReader struct {
	in      *bufio.Reader
	left    int64 // decoded bytes that are still in the input
	buffer  []byte
	decoded []byte
}

func (b *bodyReader) Read(p []byte) (int, error) {
	if len(b.decoded) == 0 {
		if b.left <= 0 {
			return 0, io.EOF
		}
		if err := b.fill(); err != nil {
			return 0, fmt.Errorf("decode the body: %w", err)
		}
	}
	n := copy(p, b.decoded)
	b.decoded = b.decoded[n:]
	return n, nil
}

func (b *bodyReader) fill() error {
	if b.buffer == nil {
		b.buffer = make([]byte, min(b.left, chunkSize/4*3)+2) // the decoder may need room for the padding
		if _, err := b.in.ReadSlice('"'); err != nil {
			return err
		}
	}
	size := min(b.left, chunkSize/4*3)
	encoded, err := b.in.Peek(base64.StdEncoding.EncodedLen(int(size)))
	if err != nil {
		return err
	}
	n, err := base64.StdEncoding.Decode(b.buffer, encoded)
	if err != nil {
		return err
	}
	b.decoded, b.left = b.buffer[:n], b.left-int64(n)
	if _, err = b.in.Discard(len(encoded)); err == nil && b.left <= 0 {
		_, err = b.in.ReadSlice('"')
	}
	return err
}
