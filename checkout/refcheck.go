package checkout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// RefHead returns the commit that c.Ref pointed to on the remote at some time after the build was created, or "" if
// there was no such ref. The caller must call EnsureFor first. For a branch or tag, RefHead reuses the fetch that
// the build's jobs need anyway.
func (s *Mirrors) RefHead(ctx context.Context, c fsm.Commit, build fsm.BuildID) (string, error) {
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return "", err
	}
	switch {
	case c.Branch() == "" && c.Tag() == "":
	case m.usesShallow(ctx):
		if m.shallow.refreshListing(ctx, build) != nil {
			break
		}

		// The listing of a server that lagged can predate the push.
		if head := m.shallow.listing.target(c.Ref); head == "" || head != c.Previous {
			return head, nil
		}
	case isRepository(m.dir) && m.refresh(ctx, build) == nil && !m.isPartial():
		return m.fetchedHead(ctx, c)
	}
	return s.listHead(ctx, c)
}

// fetchedHead returns the commit that c's branch or tag points to in the mirror, or "".
func (m *mirror) fetchedHead(ctx context.Context, c fsm.Commit) (string, error) {
	refs, err := m.clonedRefs(ctx)
	if err != nil {
		return "", err
	}
	name := c.Ref
	if c.Branch() != "" {
		name = "refs/remotes/origin/" + c.Branch()
	}
	at := slices.IndexFunc(refs, func(r ref) bool { return r.name == name })
	if at < 0 {
		return "", nil
	}
	commit, err := m.info(ctx, refs[at].oid+"^{commit}")
	if err != nil {
		return "", fmt.Errorf("resolve %s: %w", c.Ref, err)
	}
	return commit.oid, nil
}

// listHead is like RefHead, but uses git ls-remote instead of a fetch.
func (s *Mirrors) listHead(ctx context.Context, c fsm.Commit) (string, error) {
	r, err := parseRemote(c.CloneURL, s.git.protocols(ctx))
	if err != nil {
		return "", err
	}
	args := []string{"ls-remote", "--quiet"}
	switch { // only these options make the server send fewer refs
	case c.Branch() != "":
		args = append(args, "--heads")
	case c.Tag() != "":
		args = append(args, "--tags")
	}
	args = append(args, "--end-of-options", r.url, c.Ref, c.Ref+"^{}")
	ctx, cancel := context.WithTimeout(ctx, listRefsTimeout)
	defer cancel()
	out := &limitedBuffer{limit: maxHeadsBytes}
	err = s.git.run(ctx, invocation{gitDir: s.git.home, remote: &r, stdout: out}, args...)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("no response within %s: %w", listRefsTimeout, ErrTransport)
	}
	if err != nil {
		return "", fmt.Errorf("look up %s on %s: %w", c.Ref, redact(c.CloneURL), err)
	}
	head := ""
	for line := range strings.Lines(out.buf.String()) {
		// The patterns also match longer names. The commit of an annotated tag follows the tag.
		sha, name, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		if strings.TrimSuffix(name, "^{}") == c.Ref && checkSHA(sha) == nil {
			head = sha
		}
	}
	return head, nil
}

// IsAncestor reports whether c, which Ensure has fetched, is head or one of its ancestors. It fetches
// head if necessary.
func (s *Mirrors) IsAncestor(ctx context.Context, c fsm.Commit, head string) (bool, error) {
	if c.SHA == head {
		return true, nil
	}
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return false, err
	}
	if _, base, err := m.shallowHistory(ctx, c, withSHA(c, head)); base != "" || err != nil {
		return base == c.SHA, markPermanent(err)
	}
	var notReachable bytes.Buffer
	err = m.git.run(ctx, invocation{gitDir: m.dir, stdout: &notReachable}, "rev-list", "--max-count=1", c.SHA, "^"+head, "--")
	if err != nil {
		return false, fmt.Errorf("compare %s with %s: %w", shortSHA(c.SHA), c.Ref, localError(err))
	}
	return notReachable.Len() == 0, nil
}

// Message returns the full message of a commit that Ensure has fetched. The text is not sanitized.
func (s *Mirrors) Message(ctx context.Context, c fsm.Commit) (string, error) {
	object, err := s.CommitObject(ctx, c)
	_, message, _ := strings.Cut(object, "\n\n")
	return message, err
}
