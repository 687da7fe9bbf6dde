package web

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/api"
)

//go:embed assets
var assetFiles embed.FS

// assets are the style sheet, scripts and icon. All their URLs share one hash of all the files, so browsers can
// cache them until one changes, and JavaScript modules can import each other by relative name.
type assets struct {
	plain   map[string][]byte                 // contents, by file name
	gzipped map[string]func() ([]byte, error) // compresses on the first call
	hash    string
}

// readAssets reads the embedded files. It joins those in the directory "style", in the order of their names, into
// style.css.
func readAssets() (assets, error) {
	a := assets{plain: make(map[string][]byte), gzipped: make(map[string]func() ([]byte, error))}
	sum := sha256.New()
	err := fs.WalkDir(assetFiles, "assets", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := assetFiles.ReadFile(path)
		fmt.Fprintf(sum, "%s %d\n%s", path, len(data), data)
		name := d.Name()
		if strings.HasPrefix(path, "assets/style/") {
			name = "style.css"
		}
		a.plain[name] = append(a.plain[name], data...)
		return err
	})
	if err != nil {
		return assets{}, fmt.Errorf("read assets: %w", err)
	}
	for name, data := range a.plain {
		a.gzipped[name] = sync.OnceValues(func() ([]byte, error) { return gzipBytes(data) })
	}
	a.hash = hex.EncodeToString(sum.Sum(nil)[:8])
	return a, nil
}

// url returns the URL path of the named asset.
func (a assets) url(name string) string { return api.AssetPrefix + a.hash + "/" + name }

// ServeHTTP serves an asset regardless of the hash in the URL: during a rolling upgrade, a page from one node may
// load its assets from another. The response is cacheable only if the hash matches.
func (a assets) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	hash, name, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, api.AssetPrefix), "/")
	data, ok := a.plain[name]
	if !ok {
		http.Error(w, fmt.Sprintf("asset %q not found", name), http.StatusNotFound)
		return
	}
	if hash == a.hash {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	w.Header().Set("Vary", "Accept-Encoding")
	if acceptsGzip(r.Header.Get("Accept-Encoding")) {
		if gzipped, err := a.gzipped[name](); err == nil { // otherwise, send the plain file
			w.Header().Set("Content-Encoding", "gzip")
			data = gzipped
		}
	}
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(data))
}
