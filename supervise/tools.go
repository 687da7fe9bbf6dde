package supervise

// This file serves the shims of package runnertools. A shim asks for a tool through a socket, so the installation has
// none of the caller's input, output, user or signals.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/jobsocket"
	"github.com/codepr/narwhal/internal/workflow/runnertools"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

// toolRequestTimeout is how long a shim may take to send its request.
const toolRequestTimeout = 10 * time.Second

// toolServer installs the tools of one job. Its methods do nothing if it is nil.
type toolServer struct {
	run     *run
	shims   string // see steps.Job.Shims
	release runnertools.Release

	installing sync.Mutex

	mu       sync.Mutex
	proxies  []string // the proxy variables of the current process
	failures []toolFailure
}

// toolFailure is an installation that has failed since the last process ended.
type toolFailure struct{ command, message string }

// newToolServer returns nil if the job installs no tools. The supervisor must still be root.
func (r *run) newToolServer() *toolServer {
	job := r.task.Workflow
	if job == nil || job.Shims == "" {
		return nil
	}

	s := &toolServer{run: r, shims: job.Shims, release: runnertools.ParseRelease(steps.ImageOS())}
	if s.release == "" {
		return nil
	}
	if _, path := findInstaller(systemEnv); path == "" {
		return nil
	}
	if err := runnertools.ExtendSudoPath(func(path string) string { return s.withShims(path, nil) }); err != nil {
		r.log.Printf("sudo will not find the tools that the image lacks: %v", err)
	}
	if err := runnertools.HideFromDpkg(s.shims); err != nil {
		r.log.Printf("the scripts of packages may call tools that the image lacks: %v", err)
	}
	if err := s.release.HookPython(s.shims); err != nil {
		r.log.Printf("python3 will not install its modules pip and venv: %v", err)
	}
	return s
}

// start serves the shims until stop is called, or ctx ends.
func (s *toolServer) start(ctx context.Context) (stop func(), err error) {
	if s == nil {
		return func() {}, nil
	}
	listener, closeListener, err := jobsocket.Listen(s.run.task.SocketDir, runnertools.Socket)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(ctx)
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			serving.Go(func() { s.serve(ctx, conn) })
		}
	})
	return func() {
		cancel()
		closeListener()
		serving.Wait()
	}, nil
}

func (s *toolServer) serve(ctx context.Context, conn net.Conn) {
	defer func() { _ = conn.Close() }() // the shim reports a missing response
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	var command string
	_ = conn.SetReadDeadline(time.Now().Add(toolRequestTimeout))
	if _, err := fmt.Fscanln(io.LimitReader(conn, runnertools.MaxMessage), &command); err != nil {
		return
	}

	response, err := s.provide(ctx, command)
	if err != nil {
		response = err.Error()
	}
	_, _ = io.WriteString(conn, response) // the caller may have been killed
}

// provide returns the path of the command of a request, and installs it if necessary.
func (s *toolServer) provide(ctx context.Context, request string) (path string, err error) {
	command, module, lacksModule := strings.Cut(request, ":")
	lacking := command
	if lacksModule {
		lacking = fmt.Sprintf("the module %.20s of %s", module, command)
	}

	tool, ok := runnertools.Find(command)
	if !ok || !tool.Installs(s.release) {
		return "", fmt.Errorf("%.100q is not a tool that narwhal installs", command)
	}

	s.installing.Lock()
	defer s.installing.Unlock()
	if path := findTool(tool, command); path != "" && !lacksModule { // a parallel call has installed it
		return path, nil
	}
	if message := s.failureOf(command); message != "" { // a loop must not wait for the network each time
		return "", errors.New(message)
	}

	s.mu.Lock()
	proxies := s.proxies
	s.mu.Unlock()
	missing := missingTools(s.release)
	if path, err = s.run.installTool(ctx, tool, command, lacking, s.release, proxies); err == nil {
		s.run.completeTools(ctx, missing, s.release, proxies)
		return path, nil
	}

	message := fmt.Sprintf("%s lacks %s, and %v; correct that, use an image that has it, or turn off the setting install-tools",
		s.run.task.where(), lacking, err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures = append(s.failures, toolFailure{command, message})
	return "", errors.New(message)
}

func (s *toolServer) failureOf(command string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.failures {
		if f.command == command {
			return f.message
		}
	}
	return ""
}

// withShims returns the PATH of a process that has the variables env.
func (s *toolServer) withShims(path string, env []string) string {
	if s == nil {
		return path
	}

	hasEngine := s.run.task.Workflow.Docker.NoEngine == "" || lookupEnv(env, "DOCKER_HOST") != ""
	return s.release.WithShims(path, s.shims, hasEngine)
}

// prepare returns the variables that let a process find the shims.
func (s *toolServer) prepare(p steps.Process) []string {
	if s == nil {
		return nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.proxies = nil
	for _, entry := range p.Env {
		if name, _, _ := strings.Cut(entry, "="); runnertools.IsProxyVariable(name) {
			s.proxies = append(s.proxies, entry)
		}
	}

	path := lookupEnv(p.Env, "PATH")
	if onlyProbesYarn(p) {
		return []string{"PATH=" + runnertools.WithoutShims(path, s.shims)}
	}
	return []string{"PATH=" + s.withShims(path, p.Env)}
}

// onlyProbesYarn reports whether a process is setup-node in a project that does not use yarn. The action prints the
// version of any yarn that it finds, which is not worth an installation.
func onlyProbesYarn(p steps.Process) bool {
	if !strings.HasSuffix(strings.ToLower(lookupEnv(p.Env, "GITHUB_ACTION_REPOSITORY")), "/setup-node") {
		return false
	}

	_, err := os.Stat(filepath.Join(p.Dir, "yarn.lock"))
	return err != nil && lookupEnv(p.Env, "INPUT_CACHE") != "yarn"
}

// result fails a process during which an installation has failed, whatever its exit code is. A script can lose the
// status of a command, as in `test -z "$(gofmt -l .)"`.
func (s *toolServer) result(res exitResult) exitResult {
	if s == nil {
		return res
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.failures) > 0 && (passed(res) || res.cause == fsm.CauseFailure) {
		res.status, res.cause, res.exitCode = fsm.Failed, fsm.CauseFailure, exitNotFound
		res.message = s.run.mask.String(s.failures[0].message)
	}
	s.failures = nil
	return res
}
