package checkout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	maxHeadsBytes   = 4 << 20 // maximum size of the ls-remote output
	listRefsTimeout = 30 * time.Second
)

// Head is a remote branch or tag and the commit that it points to.
type Head struct {
	Ref string `json:"ref"` // such as "refs/heads/main"
	SHA string `json:"sha"` // always a commit, also for an annotated tag
}

// Heads lists a remote's branches and tags, with the same URL checks and credentials as a fetch. It fetches no
// objects and needs no mirror. The result is sorted by name, so branches come first. Invalid ref names are omitted.
func (s *Mirrors) Heads(ctx context.Context, url string) ([]Head, error) {
	text, err := s.git.listRemote(ctx, url, maxHeadsBytes, []string{"--heads", "--tags"})
	return parseHeads(text), err
}

// DefaultRef returns the ref that a remote's HEAD points to, such as "refs/heads/main". It returns "" if that branch
// has no commit.
func (s *Mirrors) DefaultRef(ctx context.Context, url string) (string, error) {
	text, err := s.git.listRemote(ctx, url, maxHeadsBytes, []string{"--symref"}, "HEAD")
	return parseDefaultRef(text), err
}

// parseDefaultRef returns the branch of HEAD in the output of git ls-remote --symref, or "".
func parseDefaultRef(text string) string {
	for line := range strings.Lines(text) {
		if ref, ok := strings.CutSuffix(line, "\tHEAD\n"); ok && strings.HasPrefix(ref, "ref: refs/heads/") {
			return strings.TrimPrefix(ref, "ref: ")
		}
	}
	return ""
}

// listRemote returns the output of git ls-remote. It fails if that exceeds limit bytes.
func (g git) listRemote(
	ctx context.Context, url string, limit int, options []string, patterns ...string,
) (string, error) {
	r, err := parseRemote(url, g.protocols(ctx))
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, listRefsTimeout)
	defer cancel()
	out := &limitedBuffer{limit: limit}
	args := slices.Concat([]string{"ls-remote", "--quiet"}, options, []string{"--end-of-options", r.url}, patterns)
	// The empty HOME serves as the git directory, so git reads no repository configuration.
	err = g.run(ctx, invocation{gitDir: g.home, remote: &r, stdout: out}, args...)
	switch {
	case out.full:
		return "", fmt.Errorf("list refs of %s: the list exceeds %d MiB: %w", r.url, limit>>20, ErrInvalid)
	case errors.Is(err, context.DeadlineExceeded):
		return "", fmt.Errorf("list refs of %s: no response within %s: %w", r.url, listRefsTimeout, ErrTransport)
	case err != nil:
		return "", markPermanent(fmt.Errorf("list refs of %s: %w", r.url, err))
	}
	return out.buf.String(), nil
}

// parseHeads returns the commits of the branches and tags in the output of git ls-remote.
func parseHeads(text string) (heads []Head) {
	for _, r := range parseRefs(text) {
		heads = append(heads, Head{Ref: r.name, SHA: r.target})
	}
	return heads
}

// parseRefs returns the branches and tags in the output of git ls-remote. Each line is "<oid>\t<ref>". An annotated tag
// is followed by its commit, as "<oid>\t<ref>^{}".
func parseRefs(text string) (refs []ref) {
	for line := range strings.Lines(text) {
		oid, name, ok := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		if !ok || checkSHA(oid) != nil {
			continue
		}
		if tag, peeled := strings.CutSuffix(name, "^{}"); peeled {
			if n := len(refs); n > 0 && refs[n-1].name == tag {
				refs[n-1].target = oid
			}
			continue
		}
		if isBranchOrTag(name) {
			refs = append(refs, ref{name, oid, oid})
		}
	}
	return refs
}

// limitedBuffer fails writes beyond limit bytes. As in truncatingBuffer, the buffer is not embedded.
type limitedBuffer struct {
	buf   bytes.Buffer
	limit int
	full  bool
}

var errOutputTooLarge = errors.New("output too large")

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.buf.Len()+len(p) > b.limit {
		b.full = true
		return 0, errOutputTooLarge
	}
	return b.buf.Write(p)
}
