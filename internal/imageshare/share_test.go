package imageshare

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/fsm"
)

// These tests use fake engines with the containerd image store. Package executor tests real engines, which have the
// classic store.

const imageName = "registry.test/app:1"

func digestOf(data string) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(data))) }

var (
	imageID = digestOf("index")
	// savedImage has the export layout of the containerd image store: the registry's blobs, and an index for each format.
	savedImage = map[string]string{
		blobPath(imageID): "index", blobPath(digestOf("manifest")): "manifest", blobPath(digestOf("config")): "config",
		blobPath(digestOf("lower.gz")): "lower.gz", blobPath(digestOf("upper.gz")): "upper.gz",
		"index.json": "{}", "oci-layout": "{}",
		manifestFile: fmt.Sprintf(`[{"Config":%q,"Layers":[%q,%q]}]`,
			blobPath(digestOf("config")), blobPath(digestOf("lower.gz")), blobPath(digestOf("upper.gz"))),
	}
)

func tarOf(files map[string]string) []byte {
	var data bytes.Buffer
	w := tar.NewWriter(&data)
	for name, text := range files {
		_ = w.WriteHeader(fileHeader(name, int64(len(text))))
		_, _ = io.WriteString(w, text)
	}
	_ = w.Close()
	return data.Bytes()
}

// node is a Sharer with a fake engine, which has an image with the lower layer.
type node struct {
	*Sharer
	cluster map[fsm.NodeID]*node
	down    atomic.Bool
	partial atomic.Bool                       // the engine's description of imageName lacks the layers
	pulled  atomic.Bool                       // the engine has imageName
	loaded  atomic.Pointer[map[string]string] // the files of the loaded archive
}

func newCluster(t *testing.T, size int) []*node {
	nodes, cluster := make([]*node, size), make(map[fsm.NodeID]*node)
	for i := range nodes {
		n := &node{cluster: cluster}
		server := httptest.NewServer(n)
		t.Cleanup(server.Close)
		engine, err := client.New(client.WithHost("tcp://"+server.Listener.Addr().String()), client.WithAPIVersion("1.48"))
		if err != nil {
			t.Fatal(err)
		}
		n.Sharer = New(Config{
			Self: fsm.NodeID(fmt.Sprint("n", i)), Peers: n, Engine: engine, Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler),
			Kind: func(context.Context) (Kind, error) { return Kind{Arch: "x86_64", Containerd: true}, nil },
		})
		nodes[i], cluster[n.cfg.Self] = n, n
	}
	return nodes
}

func (n *node) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	respond := func(v any) { _ = json.NewEncoder(w).Encode(v) }
	switch route := strings.TrimPrefix(r.URL.Path, "/v1.48/"); {
	case route == "images/json":
		respond([]image.Summary{{ID: "base"}})
	case route == "images/base/json":
		respond(image.InspectResponse{RootFS: image.RootFS{Layers: []string{digestOf("lower")}}})
	case n.partial.Load() && (route == "images/"+imageName+"/json" || route == "images/"+imageID+"/json"):
		respond(image.InspectResponse{ID: imageID, RepoDigests: []string{"registry.test/app@" + imageID}})
	case route == "images/"+imageName+"/json" && n.pulled.Load(),
		route == "images/"+imageID+"/json" && (n.pulled.Load() || n.loaded.Load() != nil):
		respond(image.InspectResponse{
			ID: imageID, RepoDigests: []string{"registry.test/app@" + imageID},
			RootFS: image.RootFS{Layers: []string{digestOf("lower"), digestOf("upper")}},
		})
	case route == "distribution/"+imageName+"/json":
		fmt.Fprintf(w, `{"Descriptor":{"mediaType":"type","digest":%q,"size":5}}`, imageID)
	case route == "images/get":
		_, _ = w.Write(tarOf(savedImage))
	case route == "images/load":
		files, entries := make(map[string]string), tar.NewReader(r.Body)
		for header, err := entries.Next(); err == nil; header, err = entries.Next() {
			data, _ := io.ReadAll(entries)
			files[header.Name] = string(data)
		}
		n.loaded.Store(&files)
	default:
		http.NotFound(w, r)
	}
}

func (n *node) Workers() map[fsm.NodeID]string {
	names := make(map[fsm.NodeID]string)
	for id := range n.cluster {
		names[id] = string(id)
	}
	delete(names, n.cfg.Self)
	return names
}

func (n *node) Get(ctx context.Context, id fsm.NodeID, route string) (io.ReadCloser, error) {
	response := httptest.NewRecorder()
	n.cluster[id].Handler("/").ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodGet, "/"+route, nil))
	if response.Code != http.StatusOK || n.cluster[id].down.Load() {
		return nil, errors.New(response.Body.String())
	}
	return io.NopCloser(response.Body), nil
}

func (n *node) fetch(t *testing.T, report func(string)) *Claim {
	return n.Fetch(t.Context(), Request{
		Name: imageName, Report: report, BeforeLoad: func(string) (func(), error) { return func() {}, nil },
	})
}

func TestOneNodeDownloads(t *testing.T) {
	for range 10 {
		var downloads atomic.Int32
		var pulls sync.WaitGroup
		for _, n := range newCluster(t, 6) {
			pulls.Go(func() {
				defer n.fetch(t, func(string) {}).Release()
				if n.loaded.Load() == nil {
					downloads.Add(1)
				}
				n.pulled.Store(true)
			})
		}
		pulls.Wait()
		if got := downloads.Load(); got != 1 {
			t.Fatalf("%d nodes downloaded the image, want 1", got)
		}
	}
}

func TestNodeTakesOverAFailedPull(t *testing.T) {
	for name, fail := range map[string]func(*node, *Claim){
		"the pull fails": func(_ *node, c *Claim) { c.Release() },
		"the node fails": func(n *node, _ *Claim) { n.down.Store(true) },
		"the pull stalls": func(n *node, c *Claim) {
			n.claims.mu.Lock()
			defer n.claims.mu.Unlock()
			c.progress = time.Now().Add(-2 * stallTimeout)
		},
	} {
		nodes := newCluster(t, 2)
		first, waited := nodes[1].fetch(t, nil), false
		nodes[0].fetch(t, func(string) {
			waited = true
			fail(nodes[1], first)
		})
		if state := nodes[0].claims.stateOf(imageName); !waited || state != claimPulling {
			t.Errorf("%s: waited = %t, state = %q", name, waited, state)
		}
	}
}

func TestOtherKindOfEngineIsIgnored(t *testing.T) {
	nodes := newCluster(t, 2)
	nodes[0].cfg.Kind = func(context.Context) (Kind, error) { return Kind{Arch: "x86_64"}, nil }
	nodes[0].pulled.Store(true)
	nodes[0].fetch(t, nil)
	nodes[1].fetch(t, func(text string) { t.Error(text) })
}

func TestImageWithUnknownLayersIsNotCopied(t *testing.T) {
	nodes := newCluster(t, 2)
	nodes[0].partial.Store(true)
	nodes[1].fetch(t, func(text string) { t.Error(text) })
}

func TestArchiveForContainerdStore(t *testing.T) {
	nodes := newCluster(t, 2)
	nodes[0].pulled.Store(true)
	nodes[1].fetch(t, func(text string) { t.Log(text) })
	want := maps.Clone(savedImage)
	delete(want, manifestFile)
	delete(want, blobPath(digestOf("lower.gz")))
	want["oci-layout"] = `{"imageLayoutVersion":"1.0.0"}`
	want["index.json"] = `{"schemaVersion":2,"manifests":[{"mediaType":"type","digest":"` + imageID + `","size":5}]}`
	if got := nodes[1].loaded.Load(); !reflect.DeepEqual(got, &want) {
		t.Errorf("loaded %v\nwant %v", got, want)
	}
	if all := &nodes[0].exports; len(all.byID)+len(all.slots) > 0 {
		t.Errorf("the export is still open: %v", all.byID)
	}
}

func TestOnlyVerifiedBlobsReachTheEngine(t *testing.T) {
	encoder, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{manifestFile, "repositories", blobDir + "../../index.json", blobPath(digestOf("other"))} {
		var archive bytes.Buffer
		sent := encoder.EncodeAll(tarOf(map[string]string{name: "data"}), nil)
		err := writeArchive(&archive, bytes.NewReader(sent), map[string][]byte{manifestFile: nil})
		if err == nil || bytes.Contains(archive.Bytes(), []byte(".json")) {
			t.Errorf("%s: error = %v, archive = %q", name, err, archive.Bytes())
		}
	}
}

func TestInvalidRequests(t *testing.T) {
	n := newCluster(t, 1)[0]
	for route, want := range map[string]int{
		"status": 400, "status?name=Not+A+Name": 400, "blobs?skip=0&id=" + imageName: 400, "blobs?skip=-1&id=" + imageID: 400,
		"blobs?skip=0&id=" + imageID: 404,
	} {
		response := httptest.NewRecorder()
		n.Handler("/").ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/"+route, nil))
		if response.Code != want {
			t.Errorf("%s: status %d, want %d", route, response.Code, want)
		}
	}
}
