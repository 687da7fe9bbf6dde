package localcluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/supervise"
)

// Node is one member of a Cluster. Its process can be stopped and started any number of times.
type Node struct {
	Name      string
	Dir       string    // data directory
	Host      string    // address to listen on
	Namespace Namespace // zero if the node listens on loopback

	// These fields are set after the first start.
	ID    fsm.NodeID
	API   string // base URL of the API
	Token string // API token

	// Changes to these fields take effect at the next start.
	Args    []string // extra flags for this node only
	Env     []string // extra environment for this node only, as KEY=VALUE
	Binary  string   // overrides Config.Binary
	Join    *Node    // the node to join, or nil
	Wrapper []string // command prefix; it must exec its arguments, so that the node keeps the process ID

	config      *Config
	worker      bool   // it is from NewWorker
	clusterAddr string // host:port of the cluster port, reused across restarts

	mu              sync.Mutex
	process         *os.Process // nil if the node is not running
	exited          chan struct{}
	exitErr         error
	stopping        bool // Stop, Kill or Abort was called for the current process
	unexpectedExits []error
}

// nodeInfo is the content of node.json, which a node writes for the CLI.
type nodeInfo struct {
	ID      fsm.NodeID `json:"id"`
	API     string     `json:"api"`
	Cluster string     `json:"cluster"`
}

// Start launches the process and waits until its API responds.
func (n *Node) Start(ctx context.Context) error {
	if err := n.Launch(); err != nil {
		return err
	}
	return n.WaitReady(ctx)
}

// WaitReady waits until the API of a launched process responds.
func (n *Node) WaitReady(ctx context.Context) error {
	return Await(ctx, n.Name+" to respond", func(ctx context.Context) (bool, error) {
		if !n.Running() {
			return false, fmt.Errorf("%s exited: %w; its log: %s", n.Name, n.Exit(), n.Log())
		}
		if err := n.readInfo(); err != nil {
			return false, err
		}
		c, err := n.Client()
		if err != nil {
			return false, err
		}
		_, err = c.Status(ctx)
		return err == nil, err
	})
}

// Launch starts the process without waiting for it. The kernel picks the ports at the first start, and later starts
// reuse them.
func (n *Node) Launch() error {
	if err := os.MkdirAll(n.Dir, 0o700); err != nil {
		return err
	}
	log, err := os.OpenFile(n.logPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	argv := n.commandLine()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = log, log
	// The node would read inherited variables such as NARWHAL_TOKEN as flags, although they describe another node.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "NARWHAL_") })
	cmd.Env = slices.Concat(cmd.Env, n.config.Env, n.Env)
	if n.ID == "" {
		_ = os.Remove(filepath.Join(n.Dir, "node.json")) // an existing file was written by another node
	}
	if err := startProcess(cmd, n.config.Keep); err != nil {
		return fmt.Errorf("start %s: %w", n.Name, err)
	}
	exited := make(chan struct{})
	n.mu.Lock()
	n.process, n.exited, n.stopping = cmd.Process, exited, false
	n.mu.Unlock()
	var wait sync.WaitGroup
	wait.Go(func() {
		err := cmd.Wait()
		n.mu.Lock()
		n.process, n.exitErr = nil, err
		if !n.stopping {
			n.unexpectedExits = append(n.unexpectedExits, fmt.Errorf("%s exited unexpectedly: %w", n.Name, err))
		}
		n.mu.Unlock()
		close(exited)
	})
	return nil
}

func (n *Node) commandLine() []string {
	common := []string{"--data-dir", n.Dir, "--executor", n.config.Executor,
		"--disk-high", "99%", "--disk-low", "98%"} // the host's disk may be nearly full
	if n.worker {
		return slices.Concat([]string{n.config.Binary, "worker"}, common, n.Args)
	}
	listen, cluster := n.Host+":0", n.Host+":0"
	if n.clusterAddr != "" {
		_, listen, _ = strings.Cut(n.API, "://")
		cluster = n.clusterAddr
	}
	args := []string{"node", "--name", n.Name, "--listen", listen, "--cluster-listen", cluster,
		"--allow-protocol", "https,ssh," + n.config.Protocol}
	if n.Join != nil {
		args = append(args, "--join", n.Join.clusterAddr)
		if n.ID == "" {
			args = append(args, "--token-file", n.Join.JoinToken())
		}
	}
	argv := slices.Concat(n.Wrapper, []string{cmp.Or(n.Binary, n.config.Binary)}, args, common, n.config.Args, n.Args)
	if n.Namespace.Name != "" {
		argv = n.Namespace.wrap(argv...)
	}
	return argv
}

func (n *Node) logPath() string { return n.Dir + ".log" }

// Log returns the output of all of the node's processes so far.
func (n *Node) Log() string {
	data, err := os.ReadFile(n.logPath())
	if err != nil {
		return err.Error()
	}
	return string(data)
}

// readInfo reads the node's ID, addresses and API token from its data directory.
func (n *Node) readInfo() error {
	data, err := os.ReadFile(filepath.Join(n.Dir, "node.json"))
	if err != nil {
		return err
	}
	token, err := os.ReadFile(filepath.Join(n.Dir, "api-token"))
	if err != nil {
		return err
	}
	var info nodeInfo
	if err := json.Unmarshal(data, &info); err != nil {
		return err
	}
	n.ID, n.API, n.clusterAddr, n.Token = info.ID, info.API, info.Cluster, strings.TrimSpace(string(token))
	return nil
}

// Move changes the node's address for its next start. The ports stay the same.
func (n *Node) Move(host string) error {
	_, apiPort, err := net.SplitHostPort(strings.TrimPrefix(n.API, "http://"))
	if err != nil {
		return fmt.Errorf("move %s: %w", n.Name, err)
	}
	_, clusterPort, err := net.SplitHostPort(n.clusterAddr)
	if err != nil {
		return fmt.Errorf("move %s: %w", n.Name, err)
	}
	n.Host, n.API, n.clusterAddr = host, "http://"+net.JoinHostPort(host, apiPort), net.JoinHostPort(host, clusterPort)
	return nil
}

// ClusterAddr returns the host:port that other nodes pass to --join.
func (n *Node) ClusterAddr() string { return n.clusterAddr }

// JoinToken returns the path of the file that holds the cluster's join token.
func (n *Node) JoinToken() string { return filepath.Join(n.Dir, "join-token") }

// Running reports whether the node's process is running.
func (n *Node) Running() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.process != nil
}

// UnexpectedExits returns one error for each time that the process exited without a call to Stop, Kill or Abort.
func (n *Node) UnexpectedExits() []error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.unexpectedExits)
}

// ExpectExit declares that the running process is about to exit by itself, as it does after "narwhal leave".
func (n *Node) ExpectExit() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.stopping = true
}

// Exit returns the error from the most recent exit of the process, or nil if it exited with status 0.
func (n *Node) Exit() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.exitErr
}

// Kill sends SIGKILL and waits until the process has exited. Its steps keep running until the node is restarted.
func (n *Node) Kill() error { return n.terminate(syscall.SIGKILL, time.Minute) }

// Crash kills the process and its steps, as a host failure would.
func (n *Node) Crash() error {
	if err := n.Kill(); err != nil {
		return err
	}
	_, err := supervise.KillAll(n.Owns)
	return err
}

// Owns reports whether p belongs to one of the node's steps.
func (n *Node) Owns(p supervise.Proc) bool {
	return n.ID != "" && slices.Contains(p.Environ(), "NARWHAL_NODE_ID="+string(n.ID))
}

// Stop sends SIGTERM and waits until the process has exited.
func (n *Node) Stop() error { return n.terminate(syscall.SIGTERM, time.Minute) }

// Abort sends SIGQUIT, which makes a hung process log its goroutine stacks and exit.
func (n *Node) Abort() error { return n.terminate(syscall.SIGQUIT, time.Minute) }

// Signal sends a signal, such as SIGSTOP.
func (n *Node) Signal(s syscall.Signal) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.process == nil {
		return fmt.Errorf("signal %s: the node is not running", n.Name)
	}
	return n.process.Signal(s)
}

// WaitExit waits until the process has exited, and returns the same error as Exit.
func (n *Node) WaitExit(ctx context.Context) error {
	n.mu.Lock()
	exited := n.exited
	n.mu.Unlock()
	select {
	case <-exited:
		return n.Exit()
	case <-ctx.Done():
		return fmt.Errorf("wait for %s to exit: %w", n.Name, ctx.Err())
	}
}

func (n *Node) terminate(s syscall.Signal, timeout time.Duration) error {
	n.mu.Lock()
	process, exited := n.process, n.exited
	n.stopping = true
	n.mu.Unlock()
	if process == nil {
		return nil
	}
	if err := process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("signal %s: %w", n.Name, err)
	}
	select {
	case <-exited:
		return nil
	case <-time.After(timeout):
		err := fmt.Errorf("%s did not exit within %s of signal %q", n.Name, timeout, s)
		if s == syscall.SIGTERM {
			err = errors.Join(err, n.Abort()) // the stack dump shows where it hangs
		}
		return err
	}
}

// Client returns an API client that uses only this node.
func (n *Node) Client() (*client.Client, error) {
	return client.New(client.Config{Addrs: []string{n.API}, Token: n.Token, Transport: Transport(n.Dir)})
}

// PID returns the process ID, or 0 if the node is not running.
func (n *Node) PID() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.process == nil {
		return 0
	}
	return n.process.Pid
}
