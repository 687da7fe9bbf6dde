package storage

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage/replication"
)

// serverFixture is a node's routes, with all stores in one directory.
type serverFixture struct {
	*Storage
	t   *testing.T
	dir string
	mux *http.ServeMux
}

func newServerFixture(t *testing.T) *serverFixture {
	f := &serverFixture{&Storage{corrupt: make(corruptBlobs, 1)}, t, t.TempDir(), http.NewServeMux()}
	for kind, store := range map[fsm.BlobKind]*Store{
		fsm.BlobArchive: &f.Archives, fsm.BlobLog: &f.SealedLogs.Store, fsm.BlobBundle: &f.Bundles,
		replication.Segment: &f.Segments,
	} {
		files, err := blob.Open(blob.Config{Dir: f.dir, Suffix: string(kind)}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		*store = Store{Store: files, kind: kind, corrupt: f.corrupt}
	}
	f.Register(f.mux)
	return f
}

// want makes a request and checks its status. It returns the body.
func (f *serverFixture) want(status int, method, path string, body io.Reader) string {
	f.t.Helper()
	response := httptest.NewRecorder()
	f.mux.ServeHTTP(response, httptest.NewRequest(method, path, body))
	if response.Code != status {
		f.t.Errorf("%s %s: status %d, want %d: %s", method, path, response.Code, status, response.Body)
	}
	return response.Body.String()
}

// onRead is an empty reader that calls a function.
type onRead func()

func (f onRead) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestEveryKindHasTheSameGuards(t *testing.T) {
	const text = "contents"
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte(text)))
	for kind, k := range kinds {
		t.Run(string(kind), func(t *testing.T) {
			f, path := newServerFixture(t), k.route+digest
			held := func() bool {
				request := fmt.Sprintf(`{"kind":%q,"digests":[%q]}`, kind, digest)
				return strings.Contains(f.want(200, "POST", heldCall.Path, strings.NewReader(request)), digest)
			}
			f.want(404, "GET", path, nil)
			f.want(422, "PUT", path, strings.NewReader("other contents"))
			heldBefore := held()
			f.want(204, "PUT", path, strings.NewReader(text))
			if got := f.want(200, "GET", path, nil); got != text || heldBefore || !held() {
				t.Errorf("got %q; held %v before the upload and %v after it", got, heldBefore, held())
			}

			file := filepath.Join(f.dir, digest+string(kind))
			if err := errors.Join(os.Remove(file), os.WriteFile(file, []byte("damaged!"), 0o600)); err != nil {
				t.Fatal(err)
			}
			f.want(200, "GET", path, nil)
			if len(f.corrupt) != 1 {
				t.Error("sending a corrupt file did not queue its repair")
			}
			f.want(404, "POST", giveCall.Path, strings.NewReader(fmt.Sprintf(`{"kind":%q,"digest":%q,"to":"b"}`, kind, digest)))

			// The handoff starts during one upload, and before the next.
			f.want(409, "PUT", path, io.MultiReader(onRead(func() { f.closed.Store(true) }), strings.NewReader(text)))
			f.want(409, "PUT", path, strings.NewReader(text))
			f.CancelLeave()
			f.want(204, "PUT", path, strings.NewReader(text))
		})
	}
}

func TestLeavingNodeAcceptsNoLogs(t *testing.T) {
	f := newServerFixture(t)
	f.RegisterLogRoutes(f.mux)
	f.closed.Store(true)
	f.want(409, "POST", copiesPath, nil)
}

// A node that has lost part of a log in a crash restores it from the replica, which a handoff does not copy.
func TestLeavingNodeServesItsReplicasOfLogs(t *testing.T) {
	f := newServerFixture(t)
	f.RegisterLogRoutes(f.mux)
	f.closed.Store(true)
	f.want(400, "POST", copiesPath+"?wanted", strings.NewReader("")) // the replicator rejects the empty request
}
