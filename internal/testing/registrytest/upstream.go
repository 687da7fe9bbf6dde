package registrytest

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// Upstream is Debian's docker-registry behind a proxy that counts the bytes it sends, with private Docker engines that
// reach it. It requires root.
type Upstream struct {
	Host    string // the same loopback address on the host and in each engine's network namespace
	Engines []*testcluster.Engine
	// Private makes the registry require User and Password.
	Private atomic.Bool

	sent    atomic.Int64
	shell   v1.Layer
	server  *http.Server
	serving sync.WaitGroup
	stop    func() error
}

// StartUpstream starts the registry and the given number of empty engines. The caller must call Close.
func StartUpstream(ctx context.Context, engines int) (*Upstream, error) {
	registry, stop, err := startDistribution(ctx)
	if err != nil {
		return nil, err
	}
	u := &Upstream{stop: stop}
	u.server = &http.Server{
		ErrorLog: log.New(io.Discard, "", 0), ReadHeaderTimeout: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !u.Private.Load() {
				r.SetBasicAuth(User, Password)
			}
			registry.ServeHTTP(w, r)
		}),
	}
	if err := u.start(ctx, engines); err != nil {
		return nil, errors.Join(err, u.Close())
	}
	return u, nil
}

func (u *Upstream) start(ctx context.Context, engines int) error {
	busybox, err := os.ReadFile("/bin/busybox")
	if err != nil {
		return err
	}
	if u.shell, err = busyboxLayer(ctx, busybox); err != nil {
		return err
	}
	forPushes, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	u.Host = forPushes.Addr().String()
	u.serve(forPushes)
	for range engines {
		engine, err := testcluster.StartEngine(ctx, nil)
		if err != nil {
			return err
		}
		u.Engines = append(u.Engines, engine)
		listener, err := engine.Listen(u.Host)
		if err != nil {
			return err
		}
		u.serve(countingListener{listener, &u.sent})
	}
	return nil
}

// ListenInNetwork also serves the registry at the host's address in one of its Docker networks, such as "172.17.0.0/16",
// where containers reach it. It returns the address.
func (u *Upstream) ListenInNetwork(subnet string) (string, error) {
	prefix, err := netip.ParsePrefix(subnet)
	if err != nil {
		return "", err
	}
	l, err := net.Listen("tcp", netip.AddrPortFrom(prefix.Masked().Addr().Next(), 0).String())
	if err != nil {
		return "", err
	}
	u.serve(countingListener{l, &u.sent})
	return l.Addr().String(), nil
}

func (u *Upstream) serve(l net.Listener) {
	u.serving.Go(func() { _ = u.server.Serve(l) }) // it returns when Close is called
}

// Close stops the registry and the engines.
func (u *Upstream) Close() error {
	errs := []error{u.server.Close(), u.stop()}
	u.serving.Wait()
	for _, engine := range u.Engines {
		errs = append(errs, engine.Close())
	}
	return errors.Join(errs...)
}

// TakeSent returns the bytes that the engines have received since the last call, including HTTP headers.
func (u *Upstream) TakeSent() int64 { return u.sent.Swap(0) }

// Pushed describes an image in an Upstream.
type Pushed struct {
	Name   string // with the registry's host and the tag
	Digest string // of its index
	Size   int64  // of its compressed layers and its configuration
}

// RandomLayer returns a layer with one incompressible file.
func RandomLayer(size int64) (v1.Layer, error) { return random.Layer(size, types.DockerLayer) }

// Push stores an image that has busybox and the given layers, under a name such as "acme/ci:1". Like most public
// images, it has an index of platforms.
func (u *Upstream) Push(ctx context.Context, repositoryAndTag string, layers ...v1.Layer) (p Pushed, err error) {
	p.Name = u.Host + "/" + repositoryAndTag
	ref, err := name.ParseReference(p.Name)
	if err != nil {
		return p, err
	}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: runtime.GOARCH, Created: v1.Time{Time: time.Now()},
		RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{Env: []string{"PATH=/bin"}},
	})
	if err == nil {
		image, err = mutate.AppendLayers(image, append([]v1.Layer{u.shell}, layers...)...)
	}
	if err != nil {
		return p, err
	}
	index := mutate.AppendManifests(mutate.IndexMediaType(empty.Index, types.DockerManifestList), mutate.IndexAddendum{
		Add: image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: runtime.GOARCH}},
	})
	manifest, manifestErr := image.Manifest()
	digest, digestErr := index.Digest()
	if err := errors.Join(manifestErr, digestErr); err != nil {
		return p, err
	}
	p.Digest, p.Size = digest.String(), manifest.Config.Size
	for _, layer := range manifest.Layers {
		p.Size += layer.Size
	}
	return p, remote.WriteIndex(ref, index, login(), remote.WithContext(ctx))
}

type countingListener struct {
	net.Listener
	sent *atomic.Int64
}

func (l countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return countingConn{conn, l.sent}, nil
}

type countingConn struct {
	net.Conn
	sent *atomic.Int64
}

func (c countingConn) Write(p []byte) (int, error) {
	c.sent.Add(int64(len(p))) // before the engine can act on the data
	return c.Conn.Write(p)
}
