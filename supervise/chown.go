package supervise

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"
)

// user is the identity of a container's processes.
type user struct {
	UID int `json:"uid"`
	GID int `json:"gid"`
}

// chownRequest asks for one pass over the workspace that changes the owner or the mode of its files.
type chownRequest struct {
	// To is the new owner. If it is nil, the files become writable for all users instead, until the next request
	// that sets To.
	To *user `json:"to,omitempty"`
	// From limits the pass to the files of these UIDs. If it is empty, the workspace is a fresh
	// checkout: the pass covers every file, and also undoes the node's umask.
	From []int `json:"from,omitempty"`
}

// chowner applies requests to a workspace. It needs root's capabilities.
type chowner struct {
	dir     string
	widened map[uint64]fs.FileMode // the write bits that were added, by inode
}

func newChowner(dir string) *chowner {
	return &chowner{dir: dir, widened: make(map[uint64]fs.FileMode)}
}

// apply walks the workspace. Steps may change the workspace during the walk, so it uses os.Root to keep their
// symbolic links from redirecting it to outside files.
func (c *chowner) apply(req chownRequest) error {
	root, err := os.OpenRoot(c.dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	if err := c.visit(root, ".", req); err != nil {
		return err
	}
	if req.To != nil {
		clear(c.widened)
	}
	return nil
}

func (c *chowner) visit(parent *os.Root, name string, req chownRequest) error {
	info, err := parent.Lstat(name)
	if err != nil {
		return err
	}
	if err := c.change(parent, name, info, req); err != nil || !info.IsDir() {
		return err
	}
	dir, err := parent.OpenRoot(name)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	listing, err := dir.Open(".")
	if err != nil {
		return err
	}
	names, err := listing.Readdirnames(-1)
	if err := errors.Join(err, listing.Close()); err != nil {
		return err
	}
	for _, child := range names {
		if err := c.visit(dir, child, req); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (c *chowner) change(parent *os.Root, name string, info fs.FileInfo, req chownRequest) error {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || len(req.From) > 0 && !slices.Contains(req.From, int(stat.Uid)) {
		return nil
	}
	if req.To != nil && (int(stat.Uid) != req.To.UID || int(stat.Gid) != req.To.GID) {
		if err := parent.Lchown(name, req.To.UID, req.To.GID); err != nil {
			return err
		}
	}
	if info.Mode()&fs.ModeSymlink != 0 {
		return nil
	}
	mode := info.Mode()
	switch {
	case req.To == nil:
		added := (mode&0o200>>3 | mode&0o200>>6) &^ mode
		c.widened[stat.Ino] |= added
		mode |= added
	case len(req.From) == 0:
		mode = mode&^0o077 | mode&0o500>>3 | mode&0o500>>6
	default:
		mode &^= c.widened[stat.Ino]
	}
	if mode == info.Mode() {
		return nil
	}
	return parent.Chmod(name, mode)
}

// ChownHelper changes the owner of the files in dir on behalf of a supervisor that has switched to another user. It
// runs as root in a separate process. It serves requests until EOF, and returns the exit code.
func ChownHelper(dir string, requests io.Reader, responses io.Writer) int {
	workspace, decoder := newChowner(dir), json.NewDecoder(requests)
	for {
		var req chownRequest
		if err := decoder.Decode(&req); errors.Is(err, io.EOF) {
			return 0
		} else if err != nil {
			return exitInternal
		}
		var failure string
		if err := workspace.apply(req); err != nil {
			failure = err.Error()
		}
		if err := json.NewEncoder(responses).Encode(failure); err != nil {
			return exitInternal
		}
	}
}

// chownClient is the supervisor's connection to ChownHelper. Steps do not inherit it.
type chownClient struct {
	conn      *os.File
	responses *json.Decoder
	wait      func() processExit
}

// ownCommand returns the command line that starts this program again, without its arguments. If the program was
// started through the dynamic loader, /proc/self/exe is the loader, whose own arguments are missing from os.Args.
func ownCommand() ([]string, error) {
	cmdline, err := os.ReadFile("/proc/self/cmdline")
	if err != nil {
		return nil, err
	}
	argv := strings.Split(strings.TrimSuffix(string(cmdline), "\x00"), "\x00")
	loaderArgs := max(len(argv)-len(os.Args), 0)
	return append([]string{"/proc/self/exe"}, argv[1:1+loaderArgs]...), nil
}

// startChownHelper runs this program as ChownHelper.
func startChownHelper(l launcher, dir string) (*chownClient, error) {
	self, err := ownCommand()
	if err != nil {
		return nil, fmt.Errorf("start chown helper: %w", err)
	}
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("start chown helper: %w", err)
	}
	conn, other := os.NewFile(uintptr(fds[0]), "chown helper"), uintptr(fds[1])
	defer func() { _ = syscall.Close(fds[1]) }()
	_, wait, err := l.start(append(self, "supervise", "--chown", dir),
		&syscall.ProcAttr{Files: []uintptr{other, other, os.Stderr.Fd()}})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start chown helper: %w", err), conn.Close())
	}
	return &chownClient{conn: conn, responses: json.NewDecoder(conn), wait: wait}, nil
}

func (c *chownClient) apply(req chownRequest) error {
	var failure string
	if err := json.NewEncoder(c.conn).Encode(req); err != nil {
		return err
	}
	if err := c.responses.Decode(&failure); err != nil {
		return fmt.Errorf("read the chown helper's response: %w", err)
	}
	if failure != "" {
		return errors.New(failure)
	}
	return nil
}

// close returns when the helper has exited.
func (c *chownClient) close() {
	_ = c.conn.Close()
	c.wait()
}
