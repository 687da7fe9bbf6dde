package results

// This file serves the part of Azure's blob protocol that the clients use.

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/xml"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/job/loopback"
)

// blobPath has the form ACCOUNT/CONTAINER/, which Azure's clients expect after an IP address.
const blobPath = "narwhal/blobs/"

// blobService serves the signed URLs. Their requests have no Authorization header. A URL has a random ID, and a
// signature that is the same for the whole job, so that the job's log needs only one mask.
type blobService struct {
	url, signature string
	uploads        table[string, *upload]
	downloads      table[string, download]
}

// download is a section of a file, or a stream.
type download struct {
	path         string
	offset, size int64
	mediaType    string
	name         string // the file name to suggest, or ""
	// stream replaces path if it is set. It returns nil if the content is unavailable.
	stream func(context.Context) io.ReadCloser
	// extraction is set for a cache.
	extraction *extraction
}

type readerAtCloser interface {
	io.ReaderAt
	io.Closer
}

func (d download) open(ctx context.Context) (readerAtCloser, error) {
	if d.stream == nil {
		return os.Open(d.path)
	}

	body := d.stream(ctx)
	if body == nil {
		return nil, errorf(http.StatusNotFound, "the cache is no longer available")
	}
	return &forwardReader{ReadCloser: body}, nil
}

func newBlobService(url, signature string) *blobService {
	return &blobService{url: url + blobPath, signature: signature}
}

func (b *blobService) register(mux *http.ServeMux) {
	mux.Handle("GET /"+blobPath+"{id}", b.requireSignature(b.get))
	mux.Handle("PUT /"+blobPath+"{id}", b.requireSignature(b.put))
}

func (b *blobService) requireSignature(next handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		if !loopback.EqualSecrets(r.URL.Query().Get("sig"), b.signature) {
			return errorf(http.StatusUnauthorized, "the URL has no valid signature")
		}

		w.Header().Set("X-Ms-Request-Id", rand.Text()) // go-actions-cache panics without one
		return next(w, r)
	}
}

func (b *blobService) uploadURL(u *upload) string {
	id := rand.Text()
	b.uploads.put(id, u)
	return b.url + id + "?sig=" + b.signature
}

func (b *blobService) downloadURL(d download) string {
	id := rand.Text()
	b.downloads.put(id, d)
	return b.url + id + "?sig=" + b.signature
}

// get also serves HEAD.
func (b *blobService) get(w http.ResponseWriter, r *http.Request) error {
	d, ok := b.downloads.get(r.PathValue("id"))
	if !ok {
		return errorf(http.StatusNotFound, "the URL is not one for a download")
	}
	if d.extraction.serve(w, r) {
		return nil
	}

	f, err := d.open(r.Context())
	if err != nil {
		return err
	}
	defer f.Close()
	if wanted := r.Header.Get("X-Ms-Range"); wanted != "" {
		r.Header.Set("Range", wanted)
	}
	if d.stream != nil && strings.Contains(r.Header.Get("Range"), ",") { // several ranges can be in any order
		r.Header.Del("Range")
	}

	h := w.Header()
	h.Set("Content-Type", cmp.Or(d.mediaType, "application/octet-stream"))
	h.Set("ETag", `"`+r.PathValue("id")+`"`) // Azure's client requires one
	h.Set("X-Ms-Blob-Type", "BlockBlob")
	if d.name != "" {
		h.Set("Content-Disposition", "attachment; filename*=UTF-8''"+url.PathEscape(d.name))
	}
	http.ServeContent(w, r, "", time.Time{}, io.NewSectionReader(f, d.offset, d.size))
	return nil
}

func (b *blobService) put(w http.ResponseWriter, r *http.Request) (err error) {
	u, ok := b.uploads.get(r.PathValue("id"))
	if !ok {
		return errorf(http.StatusNotFound, "the URL is not one for an upload")
	}
	switch query := r.URL.Query(); query.Get("comp") {
	case "":
		if err = u.put("", r.Body); err == nil {
			err = u.commit([]string{""})
		}
	case "block":
		err = u.put(query.Get("blockid"), r.Body)
	case "blocklist":
		err = commitBlocks(u, r.Body)
	default:
		err = unknownRoute(w, r)
	}
	if err != nil {
		writeBlobError(w, err)
		return nil
	}
	w.WriteHeader(http.StatusCreated)
	return nil
}

func commitBlocks(u *upload, body io.Reader) error {
	var list struct {
		IDs []string `xml:",any"` // the elements are Latest, Committed or Uncommitted
	}
	if err := xml.NewDecoder(io.LimitReader(body, maxMessageSize)).Decode(&list); err != nil {
		return errorf(http.StatusBadRequest, "the block list is not valid XML: %v", err)
	}
	return u.commit(list.IDs)
}

// writeBlobError writes an error in the form whose message Azure's client shows.
func writeBlobError(w http.ResponseWriter, err error) {
	type Error struct{ Code, Message string }
	w.Header().Set("Content-Type", "application/xml")
	w.WriteHeader(statusOf(err))
	_ = xml.NewEncoder(w).Encode(Error{"InvalidInput", err.Error()}) // it fails only if the client has disconnected
}
