package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/codepr/narwhal/internal/job/dockerproxy"
	"github.com/codepr/narwhal/internal/job/engine/enginesocket"
	"github.com/codepr/narwhal/internal/job/jobsocket"
	"github.com/codepr/narwhal/internal/job/portrelay"
	"github.com/codepr/narwhal/internal/job/pullcache"
)

// supervisorTimeout is how long a started engine waits for the job's supervisor, which may have exited.
const supervisorTimeout = time.Minute

// Sidecar runs as the first process of the engine's container. It reads a Config from in, and writes to out whether the
// engine has started. It returns when the job's supervisor has disconnected, or the engine has stopped. The exit of this
// process ends all others, and is also what stops the goroutines that Sidecar has started.
func Sidecar(ctx context.Context, in io.Reader, out io.Writer) error {
	s := new(sidecar)
	err := json.NewDecoder(in).Decode(&s.cfg)
	if err == nil {
		err = s.isolate()
	}
	if err == nil {
		err = s.start(ctx)
	}

	if writeErr := enginesocket.WriteStatus(out, err); err != nil || writeErr != nil || s.cfg.Probe {
		return errors.Join(err, writeErr)
	}
	return s.serve(ctx)
}

type sidecar struct {
	cfg    Config
	daemon *daemonProcess
	job    *network // this process's own
	engine *network
	ports  *portMirror

	clients, stepClients net.Listener

	background sync.WaitGroup // not waited for
}

// isolate does all that needs capabilities, and then drops them.
func (s *sidecar) isolate() (err error) {
	if s.daemon, err = startDaemon(s.cfg); err != nil {
		return err
	}
	if err := s.daemon.joinCgroups(s.cfg.Cgroups); err != nil {
		return fmt.Errorf("apply the job's limits: %w", err)
	}

	if s.job, err = ownNetwork(); err != nil {
		return err
	}
	if s.engine, err = networkOf(s.daemon.pid()); err != nil {
		return err
	}
	if err := connect(s.engine, s.daemon.pid()); err != nil {
		return fmt.Errorf("connect the engine to the job's network: %w", err)
	}

	return dropPrivileges()
}

// dropPrivileges changes the user of all threads, which clears their capabilities.
func dropPrivileges() error {
	err := errors.Join(
		syscall.Setgroups(nil),
		syscall.Setresgid(sidecarID, sidecarID, sidecarID),
		syscall.Setresuid(sidecarID, sidecarID, sidecarID),
	)
	if err != nil {
		return fmt.Errorf("drop privileges: %w", err)
	}
	return nil
}

// start starts the servers that dockerd uses, and then dockerd.
func (s *sidecar) start(ctx context.Context) error {
	if s.cfg.Probe {
		return s.daemon.run(daemonConfig{Probe: true})
	}

	relays := portrelay.NewGroup(ctx)
	resolvConf, err := relayDNS(relays)
	if err != nil {
		return fmt.Errorf("forward DNS: %w", err)
	}

	pulls, err := pullcache.New(s.cfg.Pulls)
	if err != nil {
		return err
	}
	pullPort, err := s.servePulls(pulls)
	if err != nil {
		return err
	}

	err = s.daemon.run(daemonConfig{
		ResolvConf: resolvConf, Authority: pulls.Authority(), Proxy: fmt.Sprintf("http://127.0.0.1:%d", pullPort),
		DiskBytes: s.cfg.DiskBytes, OOMScore: s.cfg.OOMScore, Network: s.cfg.Network,
	})
	if err != nil {
		return err
	}

	s.ports = newPortMirror(relays, s.job, s.engine, port{"tcp", pullPort})
	s.ports.sync()
	s.background.Go(func() { s.ports.run(ctx) })

	if s.stepClients, _, err = jobsocket.Listen(s.cfg.SocketDir, enginesocket.StepSidecarFile); err != nil {
		return err
	}
	s.clients, _, err = jobsocket.Listen(s.cfg.SocketDir, enginesocket.SidecarFile)
	return err
}

// servePulls serves dockerd's HTTP proxy on the engine's loopback interface, and returns the port.
func (s *sidecar) servePulls(pulls http.Handler) (int, error) {
	var l net.Listener
	var err error
	s.engine.do(func() { l, err = net.Listen("tcp", "127.0.0.1:0") })
	if err != nil {
		return 0, fmt.Errorf("open the port for pulls: %w", err)
	}

	server := &http.Server{Handler: pulls, ReadHeaderTimeout: time.Minute, ErrorLog: log.New(io.Discard, "", 0)}
	s.background.Go(func() { _ = server.Serve(l) }) // dockerd reports a proxy that is down
	return l.Addr().(*net.TCPAddr).Port, nil
}

// serve serves the Docker socket for as long as the first connection, which is the supervisor's, is open.
func (s *sidecar) serve(ctx context.Context) error {
	clients := s.clients.(*net.UnixListener)
	_ = clients.SetDeadline(time.Now().Add(supervisorTimeout))
	supervisor, err := clients.Accept()
	if err != nil {
		return fmt.Errorf("wait for the job: %w", err)
	}
	_ = clients.SetDeadline(time.Time{})

	s.background.Go(func() { s.serveClients(ctx, clients, s.cfg.NotShared) })
	s.background.Go(func() {
		s.serveClients(ctx, s.stepClients.(*net.UnixListener), slices.Concat(s.cfg.NotShared, s.cfg.NotSharedWithSteps))
	})
	s.background.Go(func() {
		_, _ = io.Copy(io.Discard, supervisor) // an error also means that the job has ended
		s.daemon.stop()
	})

	_ = enginesocket.WriteStatus(supervisor, s.daemon.wait()) // the job may have ended
	return nil
}

func (s *sidecar) serveClients(ctx context.Context, clients *net.UnixListener, notShared []string) {
	proxy := &dockerproxy.Private{
		Engine: daemonSocket, Workspace: s.cfg.Workspace, Objects: s.cfg.Objects, ObjectsSource: ObjectsDir,
		NotShared: notShared, JobContainer: s.cfg.JobContainer, Services: s.cfg.ServicesSocket, SyncPorts: s.ports.sync,
	}
	for _, share := range s.cfg.Shared {
		proxy.Shared = append(proxy.Shared, share.Target)
	}

	for {
		client, err := clients.AcceptUnix()
		if err != nil { // too many open files
			time.Sleep(mirrorInterval)
			continue
		}
		s.background.Go(func() { proxy.Serve(ctx, client) })
	}
}
