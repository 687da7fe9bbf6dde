package web_test

import (
	"compress/gzip"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestGzip checks that pages and assets are compressed only if the client accepts gzip, and decompress to the same
// content.
func TestGzip(t *testing.T) {
	w := newWorld(t, nil, "a")
	startJobWithLog(w, []string{"count"}, slices.Repeat([]string{"0 the same line again"}, 2000)...)
	n := w.Nodes["a"]
	style := regexp.MustCompile(`/assets/[0-9a-f]+/style.css`).FindString(n.Call("GET", "/", "").Want(200).Body)
	for _, path := range []string{"/", "/jobs/1.1/log", style, "/builds/99"} {
		plain := n.Call("GET", path, "")
		for accepts, gzipped := range map[string]bool{"gzip": true, "br, GZIP;q=0.5": true, "gzip;q=0": false,
			"gzip; q=0.00, br": false, "identity": false} {
			resp := n.CallWithoutToken("GET", path, "", "Authorization", "Bearer "+n.Auth.Token(), "Accept-Encoding",
				accepts).Want(plain.Status)
			got := resp.Body
			if resp.Header.Get("Vary") != "Accept-Encoding" || (resp.Header.Get("Content-Encoding") == "gzip") != gzipped {
				t.Errorf("%s with Accept-Encoding %q: headers %v", path, accepts, resp.Header)
			}
			if gzipped {
				if len(resp.Body) > len(plain.Body)*2/3 {
					t.Errorf("%s: compressed to %d of %d bytes, want at most two thirds", path, len(resp.Body), len(plain.Body))
				}
				z, err := gzip.NewReader(strings.NewReader(resp.Body))
				if err != nil {
					t.Fatal(err)
				}
				text, err := io.ReadAll(z)
				if err != nil {
					t.Fatal(err)
				}
				got = string(text)
			}
			if got != plain.Body {
				t.Errorf("%s with Accept-Encoding %q: body differs from the uncompressed one", path, accepts)
			}
		}
	}
}
