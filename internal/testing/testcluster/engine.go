package testcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/client"
)

// Engine is a private Docker daemon for a test, isolated from the host's daemon. It requires root. It runs in its
// own network namespace, because a daemon started without a default bridge would delete the host's bridge. It also
// has its own mounts.
type Engine struct {
	dir     string
	options []string
	process *exec.Cmd
}

// RemapUsers is the dockerd option that maps root in a container to an unprivileged user on the host.
const RemapUsers = "--userns-remap=nobody:nogroup"

// subordinateIDs is the ID range for RemapUsers. mountSubordinateIDs mounts it over /etc/subuid and /etc/subgid, for
// the private daemon only.
const (
	subordinateIDs      = "nobody:231072:65536\nnogroup:231072:65536\n"
	mountSubordinateIDs = `mount --bind "$0" /etc/subuid && mount --bind "$0" /etc/subgid && exec "$@"`
)

// StartEngine starts a daemon with extra dockerd options, and copies the given images to it from the host's daemon.
func StartEngine(ctx context.Context, images []string, options ...string) (*Engine, error) {
	dir, err := os.MkdirTemp("", "nd") // socket paths must be short
	if err != nil {
		return nil, err
	}
	e := &Engine{dir: dir, options: options}
	if out, err := exec.CommandContext(ctx, "ip", "netns", "add", e.Namespace()).CombinedOutput(); err != nil {
		return nil, errors.Join(fmt.Errorf("create network namespace: %w: %s", err, out), os.RemoveAll(dir))
	}
	loopback := exec.CommandContext(ctx, "ip", "-n", e.Namespace(), "link", "set", "lo", "up")
	if err := errors.Join(loopback.Run(), os.Chmod(dir, 0o711), e.Start(ctx)); err != nil { // a remapped root must traverse dir
		return nil, errors.Join(err, e.Close())
	}
	if err := e.copyImages(ctx, images); err != nil {
		return nil, errors.Join(err, e.Close())
	}
	return e, nil
}

// Socket returns the path of the daemon's API socket.
func (e *Engine) Socket() string { return filepath.Join(e.dir, "sock") }

// Namespace returns the name of the daemon's network namespace.
func (e *Engine) Namespace() string { return "narwhal-" + filepath.Base(e.dir) }

// Listen opens a TCP port in the daemon's network namespace. Containers reach it at their gateway's address.
func (e *Engine) Listen(addr string) (l net.Listener, err error) {
	err = inNamespace(e.Namespace(), func() (err error) {
		l, err = net.Listen("tcp4", addr)
		return err
	})
	return l, err
}

// Client returns a client for the daemon.
func (e *Engine) Client() (*client.Client, error) {
	return client.New(client.WithHost("unix://" + e.Socket()))
}

func (e *Engine) copyImages(ctx context.Context, images []string) error {
	if len(images) == 0 {
		return nil
	}
	host, err := client.New()
	if err != nil {
		return err
	}
	defer func() { _ = host.Close() }()
	private, err := e.Client()
	if err != nil {
		return err
	}
	defer func() { _ = private.Close() }()
	saved, err := host.ImageSave(ctx, images)
	if err != nil {
		return fmt.Errorf("save images: %w", err)
	}
	defer func() { _ = saved.Close() }()
	loaded, err := private.ImageLoad(ctx, saved)
	if err != nil {
		return fmt.Errorf("load images: %w", err)
	}
	_, err = io.Copy(io.Discard, loaded)
	err = errors.Join(err, loaded.Close())
	for _, name := range images {
		_, inspectErr := private.ImageInspect(ctx, name)
		err = errors.Join(err, inspectErr)
	}
	return err
}

// Start starts the daemon, or restarts it after Kill, and waits until it responds.
func (e *Engine) Start(ctx context.Context) error {
	path := func(name string) string { return filepath.Join(e.dir, name) }
	err := errors.Join(
		// The PID files of a killed daemon would prevent the restart.
		os.RemoveAll(path("pid")), os.RemoveAll(path("exec/containerd/containerd.pid")),
		os.WriteFile(path("config.json"), []byte("{}"), 0o600), // ignore the host's configuration
		os.WriteFile(path("subordinates"), []byte(subordinateIDs), 0o644),
	)
	if err != nil {
		return err
	}
	log, err := os.OpenFile(path("log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	args := []string{"--net=/run/netns/" + e.Namespace()}
	if slices.Contains(e.options, RemapUsers) {
		args = append(args, "unshare", "--mount", "sh", "-c", mountSubordinateIDs, path("subordinates"))
	}
	args = append(args, "dockerd", "--config-file", path("config.json"), "--data-root", path("data"), "--exec-root", path("exec"),
		"--pidfile", path("pid"), "-H", "unix://"+e.Socket(),
		"--iptables=false", "--ip6tables=false", "--ip-forward=false", "--bridge=none")
	e.process = exec.Command("nsenter", append(args, e.options...)...)
	e.process.Stderr = log
	if err := e.process.Start(); err != nil {
		return fmt.Errorf("start dockerd: %w", err)
	}
	c, err := e.Client()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	err = Await(ctx, "dockerd to respond", func(ctx context.Context) (bool, error) {
		_, err := c.Ping(ctx, client.PingOptions{})
		return err == nil, err
	})
	if err != nil {
		text, _ := os.ReadFile(path("log"))
		return fmt.Errorf("%w\n%s", err, text)
	}
	return nil
}

// Kill kills the daemon with SIGKILL.
func (e *Engine) Kill() {
	_ = e.process.Process.Kill()
	_ = e.process.Wait() // the error only reports the signal
}

// Close stops the daemon gracefully, and removes all processes, mounts and files that it or a killed daemon left.
func (e *Engine) Close() error {
	var errs []error
	if e.process != nil && e.process.ProcessState == nil {
		errs = append(errs, e.process.Process.Signal(os.Interrupt))
		_ = e.process.Wait()
	}
	e.killAll()
	if out, err := exec.Command("ip", "netns", "delete", e.Namespace()).CombinedOutput(); err != nil {
		errs = append(errs, fmt.Errorf("remove network namespace: %w: %s", err, out))
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	return errors.Join(append(errs, Await(ctx, "the daemon's mounts to be released", func(context.Context) (bool, error) {
		e.unmount()
		err := os.RemoveAll(e.dir)
		return err == nil, err
	}))...)
}

// killAll kills every process whose command line contains the daemon's directory.
func (e *Engine) killAll() {
	procs, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		return
	}
	for _, path := range procs {
		data, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(data), e.dir+"/") {
			continue
		}
		if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path))); err == nil && pid != os.Getpid() {
			if p, err := os.FindProcess(pid); err == nil {
				_ = p.Kill()
			}
		}
	}
}

func (e *Engine) unmount() {
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return
	}
	for line := range strings.Lines(string(mounts)) {
		if fields := strings.Fields(line); len(fields) > 1 && strings.HasPrefix(fields[1], e.dir+"/") {
			_ = exec.Command("umount", "-l", fields[1]).Run()
		}
	}
}
