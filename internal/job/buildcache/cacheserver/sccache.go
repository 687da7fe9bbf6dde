package cacheserver

import (
	"fmt"
	"html"
	"math/rand/v2"
	"net"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/codepr/narwhal/internal/job/loopback"
)

// sccacheCheck is the file that sccache reads and writes when it starts. It exits if reading fails with another
// status than 404, and stores nothing if writing fails.
const sccacheCheck = ".sccache_check"

// newSccache serves the part of WebDAV that sccache uses. Every directory exists, so creating one does nothing.
func newSccache(e endpoint) (tool, error) {
	mux := e.routes()
	mux.HandleFunc("MKCOL /", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusCreated) })
	mux.HandleFunc("PROPFIND /{key...}", func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/") {
			writeProperties(w, r, "<D:resourcetype><D:collection/></D:resourcetype>")
			return
		}
		keyHandler(e.describeFile).ServeHTTP(w, r)
	})
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && path.Base(r.URL.Path) == sccacheCheck {
			return // its name is not a valid key, so reading it is a miss
		}
		mux.ServeHTTP(w, r)
	})
	daemon := new(SccacheDaemon)
	return tool{handler, func(getenv func(string) string) []string { return sccacheEnv(e, daemon, getenv) }}, nil
}

// describeFile serves PROPFIND of an entry. Some versions of sccache 0.7 send it before each GET.
func (e entries) describeFile(w http.ResponseWriter, r *http.Request, key string) {
	size, found := e.store.Has(r.Context(), e.tool, key)
	if !found {
		// No GET follows, so this one counts the miss.
		if body, _, found := e.store.Get(r.Context(), e.tool, key); found {
			body.Close()
		}
		miss(w)
		return
	}
	writeProperties(w, r, fmt.Sprintf("<D:resourcetype/><D:getcontentlength>%d</D:getcontentlength>", size))
}

// writeProperties responds to PROPFIND. sccache requires a modification time, but does not use it.
func writeProperties(w http.ResponseWriter, r *http.Request, properties string) {
	w.Header().Set("Content-Type", "application/xml; charset=utf-8")
	w.WriteHeader(http.StatusMultiStatus)
	fmt.Fprintf(w, `<?xml version="1.0" encoding="utf-8"?>
<D:multistatus xmlns:D="DAV:"><D:response><D:href>%s</D:href><D:propstat>
<D:prop>%s<D:getlastmodified>Thu, 01 Jan 1970 00:00:00 GMT</D:getlastmodified></D:prop>
<D:status>HTTP/1.1 200 OK</D:status></D:propstat></D:response></D:multistatus>
`, html.EscapeString(r.RequestURI), properties)
}

// sccacheBackends are the variables that each select a remote cache.
var sccacheBackends = []string{
	"SCCACHE_AZURE_BLOB_CONTAINER", "SCCACHE_BUCKET", "SCCACHE_COS_BUCKET", "SCCACHE_GCS_BUCKET", "SCCACHE_GHA_VERSION",
	"SCCACHE_MEMCACHED", "SCCACHE_MEMCACHED_ENDPOINT", "SCCACHE_OSS_BUCKET", "SCCACHE_REDIS",
	"SCCACHE_REDIS_CLUSTER_ENDPOINTS", "SCCACHE_REDIS_ENDPOINT", "SCCACHE_WEBDAV_ENDPOINT",
}

func sccacheEnv(e endpoint, daemon *SccacheDaemon, getenv func(string) string) []string {
	usesActionsCache := slices.Contains([]string{"true", "on", "1"}, strings.ToLower(getenv("SCCACHE_GHA_ENABLED")))
	if usesActionsCache || anySet(getenv, sccacheBackends...) {
		return nil
	}
	env := []string{"SCCACHE_WEBDAV_ENDPOINT=" + e.url, "SCCACHE_WEBDAV_TOKEN=" + e.token}
	return append(env, daemon.Env(getenv)...)
}

// SccacheDaemon is the address of a job's own sccache daemon. On the default port, jobs of the process executor would
// share one daemon, and with it the token and the scope of the job that started it. The zero value is ready for use.
type SccacheDaemon struct {
	choose sync.Once
	port   int
}

// Env returns the variable that selects the daemon, unless the process has selected one.
func (d *SccacheDaemon) Env(getenv func(string) string) []string {
	if anySet(getenv, "SCCACHE_SERVER_PORT", "SCCACHE_SERVER_UDS") {
		return nil
	}

	d.choose.Do(func() { d.port = sccachePort() })
	return []string{"SCCACHE_SERVER_PORT=" + strconv.Itoa(d.port)}
}

// sccachePort returns a port above the range that Linux assigns by itself, so that it stays free until sccache starts.
func sccachePort() (port int) {
	const first, last, attempts = 61000, 65535, 20
	for range attempts {
		port = first + rand.IntN(last-first+1)
		if listener, err := net.Listen("tcp", net.JoinHostPort(loopback.Host, strconv.Itoa(port))); err == nil {
			listener.Close()
			break
		}
	}
	return port
}
