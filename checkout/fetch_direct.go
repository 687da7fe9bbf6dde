package checkout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/checkout/internal/gitproto"
)

// A direct fetch updates a clone over HTTP on a reused connection, and starts one process, which checks the pack. git
// fetch makes the same requests, but needs a new connection and five processes. A direct fetch is only an optimization:
// if it fails, git fetch runs, and reports the error if it fails too.

const (
	// directFetchPause is how long a mirror uses only git after a failure, so that a server that redirects, rejects the
	// credentials or lacks protocol version 2 does not get every request twice.
	directFetchPause = 10 * time.Minute
	// discoveryTimeout leaves git most of refreshTimeout if the reused connection is dead.
	discoveryTimeout = 10 * time.Second
	// maxDirectTips limits the wants and the haves of a request. Beyond that, git's negotiation sends less.
	maxDirectTips = 1000
)

// errNeedsGit is returned if the server works, but the request needs a feature that only git has.
var errNeedsGit = errors.New("too many refs, a new tag, or too little common history")

// tryDirectFetch reports whether it made the mirror's branches and tags equal to the remote's. The caller holds the write
// lock.
func (m *mirror) tryDirectFetch(ctx context.Context) bool {
	if !m.cloned() || !m.mayFetchDirect(m.directFetchFailed) {
		return false
	}
	err := m.fetchDirect(ctx)
	if err != nil {
		m.abandonDirectFetch(ctx, errors.Join(err, m.clearLeftovers()), &m.directFetchFailed)
	}
	return err == nil
}

// mayFetchDirect reports whether to try a direct request. failed is the time of the last failure.
func (m *mirror) mayFetchDirect(failed time.Time) bool {
	return m.allowsDirectFetch() && time.Since(failed) >= directFetchPause
}

func (m *mirror) allowsDirectFetch() bool {
	return m.remote.isHTTP() && m.git.relay == nil && !m.git.usesProxy()
}

// abandonDirectFetch logs the error of a direct request. It sets failed if the next request would probably fail too.
func (m *mirror) abandonDirectFetch(ctx context.Context, err error, failed *time.Time) {
	if !errors.Is(err, errNeedsGit) && !errors.Is(ctx.Err(), context.Canceled) {
		*failed = time.Now()
	}
	m.log.Debug("direct fetch failed; using git", "repo", m.Repo, "error", err)
}

func (m *mirror) fetchDirect(ctx context.Context) error {
	server, err := m.git.httpRemote(ctx, &m.remote, m.Hash)
	if err != nil {
		return err
	}
	listed, err := listBranchesAndTags(ctx, server)
	if err != nil {
		return err
	}
	own, err := readRefs(m.dir)
	if err != nil {
		return err
	}
	wants, err := m.missingObjects(ctx, objectIDs(listed))
	if err != nil {
		return err
	}
	if len(wants) > 0 {
		if err := m.fetchPack(ctx, server, wants, own, listed); err != nil {
			return err
		}
	}
	var fromPeers []string
	for name, oid := range own {
		if strings.HasPrefix(name, peerRefs) {
			fromPeers = append(fromPeers, oid)
		}
	}
	complete, err := m.adoptRefs(ctx, listed, fromPeers)
	if err == nil && !complete {
		err = errors.New("the server did not send all objects")
	}
	return err
}

func listBranchesAndTags(ctx context.Context, server gitproto.Remote) (listed []ref, err error) {
	refs, err := listPrefixes(ctx, server, "refs/heads/", "refs/tags/")
	if err != nil {
		return nil, err
	}
	for _, r := range refs {
		if checkSHA(r.OID) != nil {
			return nil, errors.New("the server listed an invalid object ID")
		}
		if isBranchOrTag(r.Name) {
			listed = append(listed, ref{name: r.Name, oid: r.OID})
		}
	}
	if len(listed) == 0 { // let git confirm that before all refs are deleted
		return nil, errors.New("the server listed no refs")
	}
	return listed, nil
}

// fetchPack downloads and stores the wanted objects. It offers the tips of the mirror's branches as common history.
func (m *mirror) fetchPack(ctx context.Context, server gitproto.Remote, wants []string, own map[string]string, listed []ref) error {
	tips := make(map[string]bool)
	for name, oid := range own {
		if strings.HasPrefix(name, "refs/heads/") || strings.HasPrefix(name, peerRefs) {
			tips[oid] = true
		}
	}
	if len(wants) > maxDirectTips || len(tips) > maxDirectTips {
		return errNeedsGit
	}
	for oid := range tips { // git fetch also fails on a corrupt tip, and that starts a repair
		if _, _, err := m.contents(ctx, oid); err != nil {
			return fmt.Errorf("read commit %s: %w", shortSHA(oid), err)
		}
	}
	request := gitproto.FetchRequest{Wants: wants, Haves: slices.Sorted(maps.Keys(tips))}
	// The server may have pruned a tip that it no longer lists. It would then send that branch's whole history again.
	unconfirmed := tips
	for _, r := range listed {
		delete(unconfirmed, r.oid)
	}
	request.Done = len(unconfirmed) == 0
	response, err := server.Fetch(ctx, request)
	if err == nil && response.Pack == nil {
		maps.DeleteFunc(unconfirmed, func(oid string, _ bool) bool { return response.Common[oid] })
		if request.Done = len(unconfirmed) == 0; request.Done {
			response, err = server.Fetch(ctx, request)
		}
	}
	if err != nil {
		return err
	}
	if response.Pack == nil {
		return errNeedsGit
	}
	defer response.Pack.Close()
	return m.indexPack(ctx, response.Pack, nil)
}

// listPrefixes returns the refs whose names start with one of the prefixes. They are not validated.
func listPrefixes(ctx context.Context, server gitproto.Remote, prefixes ...string) ([]gitproto.Ref, error) {
	discoveryCtx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()

	if err := server.Discover(discoveryCtx); err != nil {
		return nil, err
	}
	return server.ListRefs(ctx, maxRefListing, prefixes...)
}
