package checkout

import (
	"context"
	"fmt"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

// Describe returns the subject line and author of a commit that Ensure has fetched. Control characters are removed,
// so both are safe to show in a terminal or on a page.
func (s *Mirrors) Describe(ctx context.Context, c fsm.Commit) (message, author string, err error) {
	object, err := s.CommitObject(ctx, c)
	message, author = describe(object)
	return message, author, err
}

// CommitObject returns the git object of a commit that Ensure has fetched.
func (s *Mirrors) CommitObject(ctx context.Context, c fsm.Commit) (string, error) {
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return "", err
	}
	kind, data, err := m.storeWith(ctx, c.SHA).contents(ctx, c.SHA)
	if err != nil {
		return "", fmt.Errorf("read commit %s: %w", shortSHA(c.SHA), err)
	}
	if kind != "commit" {
		return "", fmt.Errorf("read commit %s: the object is a %s, not a commit: %w", shortSHA(c.SHA), kind, ErrInvalid)
	}
	return string(data), nil
}

// describe parses a commit object, which consists of headers, an empty line and the message.
func describe(object string) (message, author string) {
	headers, text, _ := strings.Cut(object, "\n\n")
	for line := range strings.SplitSeq(headers, "\n") {
		if ident, ok := strings.CutPrefix(line, "author "); ok {
			name, _, _ := strings.Cut(ident, "<")
			author = display.Line(name, display.MaxAuthor)
			break
		}
	}
	return display.Line(text, display.MaxSubject), author
}
