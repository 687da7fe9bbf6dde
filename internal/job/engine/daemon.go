package engine

// This file runs in the user namespace.

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/internal/job/dockerproxy"
	"github.com/codepr/narwhal/internal/job/engine/enginesocket"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/diskusage"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

const (
	runtimeDir = "/run/engine"
	rootsFile  = runtimeDir + "/roots.pem"
	initFile   = runtimeDir + "/docker-init"
	// innerSocket is the socket that the engine's containers can mount.
	innerSocket = "/run/docker.sock"

	pingInterval = 5 * time.Millisecond
	// outputTimeout limits the wait for the last output of dockerd, because containerd keeps the pipe open.
	outputTimeout = time.Second
)

// The engine chooses published ports from the range of local ports that it finds when it starts. That range is one in which
// the job has no connections, which would keep the port from being opened there.
const (
	portRangeSetting   = "net/ipv4/ip_local_port_range"
	firstPublishedPort = 61000
	usualPorts         = "32768 60999"
)

// daemonConfig is what the sidecar sends to Daemon.
type daemonConfig struct {
	ResolvConf string
	Proxy      string // URL
	Authority  []byte // the proxy's CA certificate
	DiskBytes  int64
	OOMScore   int
	Network    string
	Probe      bool
}

// Daemon runs as the first process of the engine's namespaces. It writes one status to out when dockerd responds, and one
// when it has stopped. It returns at the end of in, which makes the kernel kill the namespace's other processes.
func Daemon(ctx context.Context, in io.Reader, out io.Writer) error {
	var cfg daemonConfig
	if err := json.NewDecoder(in).Decode(&cfg); err != nil {
		return err
	}
	if cfg.Probe {
		runtime.LockOSThread()
		return enginesocket.WriteStatus(out, mountSystem())
	}

	running, stop := context.WithCancel(ctx)
	defer stop()
	var background sync.WaitGroup // not waited for
	background.Go(func() {
		_, _ = io.Copy(io.Discard, in) // an error also means that the sidecar has ended
		stop()
	})

	dockerd, err := startDockerd(cfg)
	if err == nil {
		background.Go(dockerd.readOutput)
		background.Go(func() {
			dockerd.reap()
			stop()
		})
		err = awaitDockerd(running, cfg)
		err = cmp.Or(dockerd.failure(), err)
	}
	if writeErr := enginesocket.WriteStatus(out, err); err != nil || writeErr != nil {
		return writeErr
	}

	limit := diskusage.Limit{Dir: DataDir, Bytes: cfg.DiskBytes, OneFileSystem: true}
	if cfg.DiskBytes > 0 && (limit.Watch(running) || limit.Exceeded(ctx)) {
		return enginesocket.WriteStatus(out, &enginesocket.Failure{OverDisk: true})
	}
	<-running.Done()
	return enginesocket.WriteStatus(out, dockerd.failure())
}

// dockerdProcess is a started dockerd.
type dockerdProcess struct {
	pid    int
	exit   atomic.Pointer[unix.WaitStatus] // nil while it runs
	output *os.File
	// lastLine receives the last line of output at its end.
	lastLine chan string
}

func startDockerd(cfg daemonConfig) (*dockerdProcess, error) {
	program, err := exec.LookPath("dockerd")
	if err != nil {
		return nil, errors.New("the engine's image has no dockerd in its PATH; change the node's --engine-image")
	}

	runtime.LockOSThread() // dockerd inherits this thread's cgroup namespace
	if err := errors.Join(mountSystem(), writeFiles(cfg), setLimits(cfg)); err != nil {
		return nil, fmt.Errorf("prepare the engine's namespaces: %w", err)
	}

	output, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer func() { _ = w.Close() }()

	cmd := exec.Command(program, dockerdFlags()...)
	cmd.Stdout = w
	cmd.Stderr = w
	cmd.Env = append(os.Environ(), "HOME="+runtimeDir, "XDG_RUNTIME_DIR="+runtimeDir, "XDG_CONFIG_HOME=/etc",
		"HTTP_PROXY="+cfg.Proxy, "HTTPS_PROXY="+cfg.Proxy, "http_proxy="+cfg.Proxy, "https_proxy="+cfg.Proxy,
		"NO_PROXY=localhost,127.0.0.1", "no_proxy=localhost,127.0.0.1", "SSL_CERT_FILE="+rootsFile, "GIT_SSL_CAINFO="+rootsFile)
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start dockerd: %w", err)
	}
	return &dockerdProcess{pid: cmd.Process.Pid, output: output, lastLine: make(chan string, 1)}, nil
}

func dockerdFlags() []string {
	flags := []string{
		"--rootless", "--log-level=error", "--data-root=" + DataDir, "--group=0",
		"--host=unix://" + daemonSocket, "--host=unix://" + innerSocket,
		"--bip=" + bridgeAddress, "--default-address-pool=size=24,base=" + networkPool,
	}
	if link, err := net.InterfaceByName(engineLink); err == nil {
		flags = append(flags, "--mtu="+strconv.Itoa(link.MTU))
	}
	if copyInit() == nil {
		flags = append(flags, "--init-path="+initFile)
	}
	return flags
}

// copyInit copies the program of `docker run --init`. runc cannot mount it from the image if that has a mount option, such
// as nodev, which a user namespace must keep.
func copyInit() error {
	program, err := exec.LookPath("docker-init")
	if err != nil {
		return err
	}
	data, err := os.ReadFile(program)
	if err != nil {
		return err
	}
	return os.WriteFile(initFile, data, 0o755)
}

func writeFiles(cfg daemonConfig) error {
	const resolvConf = runtimeDir + "/resolv.conf"
	return errors.Join(
		os.Mkdir(runtimeDir, 0o755),
		os.WriteFile(rootsFile, tlstrust.Join(tlstrust.SystemRoots(), cfg.Authority), 0o644),
		os.WriteFile(resolvConf, []byte(cfg.ResolvConf), 0o644),
		unix.Mount(resolvConf, "/etc/resolv.conf", "", unix.MS_BIND, ""),
	)
}

func setLimits(cfg daemonConfig) error {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return err
	}
	files.Max = min(files.Max, dockerproxy.MaxOpenFiles)
	files.Cur = files.Max

	return errors.Join(
		syscall.Setrlimit(syscall.RLIMIT_NOFILE, &files),
		os.WriteFile("/proc/self/oom_score_adj", []byte(strconv.Itoa(cfg.OOMScore)), 0),
		setSysctl(portRangeSetting, strconv.Itoa(firstPublishedPort)+" 65535"),
		setSysctl("net/ipv4/ip_unprivileged_port_start", "0"),
		setSysctl("net/ipv4/ip_forward", "1"), // if dockerd did that, it would also drop the job's packets to containers
	)
}

// awaitDockerd waits until dockerd responds, and completes its start.
func awaitDockerd(ctx context.Context, cfg daemonConfig) error {
	api, err := client.New(client.WithHost("unix://" + daemonSocket))
	if err != nil {
		return err
	}
	defer func() { _ = api.Close() }()

	for {
		if _, err := api.Ping(ctx, client.PingOptions{}); err == nil {
			break
		}
		if !backoff.Sleep(ctx, pingInterval) {
			return ctx.Err()
		}
	}

	if cfg.Network != "" {
		if _, err := api.NetworkCreate(ctx, cfg.Network, client.NetworkCreateOptions{}); err != nil {
			return fmt.Errorf("create the network %s: %w", cfg.Network, err)
		}
	}
	return errors.Join(os.Chmod(daemonSocket, 0o666), os.Chmod(innerSocket, 0o666), setSysctl(portRangeSetting, usualPorts))
}

func (d *dockerdProcess) readOutput() {
	var last string
	for lines := bufio.NewScanner(d.output); lines.Scan(); {
		last = lines.Text()
	}
	_, _ = io.Copy(io.Discard, d.output) // after a very long line
	d.lastLine <- last
}

// reap waits for the namespace's processes, until dockerd has exited.
func (d *dockerdProcess) reap() {
	var status unix.WaitStatus
	for pid := 0; pid != d.pid; {
		pid, _ = unix.Wait4(-1, &status, 0, nil) // it fails only if it is interrupted
	}
	d.exit.Store(&status)
}

// failure returns nil if dockerd is running, and otherwise the reason why it has exited.
func (d *dockerdProcess) failure() error {
	status := d.exit.Load()
	switch {
	case status == nil:
		return nil
	case status.Signaled():
		return fmt.Errorf("dockerd was killed by signal %d", status.Signal())
	}

	_ = d.output.SetReadDeadline(time.Now().Add(outputTimeout))
	return fmt.Errorf("dockerd exited with code %d: %s", status.ExitStatus(), <-d.lastLine)
}
