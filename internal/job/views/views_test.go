package views

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// TestMain lets the test binary stand in for the other processes.
func TestMain(m *testing.M) {
	flag.Parse()
	var err error
	switch flag.Arg(0) {
	case "unpack":
		err = Unpack(context.Background(), os.Stdin, os.Stdout)
	case "job":
		err = runJob(os.Stdin, os.Stdout)
	default:
		os.Exit(m.Run())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// node is a Store whose mounter runs in this process.
type node struct {
	*Store
	t        *testing.T
	uid      int  // with which it accesses files for MountView
	keepJobs bool // runIn deletes no directory
	attempts int
	starts   int      // of the mounter
	pids     sync.Map // by fsm.AttemptRef
}

func newNode(t *testing.T) *node {
	needs.Root(t)
	n := &node{t: t}
	n.open(t.TempDir(), "first boot")
	return n
}

func (n *node) open(dir, boot string) {
	self, err := os.Executable()
	must(n.t, err)

	n.Store = NewStore(Config{
		Dir: dir, Boot: boot, UnpackCommand: []string{self, "unpack"},
		Start: func(context.Context) (io.ReadWriteCloser, error) {
			n.starts++
			near, far := net.Pipe()
			go func() { _ = errors.Join(Serve(context.Background(), dir, far, far), far.Close()) }()
			return near, nil
		},
		Container: func(_ context.Context, ref fsm.AttemptRef) (string, int, error) {
			pid, _ := n.pids.Load(ref)
			return "", pid.(int), nil
		},
		Remove: func(_ context.Context, dir string) error { return os.RemoveAll(dir) },
	})
	n.t.Cleanup(n.Close)
}

// newJob creates the directory of an attempt that may read the scope "main".
func (n *node) newJob() Job {
	n.attempts++
	dir := filepath.Join(n.cfg.Dir, "attempts", fmt.Sprint(n.attempts))
	job := Job{
		Ref: fsm.AttemptRef{N: n.attempts}, Dir: dir, Workspace: filepath.Join(dir, "src"), Repo: "repo",
		Scopes: []string{"branch", "main"},
	}
	for _, name := range []string{"src", "in", "out", "sock"} {
		must(n.t, errors.Join(os.MkdirAll(filepath.Join(dir, name), 0o777), os.Chmod(filepath.Join(dir, name), 0o777)))
	}
	return job
}

// stage gives a job an archive, whose name is also its digest. It returns the staged file.
func (n *node) stage(job Job, archive string) string {
	name := filepath.Base(archive)
	staged := filepath.Join(job.Dir, "in", name)
	must(n.t, os.Link(archive, staged))
	must(n.t, n.Allow(job, name, archive, fsm.CacheEntry{Scope: "main", Blob: fsm.Blob{Digest: name, Size: MinSize}}))
	return staged
}

// serve handles a job's requests until ctx ends.
func (n *node) serve(ctx context.Context, job Job) {
	in, out := filepath.Join(job.Dir, "in"), filepath.Join(job.Dir, "out")
	poll := time.NewTicker(time.Millisecond)
	defer poll.Stop()

	for i := 1; ctx.Err() == nil; <-poll.C {
		request, err := channel.ReadJSON[channel.Request](out, channel.RequestFile(i))
		if err != nil {
			continue
		}

		var response channel.Response
		if request.Op == channel.MountView {
			err = asUser(n.uid, func() (err error) {
				response.Refusal, err = n.Mount(ctx, job)
				return err
			})
		} else {
			response.Tree, err = n.Open(ctx, job, filepath.Join(in, request.View.File), request.View.Recipe)
		}
		if err != nil {
			response.Error = err.Error()
		}
		if err := channel.WriteJSON(in, channel.ResponseFile(i), response); err != nil {
			n.t.Error(err)
		}
		i++
	}
}

// asUser calls f on a thread that has only the access of the user uid to files.
func asUser(uid int, f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	return errors.Join(syscall.Setfsuid(uid), f(), syscall.Setfsuid(0))
}

// shell runs a script as the user uid.
func shell(dir string, uid int, script string) (string, error) {
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	if uid != os.Geteuid() {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(uid)}}
	}

	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.TrimSpace(script), err, out)
	}
	return string(out), nil
}
