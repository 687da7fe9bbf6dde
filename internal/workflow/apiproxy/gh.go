package apiproxy

// gh ignores GITHUB_API_URL. With the setting http_unix_socket, it sends all requests to one socket, without TLS.

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/internal/job/loopback"
)

const (
	ghConfigVariable = "GH_CONFIG_DIR"
	ghConfigFile     = "config.yml"
	ghSocketKey      = "http_unix_socket:"
	ghAPIPath        = "/api/v3" // gh assumes it for every host but github.com
)

// ghEnv returns the variable that selects the job's configuration of gh. A container that inherits the variable either
// has the directory with its socket, or has neither and reaches the forge directly. The caller holds mu.
func (p *Proxy) ghEnv(ctx context.Context, env variables) ([]string, error) {
	dir := filepath.Join(p.Temp, ".gh") // upload-artifact skips hidden files
	extra := []string{ghConfigVariable + "=" + dir}
	if _, err := os.Lstat(dir); err == nil { // otherwise this is the first step, or one has emptied RUNNER_TEMP
		return extra, nil
	}

	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	listener, err := listen(filepath.Join(dir, "socket"))
	if err != nil {
		return nil, err
	}

	server := loopback.On(listener)
	server.Serve(ctx, http.HandlerFunc(p.serveGH), loopback.CloseAfterResponse)
	p.servers = append(p.servers, server)

	usual := filepath.Join(cmp.Or(env["XDG_CONFIG_HOME"], filepath.Join(env["HOME"], ".config")), "gh")
	return extra, writeGHConfig(dir, usual, listener.Addr().String())
}

// GHHostEnv returns the variables that direct gh to the job's forge, if a step's variables have the token for that forge
// and no host. gh would otherwise send that token to github.com.
func GHHostEnv(forgeURL string, stepEnv []string, isToken func(string) bool) []string {
	server, err := url.Parse(forgeURL)
	if err != nil || server.Hostname() == "" || server.Hostname() == "github.com" {
		return nil
	}

	env := parseVariables(stepEnv)
	token := cmp.Or(env["GH_TOKEN"], env["GITHUB_TOKEN"])
	if env["GH_HOST"] != "" || token == "" || !isToken(token) {
		return nil
	}

	extra := []string{"GH_HOST=" + server.Hostname()} // with a port, gh matches no remote
	if env["GH_ENTERPRISE_TOKEN"] == "" && env["GITHUB_ENTERPRISE_TOKEN"] == "" {
		extra = append(extra, "GH_ENTERPRISE_TOKEN="+token)
	}
	return extra
}

// writeGHConfig writes a configuration that has the socket, and the settings and logins in gh's usual directory.
func writeGHConfig(dir, usual, socket string) error {
	settings, err := os.ReadFile(filepath.Join(usual, ghConfigFile))
	if err != nil {
		settings = []byte("version: 1\n") // otherwise gh rewrites the file, which another user may not
	}

	var config strings.Builder
	for line := range strings.Lines(string(settings)) {
		if !strings.HasPrefix(line, ghSocketKey) {
			config.WriteString(line)
		}
	}
	fmt.Fprintf(&config, "\n%s %q\n", ghSocketKey, socket)
	if err := os.WriteFile(filepath.Join(dir, ghConfigFile), []byte(config.String()), 0o644); err != nil {
		return err
	}

	logins := filepath.Join(usual, "hosts.yml")
	if _, err := os.Stat(logins); err != nil {
		return nil
	}
	return os.Symlink(logins, filepath.Join(dir, "hosts.yml"))
}

// listen creates a socket for all users that can reach path, whose parent directories are private to the job. If that is
// not possible, as with the long paths of a job without a container, it creates one for this user that has no file.
func listen(path string) (net.Listener, error) {
	if listener, err := net.Listen("unix", path); err == nil {
		if err := os.Chmod(path, 0o666); err != nil {
			return nil, errors.Join(err, listener.Close())
		}
		return listener, nil
	}

	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: "@narwhal-" + rand.Text(), Net: "unix"})
	return userListener{listener, os.Geteuid()}, err
}

// userListener accepts only the connections of one user and of root.
type userListener struct {
	*net.UnixListener
	uid int
}

func (l userListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.AcceptUnix()
		if err != nil {
			return nil, err
		}
		if l.admits(conn) {
			return conn, nil
		}
		_ = conn.Close() // nothing was written
	}
}

func (l userListener) admits(conn *net.UnixConn) (ok bool) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}

	err = raw.Control(func(fd uintptr) {
		peer, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		ok = err == nil && (peer.Uid == 0 || int(peer.Uid) == l.uid)
	})
	return ok && err == nil
}

// serveGH serves a request on the socket. Its scheme is unknown, so TLS is used for all hosts but the job's own.
func (p *Proxy) serveGH(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	isLocal := r.Host == p.downloads || p.port != nil && "http://"+r.Host == p.port.URL()
	p.mu.Unlock()

	switch {
	case isLocal:
		p.forward(w, r, &url.URL{Scheme: "http", Host: r.Host}, p.apiRoot())
	case strings.EqualFold(r.Host, p.API.Host), strings.EqualFold(r.Host, p.API.Hostname()): // gh drops a remote's port
		p.serveAPI(w, p.withForgePath(r), p.apiRoot())
	default:
		p.forward(w, r, &url.URL{Scheme: "https", Host: r.Host}, p.apiRoot())
	}
}

// withForgePath moves a request for runs below the API's path, which is not ghAPIPath on Gitea and GitLab.
func (p *Proxy) withForgePath(r *http.Request) *http.Request {
	rest, found := strings.CutPrefix(r.URL.EscapedPath(), ghAPIPath+"/")
	if !found {
		return r
	}

	moved := r.Clone(r.Context())
	moved.URL.RawPath = strings.TrimSuffix(p.API.EscapedPath(), "/") + "/" + rest
	moved.URL.Path, _ = url.PathUnescape(moved.URL.RawPath) // both parts are escaped
	if p.pathForNode(moved) == "" {
		return r
	}
	return moved
}
