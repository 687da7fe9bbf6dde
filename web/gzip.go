package web

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"

	"github.com/klauspost/compress/gzhttp"
	"github.com/klauspost/compress/gzip"
)

// newGzipMiddleware returns middleware that compresses a page if the client accepts gzip.
//
// Compression does not expose secrets to a BREACH attack, which needs many authenticated
// requests with text chosen by the attacker: cross-site requests carry no session, and the
// ticket in a page changes every second.
func newGzipMiddleware() (func(http.Handler) http.HandlerFunc, error) {
	wrap, err := gzhttp.NewWrapper(
		gzhttp.CompressionLevel(gzip.BestSpeed), gzhttp.MinSize(0), gzhttp.EnableZstd(false))
	if err != nil {
		return nil, fmt.Errorf("create gzip middleware: %w", err)
	}
	return wrap, nil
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

// acceptsGzip reports whether an Accept-Encoding header allows gzip. Assets need it because they
// are compressed once, on first use, and do not use the middleware.
func acceptsGzip(header string) bool {
	for coding := range strings.SplitSeq(header, ",") {
		name, params, _ := strings.Cut(coding, ";")
		if strings.EqualFold(strings.TrimSpace(name), "gzip") {
			quality := strings.TrimSpace(params)
			return quality == "" || strings.Trim(quality, "q=0. ") != "" // q=0 means "not acceptable" (RFC 9110, 12.4.2)
		}
	}
	return false
}
