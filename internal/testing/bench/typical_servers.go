package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const (
	ownActions    = "internal/testing/bench/testdata/actions"
	resultsClient = "e2e/testdata/actions/results.js"
)

// actionTags has the tag of each action that the mirror serves. narwhal performs actions/checkout without fetching it.
var actionTags = map[string]string{"cache": "v4", "setup-go": "v5", "upload-artifact": "v4", "download-artifact": "v4"}

// realAction returns the directory of an action in ACTIONS, or "" if it is not there.
func realAction(name string) string {
	dir := filepath.Join(os.Getenv("ACTIONS"), name)
	if _, err := os.Stat(filepath.Join(dir, "action.yml")); os.Getenv("ACTIONS") == "" || err != nil {
		return ""
	}
	return dir
}

// enableActions lets the cluster run workflows with the default resources, and makes the forge the mirror of github.com.
func (t *typicalBench) enableActions(ctx context.Context) error {
	if dir := os.Getenv("ACTIONS"); dir != "" {
		if _, err := os.ReadDir(dir); err != nil {
			return fmt.Errorf("ACTIONS must name a directory: %w", err)
		}
	}
	for name, tag := range actionTags {
		if err := publishAction(t.forge.dir("bench/mirror/actions/"+name), name, tag); err != nil {
			return fmt.Errorf("publish actions/%s: %w", name, err)
		}
	}

	return t.setSettings(ctx, map[string]string{
		"workflows": "true", "actions-node-image": nodeImage, "allow-actions": "actions/*", "allow-protocol": "http",
		"action-mirrors": "github.com=" + t.forge.server.URL + "/bench/mirror",
		"runs-on":        "ubuntu-* image=" + runnerImage,
	})
}

// publishAction creates the repository of an action.
func publishAction(dir, name, tag string) error {
	repo, err := testcluster.NewRepository(dir, "actions/"+name)
	if err != nil {
		return err
	}

	if source := realAction(name); source != "" {
		logf("actions/%s@%s is %s", name, tag, source)
		err = os.CopyFS(dir, os.DirFS(source))
	} else {
		err = copyOwnAction(dir, name)
	}
	if err != nil {
		return err
	}

	if _, err := repo.Commit("release", nil); err != nil {
		return err
	}
	_, err = repo.Git("tag", tag)
	return err
}

func copyOwnAction(dir, name string) error {
	results, err := os.ReadFile(resultsClient)
	return errors.Join(err,
		os.CopyFS(dir, os.DirFS(filepath.Join(ownActions, name))),
		os.CopyFS(filepath.Join(dir, "lib"), os.DirFS(filepath.Join(ownActions, "lib"))),
		os.WriteFile(filepath.Join(dir, "lib", "results.js"), results, 0o644))
}

// downloads serves the files that jobs download: the Go toolchain, modules and the benchmark's inputs. Jobs cannot
// reach the host's loopback, so it listens on the host's address on Docker's bridge.
//
// It is also an HTTPS proxy that connects every client to manifest, where the real setup-go finds the toolchain.
type downloads struct {
	*httptest.Server
	mux      *http.ServeMux
	manifest *httptest.Server

	toolchains atomic.Int64 // the number of downloads of the toolchain
}

// goVersion is the version of this host's Go, as setup-go names it.
var goVersion = strings.TrimPrefix(strings.Fields(runtime.Version())[0], "go")

func startDownloads(ctx context.Context) (*downloads, error) {
	const format = `{{index .Options "com.docker.network.bridge.name"}}`
	bridge, err := runIn(ctx, ".", "docker", "network", "inspect", "bridge", "--format", format)
	if err != nil {
		return nil, err
	}
	listener, err := listenOnInterface(bridge)
	if err != nil {
		return nil, err
	}

	d := &downloads{mux: http.NewServeMux()}
	d.manifest = httptest.NewTLSServer(http.HandlerFunc(d.serveManifest))
	d.Server = &httptest.Server{Listener: listener, Config: &http.Server{Handler: d}}
	d.mux.HandleFunc("/go.tar.gz", d.serveToolchain)
	d.Start()
	return d, nil
}

// listenOnInterface listens on a free port at the first address of a network interface.
func listenOnInterface(name string) (net.Listener, error) {
	bridge, err := net.InterfaceByName(name)
	if err != nil {
		return nil, err
	}
	addrs, err := bridge.Addrs()
	if err != nil || len(addrs) == 0 {
		return nil, errors.Join(err, fmt.Errorf("interface %s has no address", name))
	}

	host, _, _ := strings.Cut(addrs[0].String(), "/")
	return net.Listen("tcp", net.JoinHostPort(host, "0"))
}

func (d *downloads) close() {
	d.Close()
	d.manifest.Close()
}

// add serves a file, and returns its URL.
func (d *downloads) add(name, file string) string {
	d.mux.HandleFunc("/"+name, func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, file) })
	return d.URL + "/" + name
}

func (d *downloads) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodConnect {
		d.mux.ServeHTTP(w, r)
		return
	}

	server, err := net.Dial("tcp", d.manifest.Listener.Addr().String())
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer server.Close()
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer conn.Close()

	fmt.Fprint(conn, "HTTP/1.1 200 OK\r\n\r\n")
	var responses sync.WaitGroup
	responses.Go(func() { _, _ = io.Copy(conn, server) })
	_, _ = io.Copy(server, conn)
	_ = server.Close()
	responses.Wait()
}

// serveManifest answers the two requests with which setup-go lists the versions of Go.
func (d *downloads) serveManifest(w http.ResponseWriter, r *http.Request) {
	if strings.Contains(r.URL.Path, "/git/trees/") {
		fmt.Fprintf(w, `{"tree": [{"path": "versions-manifest.json", "url": "https://%s/manifest"}]}`, r.Host)
		return
	}

	arch := strings.Replace(runtime.GOARCH, "amd64", "x64", 1)
	file := map[string]string{"filename": "go.tar.gz", "platform": "linux", "arch": arch, "download_url": d.URL + "/go.tar.gz"}
	encoded, _ := json.Marshal(file) // strings cannot fail
	fmt.Fprintf(w, `[{"version": %q, "stable": true, "files": [%s]}]`, goVersion, encoded)
}

// serveToolchain serves this host's Go.
func (d *downloads) serveToolchain(w http.ResponseWriter, r *http.Request) {
	d.toolchains.Add(1)
	dir, err := cachedDir("bench/go-"+goVersion, func(dir string) error {
		return shell(r.Context(), `tar -C "$(go env GOROOT)/" -c . | gzip -1 >"$1/go.tar.gz"`, dir)
	})
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	http.ServeFile(w, r, filepath.Join(dir, "go.tar.gz"))
}

// setupGoEnv returns the entries of a YAML mapping that direct setup-go to this server.
func (d *downloads) setupGoEnv() string {
	if realAction("setup-go") != "" { // manifest has no certificate for GitHub's name
		return fmt.Sprintf(`https_proxy: %q, NODE_TLS_REJECT_UNAUTHORIZED: "0"`, d.URL)
	}
	return fmt.Sprintf("GO_DOWNLOAD_URL: %q", d.URL+"/go.tar.gz")
}
