// Package results serves the protocols of GitHub's caches and artifacts to the actions of one job: cache v1 and v2,
// artifacts v3 and v4, and Azure's block blobs. The supervisor runs the server on the job's loopback interface. It
// stores nothing beyond the job; package channel passes the files to the node.
//
// Invariant: every request needs the job's token or a signed URL, because other users can reach the loopback interface
// of a job that is not in a container.
//
// Start reading at Start.
package results

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/job/loopback"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// Config describes the job that a server belongs to.
type Config struct {
	Node *channel.Client
	// Packs returns the job's build cache. The first call may open it.
	Packs func() Packs
	// Seq is the job's number in its build. It keeps the artifact IDs of parallel jobs apart.
	Seq uint32
	// CacheLimit is the maximum size of a cache in bytes, and ArtifactsLimit that of all artifacts. 0 means no limit.
	CacheLimit, ArtifactsLimit int64
	// Paths is nil if all jobs have the same directories, as in containers.
	Paths *JobPaths
	// DeclaredNames has the names of the job's "artifacts", which no upload may have.
	DeclaredNames []string
	// ArtifactClients is that field of jobspec.ActionSettings.
	ArtifactClients []string
	// Extract, if not nil, tries to put the files of a staged cache where the client's tar would. If it has, it returns an
	// empty archive for the client. Otherwise it returns nil.
	Extract func(ctx context.Context, key, file string) []byte
	// Mask hides values in the job's log.
	Mask func(values ...string)
	// Warnf reports a problem that the clients do not show.
	Warnf func(format string, args ...any)
	// Uploading and Downloading see each file of an artifact. They may be nil.
	Uploading, Downloading FileObserver
}

// FileObserver returns a reader that has the same content.
type FileObserver func(e archive.Entry, content io.Reader) io.Reader

func (o FileObserver) wrap(e archive.Entry, content io.Reader) io.Reader {
	if o == nil {
		return content
	}
	return o(e, content)
}

// Server is a running server.
type Server struct {
	url, token string
	http       *loopback.Server
	scratch    *scratch
	store      *artifactStore
	blobs      *blobService
}

// Start starts a server. The caller must close it: it outlives ctx, because post steps use it after a cancellation.
func Start(ctx context.Context, cfg Config) (*Server, error) {
	files := &scratch{node: cfg.Node}
	store, err := newArtifactStore(cfg, files)
	if err != nil {
		return nil, err
	}
	if cfg.Paths != nil {
		if err := cfg.Paths.writeRecorder(); err != nil {
			return nil, fmt.Errorf("prepare the job's caches: %w", err)
		}
	}
	server, err := loopback.Listen()
	if err != nil {
		return nil, fmt.Errorf("start the server for caches and artifacts: %w", err)
	}
	secret, signature := rand.Text(), rand.Text()
	cfg.Mask(secret, signature)
	s := &Server{url: server.URL() + "/", token: newToken(secret), http: server, scratch: files, store: store}
	blobs := newBlobService(s.url, signature)
	s.blobs = blobs
	api := http.NewServeMux()
	api.Handle("/", handler(unknownRoute))
	(&cacheService{Config: cfg, scratch: files, blobs: blobs}).register(api)
	(&artifactService{store: store, blobs: blobs}).register(api)
	(&containerService{store: store, blobs: blobs, url: s.url}).register(api)
	root := http.NewServeMux()
	root.Handle("/", s.requireToken(api))
	blobs.register(root)
	// Some clients, such as that of actions/cache/save@v3, leave a response unread. If its connection stayed open, node
	// would exit only at their timeout of three minutes.
	server.Serve(ctx, root, loopback.CloseAfterResponse)
	return s, nil
}

// Close stops the server, and deletes all files except those for the node.
func (s *Server) Close() {
	s.http.Close()
	s.scratch.removeAll()
}

// DownloadURL returns a signed URL for an artifact in a staged archive. If file is empty, the job has uploaded it.
func (s *Server) DownloadURL(ctx context.Context, a channel.Artifact, file string) (string, error) {
	path := filepath.Join(s.store.Node.In, file)
	if file == "" {
		path = filepath.Join(s.store.Node.Out, a.File())
	}

	z, err := s.store.convert(ctx, a, file, func() (string, error) { return path, nil })
	if err != nil {
		return "", fmt.Errorf("read artifact %s: %w", a.Name, err)
	}
	return s.blobs.downloadURL(z.asUploaded(a)), nil
}

// newToken returns a token in the form of a JWT. The clients read two IDs from its scope, and send them back. The
// secret takes the place of the signature. go-actions-cache requires the other claims, which the server ignores.
func newToken(secret string) string {
	encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	claims := fmt.Sprintf(`{"scp":"Actions.Results:%s:job","ac":%q,"nbf":0,"exp":%d}`,
		runBackendID, `[{"Scope":"job","Permission":3}]`, time.Now().AddDate(1, 0, 0).Unix())
	return encode(`{"alg":"HS256","typ":"JWT"}`) + "." + encode(claims) + "." + secret
}

func (s *Server) requireToken(next http.Handler) http.Handler {
	return handler(func(w http.ResponseWriter, r *http.Request) error {
		if !loopback.HasBearerToken(r, s.token) {
			return errorf(http.StatusUnauthorized, "the request needs ACTIONS_RUNTIME_TOKEN as its bearer token")
		}
		next.ServeHTTP(w, r)
		return nil
	})
}

func unknownRoute(_ http.ResponseWriter, r *http.Request) error {
	return errorf(http.StatusNotFound, "narwhal does not serve %s %.200s", r.Method, r.URL.Path)
}

// scratch creates the server's temporary files. They are in the output directory, so that a rename publishes them.
type scratch struct {
	node  *channel.Client
	mu    sync.Mutex
	paths []string
}

// write creates a file with the output of fill, and returns its path and size.
func (s *scratch) write(fill func(io.Writer) error) (path string, size int64, err error) {
	f, err := s.node.TempFile()
	if err != nil {
		return "", 0, err
	}
	if err = fill(f); err == nil {
		size, err = f.Seek(0, io.SeekCurrent)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		remove(f.Name())
		return "", 0, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paths = append(s.paths, f.Name())
	return f.Name(), size, nil
}

func (s *scratch) removeAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, path := range s.paths {
		remove(path)
	}
	s.paths = nil
}

// remove deletes a temporary file if it still exists. If that fails, the node deletes it with the attempt's directory.
func remove(path string) { _ = os.Remove(path) }
