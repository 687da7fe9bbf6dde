package cacheserver

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"slices"
	"strings"
)

// bazelrc has the token in the URL and not in --remote_header, which would also go to a cache that the user names.
//
// Since version 7, Bazel by default downloads an output of a cached action only when it needs it. It fails if the
// output cannot be read by then, and so does a later command that expects the file. With "all", a hit leaves the same
// files as the action, and Bazel runs the action if a download fails.
const bazelrc = `build --remote_cache=%s
build --remote_download_outputs=all
`

// The prefixes of the keys in the action cache and in the content-addressable storage.
const actionPrefix, blobPrefix = "ac/", "cas/"

// maxBazelMessage limits an action result or a tree, which are checked in memory. A larger one is a miss.
const maxBazelMessage = 32 << 20

// newBazel serves Bazel's HTTP cache. Bazel 9 reads BAZELRC; for older versions, a step passes the file itself.
func newBazel(e endpoint) (tool, error) {
	mux := http.NewServeMux()
	mux.Handle("GET /ac/{key}", keyHandler(e.getActionResult))
	mux.Handle("PUT /ac/{key}", keyHandler(func(w http.ResponseWriter, r *http.Request, key string) {
		e.put(w, r, actionPrefix+key)
	}))
	mux.Handle("GET /cas/{key}", keyHandler(func(w http.ResponseWriter, r *http.Request, key string) {
		e.get(w, r, blobPrefix+key)
	}))
	mux.Handle("PUT /cas/{key}", keyHandler(func(w http.ResponseWriter, r *http.Request, key string) {
		e.receive(w, blobPrefix+key, &verifier{body: r.Body, hash: sha256.New(), want: key})
	}))
	path, err := e.writeFile("narwhal.bazelrc", fmt.Sprintf(bazelrc, e.urlWithToken()))
	env := func(getenv func(string) string) []string {
		files := strings.FieldsFunc(getenv("BAZELRC"), func(r rune) bool { return r == ',' })
		if !slices.Contains(files, path) {
			files = slices.Insert(files, 0, path) // the user's files override it
		}
		return []string{"NARWHAL_BAZELRC=" + path, "BAZELRC=" + strings.Join(files, ",")}
	}
	return tool{mux, env}, err
}

// getActionResult serves an action result only if the store has all its outputs, because a step may override "all".
func (e entries) getActionResult(w http.ResponseWriter, r *http.Request, key string) {
	result, found := e.read(r.Context(), actionPrefix+key, maxBazelMessage)
	if !found || !e.hasOutputs(r.Context(), result) {
		miss(w)
		return
	}
	send(w, bytes.NewReader(result), int64(len(result)))
}

func (e entries) hasOutputs(ctx context.Context, result []byte) bool {
	blobs, trees, err := parseActionResult(result)
	if err != nil {
		return false
	}
	for _, d := range trees {
		if d.size == 0 {
			continue
		}
		tree, found := e.read(ctx, blobPrefix+d.hash, maxBazelMessage)
		files, err := parseTree(tree)
		if !found || err != nil {
			return false
		}
		blobs = append(blobs, files...)
	}
	for _, d := range blobs {
		if d.size == 0 { // Bazel never downloads the empty blob, and may not upload it
			continue
		}
		if size, found := e.store.Has(ctx, e.tool, blobPrefix+d.hash); !found || size != d.size {
			return false
		}
	}
	return true
}

var errWrongDigest = errors.New("the key is not the SHA-256 digest of the upload")

// verifier returns errWrongDigest instead of io.EOF if a body does not have the wanted digest.
type verifier struct {
	body io.Reader
	hash hash.Hash
	want string
}

func (v *verifier) Read(p []byte) (int, error) {
	n, err := v.body.Read(p)
	v.hash.Write(p[:n])
	if errors.Is(err, io.EOF) && hex.EncodeToString(v.hash.Sum(nil)) != v.want {
		return 0, errWrongDigest // without the bytes, because io.ReadFull drops an error that comes with enough of them
	}
	return n, err
}
