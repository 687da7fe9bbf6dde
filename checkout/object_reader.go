package checkout

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	maxObject         = 16 << 20        // largest object read into memory, in bytes
	maxReaders        = 16              // across all mirrors
	readerIdleTimeout = 5 * time.Minute // an idle reader is stopped after this
	readerTimeout     = 30 * time.Second
)

var errTooBig = fmt.Errorf("larger than %d MiB", maxObject>>20)

// reader is a long-lived `git cat-file`, so that looking up an object costs no fork. It is used
// by one caller at a time. Git before 2.36 has no --batch-command and needs one process for each
// of the two commands.
type reader struct {
	cmd            *exec.Cmd     // the leader of the process group
	info, contents *catFile      // the same process with --batch-command
	out            *bufio.Reader // output of the process that received the last request

	// parents caches the parents of the commits that were read. It ends with the reader, which is stopped before the
	// repository is deleted.
	parents map[string][]string
}

// catFile is one `git cat-file` process.
type catFile struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Reader
}

func (g git) startReader(gitDir string) (*reader, error) {
	if g.program.AtLeast(2, 36) {
		p, err := g.startCatFile(gitDir, "--batch-command", 0)
		if err != nil {
			return nil, err
		}
		return &reader{cmd: p.cmd, info: p, contents: p}, nil
	}
	info, err := g.startCatFile(gitDir, "--batch-check", 0)
	if err != nil {
		return nil, err
	}
	contents, err := g.startCatFile(gitDir, "--batch", info.cmd.Process.Pid)
	if err != nil {
		killGroup(info.cmd.Process.Pid)
		info.wait()
		return nil, err
	}
	return &reader{cmd: info.cmd, info: info, contents: contents}, nil
}

// startCatFile starts the process in the given process group, or in a new one if group is 0.
func (g git) startCatFile(gitDir, mode string, group int) (*catFile, error) {
	cmd, _ := g.command(invocation{gitDir: gitDir}, []string{"cat-file", mode, "--follow-symlinks"})
	cmd.SysProcAttr.Pgid = group
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut); err != nil {
		return nil, fmt.Errorf("start git cat-file: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start git cat-file: %w", err)
	}
	return &catFile{cmd: cmd, in: in, out: bufio.NewReaderSize(out, 64<<10)}, nil
}

func (c *catFile) wait() {
	_ = c.in.Close()
	_ = c.cmd.Wait() // it was killed, so its status has no meaning
}

// stop kills the processes and waits for them. It is called once.
func (r *reader) stop() {
	killGroup(r.cmd.Process.Pid)
	r.info.wait()
	if r.contents != r.info {
		r.contents.wait()
	}
}

// request sends the command "info" or "contents" for each name. The request must fit into the pipe, because git
// blocks until its responses are read.
func (r *reader) request(command string, names ...string) error {
	p, prefix := r.info, ""
	if command == "contents" {
		p = r.contents
	}
	if r.info == r.contents {
		prefix = command + " "
	}
	var b strings.Builder
	for _, name := range names {
		b.WriteString(prefix + name + "\n")
	}
	if b.Len() > 60<<10 {
		return fmt.Errorf("git cat-file: request for %d objects is too large", len(names))
	}
	r.out = p.out
	_, err := io.WriteString(p.in, b.String())
	return err
}

// object is the header that git sends before an object's contents.
type object struct {
	oid, kind string
	size      int64
}

// header reads the first line of a response, "<oid> <kind> <size>". It returns fs.ErrNotExist if there is no such
// object. With --follow-symlinks, some failure responses have a body, which header discards.
func (r *reader) header() (object, error) {
	line, err := r.out.ReadString('\n')
	if err != nil {
		return object{}, fmt.Errorf("read from git cat-file: %w", err)
	}
	line = strings.TrimSuffix(line, "\n")
	for _, status := range []string{"symlink", "dangling", "loop", "notdir"} {
		if n, found := strings.CutPrefix(line, status+" "); found {
			if extra, err := strconv.ParseInt(n, 10, 64); err == nil {
				if _, err := io.CopyN(io.Discard, r.out, extra+1); err != nil {
					return object{}, fmt.Errorf("read from git cat-file: %w", err)
				}
				return object{}, fs.ErrNotExist
			}
		}
	}
	if strings.HasSuffix(line, " missing") || strings.HasSuffix(line, " ambiguous") {
		return object{}, fs.ErrNotExist
	}
	fields := strings.Fields(line)
	if len(fields) != 3 {
		return object{}, fmt.Errorf("unexpected response from git cat-file: %q", line)
	}
	size, err := strconv.ParseInt(fields[2], 10, 64)
	return object{fields[0], fields[1], size}, err
}

// body reads the contents that follow a header.
func (r *reader) body(size int64) ([]byte, error) {
	if size > maxObject {
		return nil, errTooBig
	}
	data := make([]byte, size+1)
	if _, err := io.ReadFull(r.out, data); err != nil {
		return nil, fmt.Errorf("read from git cat-file: %w", err)
	}
	return data[:size], nil
}

// read returns the kind and the contents of an object.
func (r *reader) read(name string) (kind string, data []byte, err error) {
	if err := r.request("contents", name); err != nil {
		return "", nil, err
	}
	o, err := r.header()
	if err != nil {
		return "", nil, err
	}
	data, err = r.body(o.size)
	return o.kind, data, err
}

// readerPool limits the number of readers across all mirrors by evicting the least recently used. The zero value is
// ready to use.
type readerPool struct {
	mu     sync.Mutex
	recent []*mirror // mirrors with a reader, least recently used first
	closed bool
}

// touch records a use of m's reader. It returns the mirror whose reader must be stopped to stay within the limit, or
// nil. ok is false if the pool is closed.
func (p *readerPool) touch(m *mirror) (victim *mirror, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, false
	}
	if n := len(p.recent); n > 0 && p.recent[n-1] == m {
		return nil, true
	}
	p.drop(m)
	p.recent = append(p.recent, m)
	if len(p.recent) > maxReaders {
		victim = p.recent[0]
		p.recent = p.recent[1:]
	}
	return victim, true
}

func (p *readerPool) forget(m *mirror) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.drop(m)
}

func (p *readerPool) drop(m *mirror) {
	for i, other := range p.recent {
		if other == m {
			p.recent = append(p.recent[:i:i], p.recent[i+1:]...)
			return
		}
	}
}

func (p *readerPool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.recent, p.closed = nil, true
}

// withReader calls fn with the mirror's reader, starting one if necessary. After an error other than fs.ErrNotExist
// the reader is stopped. If an existing reader had died, fn is retried once with a new one.
func (m *mirror) withReader(ctx context.Context, fn func(*reader) error) error {
	victim, open := m.pool.touch(m)
	if !open {
		return errors.New("mirrors are closed")
	}
	if victim != nil {
		victim.stopReader()
	}
	m.readMu.Lock()
	defer m.readMu.Unlock()
	for try := 0; ; try++ {
		fresh := m.reader == nil
		if fresh {
			r, err := m.git.startReader(m.dir)
			if err != nil {
				return err
			}
			m.reader = r
		}
		err := m.callReader(ctx, fn)
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			m.resetIdleTimer(readerIdleTimeout)
			return err
		}
		m.stopReaderLocked()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if fresh || try > 0 || errors.Is(err, errTooBig) {
			return err
		}
	}
}

// callReader calls fn. If ctx is done or git hangs, it kills the reader to unblock fn.
func (m *mirror) callReader(ctx context.Context, fn func(*reader) error) error {
	ctx, cancel := context.WithTimeout(ctx, readerTimeout)
	defer cancel()
	pid := m.reader.cmd.Process.Pid
	stop := context.AfterFunc(ctx, func() { killGroup(pid) })
	defer stop()
	return fn(m.reader)
}

// resetIdleTimer schedules the reader to be stopped after d without use.
func (m *mirror) resetIdleTimer(d time.Duration) {
	if m.idleTimer == nil {
		m.idleTimer = time.AfterFunc(d, m.stopReader)
		return
	}
	m.idleTimer.Reset(d)
}

// stopReader waits for the reader's current user, if any, and then stops the reader.
func (m *mirror) stopReader() {
	m.pool.forget(m)
	m.readMu.Lock()
	defer m.readMu.Unlock()
	m.stopReaderLocked()
}

// stopReaders also stops the reader of the shallow store.
func (m *mirror) stopReaders() {
	m.stopReader()
	if m.shallow != nil {
		m.shallow.stopReader()
	}
}

func (m *mirror) stopReaderLocked() {
	if m.idleTimer != nil {
		m.idleTimer.Stop()
	}
	if m.reader != nil {
		m.reader.stop()
		m.reader = nil
	}
}
