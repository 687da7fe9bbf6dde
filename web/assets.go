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
	"time"

	"github.com/codepr/narwhal/api"
)

//go:embed assets
var assetFiles embed.FS

// assets are the style sheet, scripts and icon. All their URLs share one hash of all the files, so browsers can
// cache them until one changes, and JavaScript modules can import each other by relative name.
type assets struct {
	files   fs.FS
	gzipped map[string][]byte // compressed contents, by file name
	hash    string
}

func readAssets() (assets, error) {
	files, err := fs.Sub(assetFiles, "assets")
	if err != nil {
		return assets{}, fmt.Errorf("read assets: %w", err)
	}
	sum, gzipped := sha256.New(), make(map[string][]byte)
	err = fs.WalkDir(files, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := fs.ReadFile(files, path)
		if err != nil {
			return err
		}
		fmt.Fprintf(sum, "%s %d\n%s", path, len(data), data)
		gzipped[path], err = gzipBytes(data)
		return err
	})
	if err != nil {
		return assets{}, fmt.Errorf("read assets: %w", err)
	}
	return assets{files, gzipped, hex.EncodeToString(sum.Sum(nil)[:8])}, nil
}

// url returns the URL path of the named asset.
func (a assets) url(name string) string { return api.AssetPrefix + a.hash + "/" + name }

// ServeHTTP serves an asset regardless of the hash in the URL: during a rolling upgrade, a page from one node may
// load its assets from another. The response is cacheable only if the hash matches.
func (a assets) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	hash, name, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, api.AssetPrefix), "/")
	gzipped, ok := a.gzipped[name]
	if !ok {
		http.Error(w, fmt.Sprintf("asset %q not found", name), http.StatusNotFound)
		return
	}
	if hash == a.hash {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	w.Header().Set("Vary", "Accept-Encoding")
	if !acceptsGzip(r.Header.Get("Accept-Encoding")) {
		http.ServeFileFS(w, r, a.files, name)
		return
	}
	w.Header().Set("Content-Encoding", "gzip")
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(gzipped))
}
