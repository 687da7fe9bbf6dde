package testcluster

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"regexp"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// BreakableEngine is a proxy for a Docker engine that can fail for single processes.
type BreakableEngine struct {
	Socket string

	server *httptest.Server
	proxy  *httputil.ReverseProxy

	mu     sync.Mutex
	faults map[int]activeFault // by process ID
}

// EngineFault selects the requests that fail, and how.
type EngineFault struct {
	paths *regexp.Regexp
	hangs bool // until the repair; the engine then gets the request
}

var newContainerPaths = regexp.MustCompile(`/containers/.*(create|rename)$`)

// The ways in which an engine can fail.
var (
	EngineHangs         = EngineFault{regexp.MustCompile(""), true}
	EngineHangsInCreate = EngineFault{newContainerPaths, true}
	EngineRefuses       = EngineFault{newContainerPaths, false}
)

type activeFault struct {
	EngineFault
	repaired chan struct{}
}

type clientKey struct{}

// NewBreakableEngine listens at socket, and passes requests to the engine at target.
func NewBreakableEngine(socket, target string) (*BreakableEngine, error) {
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return nil, err
	}

	e := &BreakableEngine{Socket: socket, faults: make(map[int]activeFault)}
	e.proxy = &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", "docker" },
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", target)
		}},
		FlushInterval: -1,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusBadGateway)
		},
	}

	e.server = httptest.NewUnstartedServer(http.HandlerFunc(e.serve))
	_ = e.server.Listener.Close()
	e.server.Listener = listener
	e.server.Config.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		return context.WithValue(ctx, clientKey{}, clientPID(conn.(*net.UnixConn)))
	}
	e.server.Start()
	return e, nil
}

func clientPID(conn *net.UnixConn) (pid int) {
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			if client, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
				pid = int(client.Pid)
			}
		})
	}
	return pid
}

func (e *BreakableEngine) serve(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	fault, broken := e.faults[r.Context().Value(clientKey{}).(int)]
	e.mu.Unlock()

	switch {
	case broken && strings.HasSuffix(r.URL.Path, "/events") && strings.Contains(r.URL.Query().Get("filters"), `"start"`):
		return // an engine with this fault would not have started the containers of the other processes
	case !broken || !fault.paths.MatchString(r.URL.Path):
	case fault.hangs:
		<-fault.repaired
	default:
		http.Error(w, "error creating overlay mount: input/output error", http.StatusInternalServerError)
		return
	}
	e.proxy.ServeHTTP(w, r)
}

// Break gives a fault to the requests of a process. The caller must call repair before Close.
func (e *BreakableEngine) Break(pid int, fault EngineFault) (repair func()) {
	e.mu.Lock()
	defer e.mu.Unlock()

	repaired := make(chan struct{})
	e.faults[pid] = activeFault{fault, repaired}

	return sync.OnceFunc(func() {
		e.mu.Lock()
		defer e.mu.Unlock()

		delete(e.faults, pid)
		close(repaired)
	})
}

// Close stops the proxy.
func (e *BreakableEngine) Close() {
	e.server.CloseClientConnections()
	e.server.Close()
}
