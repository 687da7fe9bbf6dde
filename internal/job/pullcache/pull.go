package pullcache

// This file decides where a pull is served from, and with which credentials.

import (
	"cmp"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/job/registry"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// mirrorPause is how long a mirror that did not respond is left out. Otherwise each layer would wait for its timeout.
const mirrorPause = time.Minute

// readPattern matches no path that a server could resolve to another one.
var readPattern = lazyregexp.New(`^/v2/((?:[a-z0-9][\w.-]*/)+)(manifests|blobs|referrers|tags)/(\w[\w.:+-]*)$`)

// read is a request for a manifest, a blob, or a list of referrers or tags.
type read struct{ repository, kind, reference string }

func parseRead(r *http.Request) (read, bool) {
	m := readPattern.FindStringSubmatch(r.URL.Path)
	if m == nil || r.Method != http.MethodGet && r.Method != http.MethodHead {
		return read{}, false
	}
	parsed := read{repository: strings.TrimSuffix(m[1], "/"), kind: m[2], reference: m[3]}
	return parsed, parsed.kind != "blobs" || strings.Contains(parsed.reference, ":")
}

// checksPush reports whether a push asks if it can skip an upload. A mirror must not answer that. containerd then
// accepts one kind of manifest and */*, whereas a pull lists all kinds.
func (d read) checksPush(r *http.Request) bool {
	_, others, _ := strings.Cut(r.Header.Get("Accept"), ", ")
	return r.Method == http.MethodHead && (d.kind == "blobs" || others == "*/*")
}

// pull serves a read from a mirror, or else from the registry. own is the proxy's token, if the request had one.
func (p *Proxy) pull(w http.ResponseWriter, r *http.Request, d read, own *token) {
	host := r.URL.Host
	mayPull := p.cfg.MayPull(host)

	var mirrorErr error
	for _, mirror := range p.cfg.MirrorsOf(host) {
		if d.kind == "tags" || mayPull && p.isPaused(mirror) {
			continue
		}
		if mirrorErr = p.pullFromMirror(w, r, d, mirror); mirrorErr == nil {
			return
		}
	}
	if !mayPull {
		refuse(w, r, d, mirrorErr)
		return
	}

	login, hasLogin := p.storedLogin(host)
	if own.isForPull() {
		login = cmp.Or(own.Login, login)
		if err := p.pullWith(w, r, host, d, login); err != nil {
			writeFailure(w, r, registry.StatusOf(err), p.explain(host, login != registry.Login{}, err))
		}
		return
	}

	// BuildKit and containerd send a login only after a challenge, which they get if the stored one has no access.
	if hasLogin && r.Header.Get("Authorization") == "" {
		err := p.pullWith(w, r, host, d, login)
		if err == nil {
			return
		}
		if !registry.IsDenied(err) && registry.StatusOf(err) != http.StatusNotFound {
			p.fail(w, r, err)
			return
		}
	}
	p.pullAsJob(w, r, d)
}

// refuse answers a pull that --pull never forbids. mirrorErr is the error of the last mirror, if there is one.
func refuse(w http.ResponseWriter, r *http.Request, d read, mirrorErr error) {
	host := registry.NameOf(r.URL.Host)
	if mirrorErr == nil {
		writeFailure(w, r, http.StatusForbidden, registry.PullNeverMessage(host))
		return
	}

	// For 404, BuildKit reports only that the registry lacks the image. Tags that are derived from a digest name optional
	// data, such as signatures, and clients expect 404 for those.
	status := registry.StatusOf(mirrorErr)
	if status == http.StatusNotFound && d.kind == "manifests" && !strings.HasPrefix(d.reference, "sha256-") {
		status = http.StatusForbidden
	}
	writeFailure(w, r, status, "narwhal runs with --pull never, and the mirror of "+host+" failed: "+mirrorErr.Error())
}

func (p *Proxy) isPaused(mirror registry.Mirror) bool {
	failed, _ := p.unreachable.Load(mirror)
	at, ok := failed.(time.Time)
	return ok && time.Since(at) < mirrorPause
}

// pullFromMirror gives a mirror only the stored login for its own host.
func (p *Proxy) pullFromMirror(w http.ResponseWriter, r *http.Request, d read, mirror registry.Mirror) error {
	host, prefix, _ := strings.Cut(mirror.Location, "/")
	d.repository = path.Join(prefix, d.repository)
	login, hasLogin := p.storedLogin(host)

	err := p.pullWith(w, r, host, d, login)
	if err == nil {
		return nil
	}
	if registry.StatusOf(err) == http.StatusBadGateway && r.Context().Err() == nil {
		p.unreachable.Store(mirror, time.Now())
	}
	return &explained{err, p.explain(host, hasLogin, err)}
}

// explained is an error with another message.
type explained struct {
	error
	message string
}

func (e *explained) Error() string { return e.message }
func (e *explained) Unwrap() error { return e.error }

// pullWith serves a read for which the proxy authenticates. If it returns an error, it has written nothing.
func (p *Proxy) pullWith(w http.ResponseWriter, r *http.Request, host string, d read, login registry.Login) error {
	client := p.clientFor(host)
	repository, err := client.Repository(host, d.repository)
	if err != nil {
		return err
	}

	below := d.kind + "/" + d.reference
	if d.kind == "tags" && r.URL.RawQuery != "" { // the next page
		below += "?" + r.URL.Query().Encode()
	}
	resp, err := p.throughCache(w, r, host, d, func(header http.Header) (*http.Response, error) {
		return client.Get(r.Context(), r.Method, repository, login, below, header)
	})
	if resp != nil {
		defer func() { _ = resp.Body.Close() }()
		registry.Relay(w, resp)
	}
	return err
}

// pullAsJob serves a read with the request's own credentials. The job gets the registry's errors and challenges.
func (p *Proxy) pullAsJob(w http.ResponseWriter, r *http.Request, d read) {
	plainDownload := r.URL.Scheme == "http" && !p.mayLackTLS(r.URL.Host)
	if !p.isCacheable(r, r.URL.Host, d) || plainDownload || r.URL.RawQuery != "" {
		p.forward(w, r)
		return
	}

	resp, err := p.throughCache(w, r, r.URL.Host, d, func(header http.Header) (*http.Response, error) {
		return p.fetchAsJob(r, header)
	})
	if err != nil {
		p.fail(w, r, err)
	}
	if resp != nil {
		defer func() { _ = resp.Body.Close() }()
		w.Header()["Www-Authenticate"] = resp.Header["Www-Authenticate"]
		w.Header()["Retry-After"] = resp.Header["Retry-After"]
		registry.Relay(w, resp)
	}
}

func (p *Proxy) isCacheable(r *http.Request, host string, d read) bool {
	isBlob := d.kind == "blobs" && strings.HasPrefix(d.reference, digestPrefix)
	return isBlob && r.Method == http.MethodGet && p.store.dir != "" && !p.cfg.OfJob(host)
}

// throughCache returns the response to a read, for the caller to send. If the response is nil without an error, the
// blob has been sent from the cache. fetch sends the read to host, with the given headers.
func (p *Proxy) throughCache(
	w http.ResponseWriter, r *http.Request, host string, d read, fetch func(http.Header) (*http.Response, error),
) (*http.Response, error) {
	header := http.Header{"Accept": r.Header["Accept"], "User-Agent": r.Header["User-Agent"]}
	if wanted := r.Header.Get("Range"); wanted != "" && wanted != "bytes=0-" {
		header.Set("Range", wanted)
	}
	if !p.isCacheable(r, host, d) {
		return fetch(header)
	}

	// The first byte proves that this request may read the blob. A response to HEAD would not: a registry can allow
	// that to a user who may only push.
	probe := header.Clone()
	probe.Set("Range", "bytes=0-0")
	resp, err := fetch(probe)
	var status int
	if err != nil {
		status = registry.StatusOf(err)
	} else {
		status = resp.StatusCode
	}

	offered := status == http.StatusOK || status == http.StatusPartialContent
	if offered && p.store.serve(w, r, d, resp) {
		return nil, nil
	}
	if status == http.StatusPartialContent || status == http.StatusRequestedRangeNotSatisfiable {
		discard(resp)
		resp, err = fetch(header)
	}
	if err != nil {
		return nil, err
	}

	if resp.StatusCode == http.StatusOK {
		p.store.save(d, resp)
	}
	return resp, nil
}
