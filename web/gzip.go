package web

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"
)

// packers are gzip writers that are not in use: one takes longer to make than a small page
// to compress.
var packers = sync.Pool{New: func() any {
	z, err := gzip.NewWriterLevel(nil, gzip.BestSpeed)
	if err != nil {
		panic(err) // there is no such level
	}
	return z
}}

// packing is an answer that goes out under gzip once it has begun; who answers instead of a
// page that fails before that does so as they like.
type packing struct {
	http.ResponseWriter
	z     *gzip.Writer
	begun bool
}

func (p *packing) WriteHeader(status int) {
	p.begin()
	p.ResponseWriter.WriteHeader(status)
}

func (p *packing) Write(data []byte) (int, error) {
	p.begin()
	return p.z.Write(data)
}

func (p *packing) begin() {
	if !p.begun {
		p.begun = true
		p.Header().Set("Content-Encoding", "gzip")
	}
}

// withGzip has a page go out under gzip where the client takes it. That the length of an
// answer tells of a secret in it needs somebody who has a browser ask for it often, with
// words of theirs in it: another site's request has no session, and the ticket in a page is
// another one each second.
func withGzip(page http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Add("Vary", "Accept-Encoding")
		if !acceptsGzip(r.Header.Get("Accept-Encoding")) {
			page(w, r)
			return
		}
		z := packers.Get().(*gzip.Writer) //nolint:forcetypeassert // New's
		defer packers.Put(z)
		z.Reset(w)
		out := &packing{ResponseWriter: w, z: z}
		page(out, r)
		if out.begun {
			_ = z.Close() // the client has gone: there is nobody to tell
		}
	}
}

// gzipBytes compresses data at the highest level.
func gzipBytes(data []byte) ([]byte, error) {
	var out bytes.Buffer
	z, err := gzip.NewWriterLevel(&out, gzip.BestCompression)
	if err != nil {
		return nil, fmt.Errorf("compress: %w", err)
	}
	if _, err := z.Write(data); err != nil {
		return nil, fmt.Errorf("compress: %w", err)
	}
	if err := z.Close(); err != nil {
		return nil, fmt.Errorf("compress: %w", err)
	}
	return out.Bytes(), nil
}

func acceptsGzip(header string) bool {
	for _, coding := range strings.Split(header, ",") {
		name, params, _ := strings.Cut(coding, ";")
		if strings.EqualFold(strings.TrimSpace(name), "gzip") {
			quality := strings.TrimSpace(params)
			return quality == "" || strings.Trim(quality, "q=0. ") != "" // q=0 means "not acceptable" (RFC 9110, 12.4.2)
		}
	}
	return false
}
