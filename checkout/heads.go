package checkout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	maxHeadsBytes   = 4 << 20 // of what a server lists
	listRefsTimeout = 30 * time.Second
)

// Head is what a branch or tag of a remote points at.
type Head struct {
	Ref string `json:"ref"` // such as "refs/heads/main"
	SHA string `json:"sha"` // a commit's, also for an annotated tag
}

// Heads asks a remote for its branches and tags, as a fetch would reach it, and brings
// nothing. They come in the order of their names, branches first. What git allows in no
// ref is left out. It works where there is no mirror of it.
func (s *Mirrors) Heads(ctx context.Context, url string) ([]Head, error) {
	r, err := parseRemote(url, s.cfg.Protocols)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, listRefsTimeout)
	defer cancel()
	out := &limitedBuffer{limit: maxHeadsBytes}
	// Its own empty HOME is no repository: nothing of one is read.
	err = s.git.run(ctx, invocation{gitDir: s.git.home, remote: &r, stdout: out}, "ls-remote", "--quiet", "--heads", "--tags", "--end-of-options", r.url)
	switch {
	case out.full:
		return nil, fmt.Errorf("list the heads of %s: more than %d MiB of them: %w", redact(url), maxHeadsBytes>>20, ErrInvalid)
	case errors.Is(err, context.DeadlineExceeded):
		return nil, fmt.Errorf("list the heads of %s: no answer within %s: %w", redact(url), listRefsTimeout, ErrTransport)
	case err != nil:
		return nil, fmt.Errorf("list the heads of %s: %w", redact(url), err)
	}
	return parseHeads(out.buf.String()), nil
}

// parseHeads reads what git ls-remote lists: "<oid>\t<ref>", and for an annotated tag
// the commit that it names in the line behind, as "<oid>\t<ref>^{}".
func parseHeads(text string) []Head {
	var heads []Head
	for line := range strings.Lines(text) {
		sha, ref, ok := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		if !ok || checkSHA(sha) != nil {
			continue
		}
		if tag, peeled := strings.CutSuffix(ref, "^{}"); peeled {
			if n := len(heads); n > 0 && heads[n-1].Ref == tag {
				heads[n-1].SHA = sha
			}
			continue
		}
		if checkRef(ref) == nil && (strings.HasPrefix(ref, "refs/heads/") || strings.HasPrefix(ref, "refs/tags/")) {
			heads = append(heads, Head{Ref: ref, SHA: sha})
		}
	}
	return heads
}

// bounded keeps what is written up to a limit, and refuses more. Its buffer is not
// embedded for excerpt's reason.
type limitedBuffer struct {
	buf   bytes.Buffer
	limit int
	full  bool
}

var errOutputTooLarge = errors.New("that is too much")

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.buf.Len()+len(p) > b.limit {
		b.full = true
		return 0, errOutputTooLarge
	}
	return b.buf.Write(p)
}
