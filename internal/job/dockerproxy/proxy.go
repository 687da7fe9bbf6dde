// Package dockerproxy forwards a job's requests to the Docker engine. It labels the containers, networks and volumes
// that the job creates, so that the executor can remove them, and translates the job's paths in bind mounts. It omits
// the objects of other jobs from lists. That prevents accidents; the proxy is not a security boundary.
//
// For a job's private engine, it explains the requests that cannot work, and sends those for the job's services to the
// node; see Private and ServeServices.
//
// Invariant: a connection carries one request. Unless the response is short, bytes are then copied unchanged in both
// directions, so streamed and hijacked connections work without being parsed.
//
// Start reading at Main.
package dockerproxy

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
)

// Names of the files in a proxy's directory.
const (
	SocketFile = "docker.sock"
	configFile = "config.json"
)

// Config configures a proxy.
type Config struct {
	Engine string `json:"engine"` // path of the engine's socket
	// Label and Value are added to the labels of the objects that the job creates.
	Label string `json:"label"`
	Value string `json:"value"`
	// Paths maps paths in the job's containers to paths on the engine's host.
	Paths map[string]string `json:"paths"`
	// ReadOnly is true for the keys of Paths that the job can only read.
	ReadOnly map[string]bool `json:"read_only"`
	// Hidden lists prefixes of label keys. Lists omit the objects with such a label, unless they belong to the job.
	Hidden []string `json:"hidden"`
	// Own holds labels that together identify the objects that the executor has created for the job.
	Own map[string]string `json:"own"`

	// Gateway is the host's address on the job's network. It is set only if the supervisor calls WatchPorts.
	Gateway string `json:"gateway,omitempty"`
}

// WriteConfig stores cfg in dir, where Main reads it.
func WriteConfig(dir string, cfg Config) error {
	data, err := json.Marshal(cfg)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, configFile), data, 0o644)
}

// Main serves SocketFile in dir until ctx is done or the process gets SIGTERM. It returns when the engine has responded
// to all requests that create an object, so that the caller can then list every object of the job.
func Main(ctx context.Context, dir string) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM)
	defer stop()
	p := new(proxy)
	data, err := os.ReadFile(filepath.Join(dir, configFile))
	if err == nil {
		err = json.Unmarshal(data, &p.cfg)
	}
	if err != nil {
		return fmt.Errorf("read the Docker proxy's configuration: %w", err)
	}
	if p.engine, err = newEngineClient(p.cfg.Engine); err != nil {
		return fmt.Errorf("connect the Docker proxy to the engine: %w", err)
	}
	l, err := listen(filepath.Join(dir, SocketFile))
	if err != nil {
		return fmt.Errorf("create the Docker proxy's socket: %w", err)
	}
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	defer p.creating.Lock()
	var conns sync.WaitGroup // not waited for: streams end when the process exits
	for {
		conn, err := l.AcceptUnix()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("accept a connection to the Docker proxy: %w", err)
		}
		conns.Go(func() { p.serve(context.WithoutCancel(ctx), conn) })
	}
}

// listen creates a socket that every user can open.
func listen(path string) (*net.UnixListener, error) {
	_ = os.Remove(path) // left by an earlier start of the attempt
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o666); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

type proxy struct {
	cfg      Config
	engine   engineAPI
	creating sync.RWMutex // read-locked while a request creates an object
	watcher  portWatcher
	private  *Private // nil for the host's engine
}

// serve forwards one request and everything that follows it.
func (p *proxy) serve(ctx context.Context, client *net.UnixConn) {
	var kept bool
	defer func() {
		if !kept {
			_ = client.Close()
		}
	}()
	in := bufio.NewReader(client)
	start, err := in.Peek(len(http2Preface))
	if err != nil {
		return
	}
	if string(start) == http2Preface { // BuildKit's gRPC
		p.forward(client, func(engine *net.UnixConn) { copyAndClose(engine, in) })
		return
	}
	req, err := http.ReadRequest(in)
	if err != nil {
		writeError(client, http.StatusBadRequest, err)
		return
	}
	if req.URL.Path == portsPath && p.private == nil {
		kept = p.watcher.accept(client, in)
		return
	}
	prepare(req)
	if req.Header.Get("Expect") == "100-continue" {
		req.Header.Del("Expect")
		_, _ = io.WriteString(client, "HTTP/1.1 100 Continue\r\n\r\n") // a failure ends the request later
	}
	if p.private != nil {
		p.servePrivate(ctx, client, req, in)
		return
	}
	p.rewriteQuery(req)
	if edit := p.editorOf(req); edit != nil {
		p.serveCreate(ctx, client, req, edit)
		return
	}
	if filter := p.filterOf(req); filter != nil {
		p.serveList(client, req, filter)
		return
	}
	switch {
	case p.cfg.Gateway == "":
	case changesPorts(req):
		p.serveWhole(client, req, func(_ int, body []byte) ([]byte, error) {
			p.syncPorts(ctx)
			return body, nil
		})
		return
	case awaitExit.MatchString(route(req, http.MethodPost)):
		defer p.syncPorts(ctx)
	}
	p.serveStream(client, req, in)
}

// serveStream forwards a request, and then copies both directions. in has the client's input after the request.
func (p *proxy) serveStream(client *net.UnixConn, req *http.Request, in *bufio.Reader) {
	p.forward(client, func(engine *net.UnixConn) {
		if req.Write(engine) != nil {
			in.Reset(http.NoBody)
		}
		copyAndClose(engine, in)
	})
}

const http2Preface = "PRI "

// serveCreate forwards a request that creates an object. It waits for the response even if the client disconnects,
// because the engine would create the object anyway.
func (p *proxy) serveCreate(ctx context.Context, client *net.UnixConn, req *http.Request, edit editFunc) {
	body, err := io.ReadAll(http.MaxBytesReader(nil, req.Body, maxBody))
	if err != nil {
		writeError(client, http.StatusBadRequest, err)
		return
	}
	p.creating.RLock()
	defer p.creating.RUnlock()
	if body, err = editJSON(body, func(o object) error { return edit(ctx, o) }); err != nil {
		writeError(client, http.StatusBadRequest, err)
		return
	}
	req.Body, req.ContentLength, req.TransferEncoding = io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
	p.forward(client, func(engine *net.UnixConn) { _ = req.Write(engine) }) // on failure, the engine closes the connection
}

// maxBody limits the size of a request that creates an object, in bytes.
const maxBody = 16 << 20

// prepare asks the engine to close the connection after its response.
func prepare(req *http.Request) {
	connection := "close"
	if req.Header.Get("Upgrade") != "" {
		connection = "close, Upgrade"
	}
	req.Header.Set("Connection", connection)
	req.Host = "docker" // some clients send the socket's path, which is not a valid host
}

// forward connects to the engine, runs send, and copies the engine's output to the client until the engine closes the
// connection.
func (p *proxy) forward(client *net.UnixConn, send func(engine *net.UnixConn)) {
	engine, err := p.dial()
	if err != nil {
		writeError(client, http.StatusBadGateway, err)
		return
	}
	var sending sync.WaitGroup
	sending.Go(func() { send(engine) })
	_, _ = io.Copy(client, engine) // either side may disconnect
	_ = engine.Close()
	_ = client.Close()
	sending.Wait()
}

func (p *proxy) dial() (*net.UnixConn, error) {
	return net.DialUnix("unix", nil, &net.UnixAddr{Name: p.cfg.Engine, Net: "unix"})
}

// copyAndClose copies the client's input to the engine, and passes on its end, as for the standard input of
// `docker run -i`.
func copyAndClose(engine *net.UnixConn, client io.Reader) {
	_, _ = io.Copy(engine, client) // either side may disconnect
	_ = engine.CloseWrite()
}

// writeError responds in the engine's format.
func writeError(client io.Writer, status int, err error) {
	_, _ = fmt.Fprintf(client, "HTTP/1.1 %d %s\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n%s",
		status, http.StatusText(status), errorBody(err))
}

func errorBody(err error) []byte {
	body, _ := json.Marshal(map[string]string{"message": "narwhal's Docker proxy: " + err.Error()}) // strings always encode
	return body
}
