package dockerproxy

// This file serves the socket of a job's private engine.

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/mount"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// Private describes an engine that belongs to one job.
type Private struct {
	Engine string // path of its socket
	// Shared lists the directories that the job and the engine have at the same path. NotShared lists the exceptions.
	Shared, NotShared []string
	// Objects is the directory from which the checkout in Workspace borrows git objects, if any. The engine has it at
	// ObjectsSource.
	Workspace, Objects, ObjectsSource string
	// JobContainer starts the names of the job's own container and of its services, which are on another engine.
	JobContainer string
	// Services is the path of the socket of ServeServices. It is empty if the job has none.
	Services string
	// SyncPorts makes the ports that are open in the job or at the engine available to both.
	SyncPorts func()
}

// Serve forwards one request of a client, and closes the connection.
func (e *Private) Serve(ctx context.Context, client *net.UnixConn) {
	(&proxy{cfg: Config{Engine: e.Engine}, private: e}).serve(ctx, client)
}

func (p *proxy) servePrivate(ctx context.Context, client *net.UnixConn, req *http.Request, in *bufio.Reader) {
	e, post := p.private, route(req, http.MethodPost)
	if post != "" { // the request may use a port that the job has just opened or closed
		e.SyncPorts()
	}

	switch {
	case e.isForHostEngine(route(req, req.Method)):
		e.forwardToNode(ctx, client, req, in)
	case post == "/containers/create":
		p.serveCreate(ctx, client, req, e.editContainer)
	case post == "/volumes/create":
		p.serveCreate(ctx, client, req, e.checkVolume)
	case changesPorts(req):
		p.serveWhole(client, req, func(_ int, body []byte) ([]byte, error) {
			e.SyncPorts()
			return body, nil
		})
	case awaitExit.MatchString(post):
		p.serveWait(client, req)
	default:
		p.serveStream(client, req, in)
	}
}

// isForHostEngine reports whether a route names the job's own container, a service, or a command in a service.
func (e *Private) isForHostEngine(route string) bool {
	return e.JobContainer != "" &&
		(strings.HasPrefix(route, "/containers/"+e.JobContainer) || strings.HasPrefix(route, "/exec/"+e.JobContainer))
}

// nodeTimeout is how long a request for a service waits for a node that is restarting.
const nodeTimeout = time.Minute

// forwardToNode sends a request to ServeServices.
func (e *Private) forwardToNode(ctx context.Context, client *net.UnixConn, req *http.Request, in *bufio.Reader) {
	if e.Services == "" {
		writeError(client, http.StatusBadRequest, errOtherEngine)
		return
	}

	node := &proxy{cfg: Config{Engine: e.Services}}
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	for ctx.Err() == nil && !node.accepts() {
		backoff.Sleep(ctx, time.Second)
	}
	node.serveStream(client, req, in)
}

// accepts reports whether the engine's socket accepts a connection.
func (p *proxy) accepts() bool {
	conn, err := p.dial()
	return err == nil && conn.Close() == nil
}

// serveWait forwards a request that waits for a container's exit. The engine sends the header at once, and the body after
// the exit. By then the job must be able to use the container's ports for itself.
func (p *proxy) serveWait(client *net.UnixConn, req *http.Request) {
	engine, err := p.dial()
	if err == nil {
		defer func() { _ = engine.Close() }()
		err = req.Write(engine)
	}
	if err != nil {
		writeError(client, http.StatusBadGateway, err)
		return
	}

	_, _ = io.Copy(beforeWrite{client, p.private.SyncPorts}, engine) // either side may disconnect
}

// beforeWrite calls a function before each write.
type beforeWrite struct {
	w    io.Writer
	call func()
}

func (b beforeWrite) Write(data []byte) (int, error) {
	b.call()
	return b.w.Write(data)
}

var errPrivileged = errors.New("the job's private engine cannot run a privileged container; remove --privileged " +
	"(--cap-add works), use the driver \"docker\" for Buildx, or run the job with the capability docker instead of engine")

// editContainer refuses a container that cannot work as it would on a machine of its own.
func (e *Private) editContainer(_ context.Context, body object) error {
	image, errImage := get[string](body, "Image")
	host, errHost := get[struct {
		Privileged bool
		Binds      []string
		Mounts     []mount.Mount
	}](body, "HostConfig")
	if err := errors.Join(errImage, errHost); err != nil {
		return err
	}
	// Testcontainers for Java asks for that mode only so that its cleaner can open the socket under SELinux.
	if host.Privileged && !strings.Contains(image, "testcontainers/ryuk") {
		return errPrivileged
	}

	sources := bindSources(host.Binds, host.Mounts)
	for _, source := range sources {
		if err := e.checkSource(source); err != nil {
			return err
		}
	}

	return updateObject(body, "HostConfig", func(config object) error {
		return errors.Join(
			update(config, "Privileged", func(bool) (bool, error) { return false, nil }),
			fitLimits(config),
			update(config, "Binds", func(binds []string) ([]string, error) { return e.withObjects(binds, sources), nil }),
		)
	})
}

// withObjects adds the borrowed git objects to the binds of a container that mounts the workspace. Without them, git would
// not work there.
func (e *Private) withObjects(binds, sources []string) []string {
	inWorkspace := func(source string) bool { return isIn(source, e.Workspace) }
	if e.Objects == "" || !slices.ContainsFunc(sources, inWorkspace) || slices.Contains(sources, e.ObjectsSource) {
		return binds
	}
	return append(binds, e.ObjectsSource+":"+e.Objects+":ro")
}

// bindSources returns the paths on the engine's host that a container mounts.
func bindSources(binds []string, mounts []mount.Mount) (sources []string) {
	for _, bind := range binds {
		if source, _, ok := strings.Cut(bind, ":"); ok && path.IsAbs(source) {
			sources = append(sources, path.Clean(source))
		}
	}
	for _, m := range mounts {
		if m.Type == mount.TypeBind && path.IsAbs(m.Source) {
			sources = append(sources, path.Clean(m.Source))
		}
	}
	return sources
}

// checkVolume checks the directory of a volume that the local driver bind-mounts.
func (e *Private) checkVolume(_ context.Context, body object) error {
	options, err := get[map[string]string](body, "DriverOpts")
	if err != nil || !path.IsAbs(options["device"]) {
		return err
	}
	return e.checkSource(path.Clean(options["device"]))
}

// machinePaths describe a machine, and hold none of a job's files. A container gets the engine's.
var machinePaths = []string{
	"/dev", "/proc", "/sys", "/run/docker.sock", "/var/run/docker.sock", "/var/lib/docker",
	"/etc/group", "/etc/hosts", "/etc/localtime", "/etc/passwd", "/etc/resolv.conf", "/etc/ssl/certs", "/etc/timezone",
}

// checkSource refuses a path at which the engine does not have the job's files. A container would get an empty or a
// different directory there, and a check of its files could pass.
func (e *Private) checkSource(source string) error {
	contains := func(dir string) bool { return isIn(source, dir) }
	isShared := slices.ContainsFunc(e.Shared, contains) && !slices.ContainsFunc(e.NotShared, contains)
	isOfMachine := slices.ContainsFunc(machinePaths, contains) && !strings.HasPrefix(source, "/dev/shm/")
	if isShared || isOfMachine || source == e.ObjectsSource {
		return nil
	}
	return fmt.Errorf("the job's private engine cannot mount %s, because it has only the workspace, /tmp, and the HOME "+
		"in /root or /home of the job's main container, without the volumes below them; "+
		"move the files to the workspace or /tmp, or use a named volume", source)
}

// isIn reports whether a clean path is dir or is below it.
func isIn(name, dir string) bool { return name == dir || strings.HasPrefix(name, dir+"/") }
