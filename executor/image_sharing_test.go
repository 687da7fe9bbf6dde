package executor_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/klauspost/compress/zstd"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/registrytest"
	"github.com/codepr/narwhal/pipeline"
)

// imageCluster is three executors that share images, each with its own engine.
type imageCluster struct {
	*registrytest.Upstream
	nodes   []*harness
	engines []*client.Client
	// intercept, if not nil, can replace the response that a node gets from another.
	intercept func(route string, body []byte) ([]byte, error)
}

// imagePeers connects one node of an imageCluster to the others.
type imagePeers struct {
	*imageCluster
	self int
}

func (p imagePeers) Workers() map[fsm.NodeID]string {
	names := make(map[fsm.NodeID]string)
	for i, h := range p.nodes {
		if i != p.self {
			names[h.node] = fmt.Sprintf("n%d", i)
		}
	}
	return names
}

func (p imagePeers) Get(ctx context.Context, node fsm.NodeID, route string) (io.ReadCloser, error) {
	h := p.nodes[slices.IndexFunc(p.nodes, func(h *harness) bool { return h.node == node })]
	response := httptest.NewRecorder()
	request := httptest.NewRequestWithContext(ctx, http.MethodGet, "/"+route, nil)
	h.dockerExecutor().ImageHandler("/").ServeHTTP(response, request)
	body, err := response.Body.Bytes(), error(nil)
	if response.Code != http.StatusOK {
		err = fmt.Errorf("status %d: %s", response.Code, body)
	} else if p.intercept != nil {
		body, err = p.intercept(route, body)
	}
	return io.NopCloser(strings.NewReader(string(body))), err
}

func newImageCluster(t *testing.T) *imageCluster {
	needs.Packages(t, "registry")
	needs.Docker(t)
	upstream, err := registrytest.StartUpstream(t.Context(), 3)
	noError(t, err)
	t.Cleanup(func() { noError(t, upstream.Close()) })
	c := &imageCluster{Upstream: upstream}
	for i, engine := range upstream.Engines {
		api, err := engine.Client()
		noError(t, err)
		t.Cleanup(func() { _ = api.Close() })
		c.engines = append(c.engines, api)
		c.nodes = append(c.nodes, newDocker(t, func(cfg *executor.DockerConfig) {
			cfg.Host, cfg.Dir, cfg.Peers = "unix://"+engine.Socket(), t.TempDir(), imagePeers{c, i}
		}))
	}
	return c
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const layerSize = 2 << 20

func newLayer(t *testing.T) v1.Layer {
	layer, err := registrytest.RandomLayer(layerSize)
	noError(t, err)
	return layer
}

func (c *imageCluster) push(t *testing.T, name string, layers ...v1.Layer) registrytest.Pushed {
	pushed, err := c.Push(t.Context(), name, layers...)
	noError(t, err)
	return pushed
}

// try runs a job on a node, and returns its outcome and narwhal's lines of its log.
func (c *imageCluster) try(t *testing.T, node int, image string, change ...func(*executor.Task)) (fsm.Outcome, string) {
	t.Helper()
	task := c.nodes[node].task(t, "true")
	task.Work.Spec.Image = image
	for _, f := range change {
		f(&task)
	}
	return c.nodes[node].run(t, task), systemLog(t, task)
}

// pass runs a job that must pass and log a text, and for which the registry must send the given number of layers.
func (c *imageCluster) pass(t *testing.T, node int, image string, layers int64, text string, change ...func(*executor.Task)) {
	t.Helper()
	c.TakeSent()
	o, log := c.try(t, node, image, change...)
	if got := c.TakeSent() / layerSize; o.Status != fsm.Passed || got != layers || !strings.Contains(log, text) {
		t.Errorf("node %d: %s %s; the registry sent %d layers, want %d; want %q in:\n%s",
			node, o.Status, o.Message, got, layers, text, log)
	}
}

func TestImageSharing(t *testing.T) {
	c := newImageCluster(t)
	for _, test := range []struct {
		name string
		run  func(*testing.T, *imageCluster)
	}{
		{"at once", pullAtOnce}, {"by digest", pullByDigest}, {"moved tag", pullMovedTag}, {"private", pullPrivate},
		{"failing peer", pullWithFailingPeer}, {"eviction", evictCopies},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(t, c) })
	}
}

func pullAtOnce(t *testing.T, c *imageCluster) {
	pushed := c.push(t, "public/once:1", newLayer(t), newLayer(t))
	var jobs sync.WaitGroup
	for node := range c.nodes {
		jobs.Go(func() {
			if o, log := c.try(t, node, pushed.Name); o.Status != fsm.Passed {
				t.Errorf("node %d: %+v\n%s", node, o, log)
			}
		})
	}
	jobs.Wait()
	if sent := c.TakeSent(); sent < pushed.Size || sent > pushed.Size*11/10 {
		t.Errorf("the registry sent %d bytes for an image of %d", sent, pushed.Size)
	}
	for node, engine := range c.engines {
		found, err := engine.ImageInspect(t.Context(), pushed.Name)
		if want := []string{c.Host + "/public/once@" + pushed.Digest}; err != nil || !slices.Equal(found.RepoDigests, want) {
			t.Errorf("node %d: RepoDigests = %v, %v; want %v", node, found.RepoDigests, err, want)
		}
	}
}

func pullByDigest(t *testing.T, c *imageCluster) {
	repeated := newLayer(t)
	pushed := c.push(t, "public/digest:1", repeated, newLayer(t), repeated)
	c.pass(t, 0, pushed.Name, 2, "pulled image")
	c.pass(t, 1, c.Host+"/public/digest@"+pushed.Digest, 0, "copying 3 of the 4 layers")
	c.pass(t, 2, pushed.Name+"@"+pushed.Digest, 0, "copying 3 of the 4 layers")
}

func pullMovedTag(t *testing.T, c *imageCluster) {
	base := newLayer(t)
	always := func(task *executor.Task) { task.Work.Spec.Container = &pipeline.Container{Pull: pipeline.PullAlways} }
	name := c.push(t, "public/moved:1", base, newLayer(t)).Name
	c.pass(t, 0, name, 2, "pulled image")
	c.push(t, "public/moved:1", base, newLayer(t))
	c.pass(t, 1, name, 2, "pulled image") // node 0 has only the old image
	c.pass(t, 0, name, 0, "copying 1 of the 3 layers", always)
	c.pass(t, 2, name, 0, "copying 2 of the 3 layers")
	c.pass(t, 2, name, 0, "pulled image", always)
}

func pullPrivate(t *testing.T, c *imageCluster) {
	name := c.push(t, "private/app:1", newLayer(t)).Name
	c.Private.Store(true)
	defer c.Private.Store(false)
	login := func(password string) func(*executor.Task) {
		return func(task *executor.Task) {
			task.Registries = map[string]executor.Credentials{c.Host: {Username: registrytest.User, Password: password}}
		}
	}
	refused := func(image string, change ...func(*executor.Task)) {
		t.Helper()
		if o, log := c.try(t, 1, image, change...); o.Status != fsm.Errored || strings.Contains(log, "copying") {
			t.Errorf("%s without valid credentials: %+v\n%s", image, o, log)
		}
	}
	c.pass(t, 0, name, 1, "pulled image", login(registrytest.Password))
	found, err := c.engines[0].ImageInspect(t.Context(), name)
	noError(t, err)
	refused(name)
	refused(name, login("wrong"))
	if _, err := c.engines[1].ImageInspect(t.Context(), found.ID); err == nil {
		t.Error("the image was copied for a job without valid credentials")
	}
	c.pass(t, 1, name, 0, "from node n0", login(registrytest.Password))
	refused(name)
	refused(found.ID)

	// The registry starts to require credentials between the copy and the pull.
	c.Private.Store(false)
	c.intercept = func(route string, body []byte) ([]byte, error) {
		if strings.HasPrefix(route, "blobs") {
			c.Private.Store(true)
		}
		return body, nil
	}
	defer func() { c.intercept = nil }()
	o, _ := c.try(t, 2, name)
	expect(t, o, fsm.Errored, fsm.CauseImagePull, name)
	_, err = c.engines[2].ImageInspect(t.Context(), found.ID)
	noError(t, err)
	if o, _ := c.try(t, 2, found.ID); o.Status != fsm.Errored {
		t.Errorf("a job used the copy of an image whose pull failed: %+v", o)
	}
}

func pullWithFailingPeer(t *testing.T, c *imageCluster) {
	defer func() { c.intercept = nil }()
	for name, test := range map[string]struct {
		route, text string
		change      func([]byte) ([]byte, error)
	}{
		"old":       {"status", "pulled image", func([]byte) ([]byte, error) { return nil, errors.New("status 401") }},
		"refusing":  {"blobs", "cannot copy", func([]byte) ([]byte, error) { return nil, errors.New("status 503") }},
		"truncated": {"blobs", "cannot copy", func(body []byte) ([]byte, error) { return body[:len(body)/2], nil }},
		"empty":     {"blobs", "cannot copy", func([]byte) ([]byte, error) { return nil, nil }},
		"corrupt":   {"blobs", "wrong digest", corruptLayer},
	} {
		image := c.push(t, "public/"+name+":1", newLayer(t)).Name
		c.pass(t, 0, image, 1, "pulled image")
		c.intercept = func(route string, body []byte) ([]byte, error) {
			if strings.HasPrefix(route, test.route) {
				return test.change(body)
			}
			return body, nil
		}
		c.pass(t, 1, image, 1, test.text)
	}
}

// corruptLayer changes a byte inside the compressed stream, where only a layer's digest can reveal it.
func corruptLayer(body []byte) ([]byte, error) {
	data, err := zstd.DecodeTo(nil, body)
	if err != nil {
		return nil, err
	}
	data[len(data)/2]++
	return zstd.EncodeTo(nil, data), nil
}

// evictCopies checks that copies are evicted like pulled images, and that senders keep no files.
func evictCopies(t *testing.T, c *imageCluster) {
	for node, h := range c.nodes {
		_, err := h.ex.(*executor.Docker).Tidy(t.Context(), 1<<40)
		noError(t, err)
		if left, err := c.engines[node].ImageList(t.Context(), client.ImageListOptions{All: true}); err != nil || len(left.Items) > 0 {
			t.Errorf("node %d still has %+v, %v", node, left.Items, err)
		}
		entries, err := os.ReadDir(h.docker.Dir)
		noError(t, err)
		if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return strings.Contains(e.Name(), "export") }) {
			t.Errorf("node %d has temporary files: %v", node, entries)
		}
	}
}
