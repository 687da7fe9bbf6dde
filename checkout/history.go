package checkout

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

// Limits on the text of a history, in bytes. They keep a history and the largest plan within one Raft log entry.
const (
	maxLoggedSubject = 80
	maxEmail         = 254
)

// historyDepths are the depths to which History deepens a shallow store. The first is enough if there are many merges.
var historyDepths = []int{64, fsm.MaxAncestors + 1}

// History returns the nearest ancestors of a commit that Ensure has fetched, and describes the first of them. It
// fetches them if necessary.
func (s *Mirrors) History(ctx context.Context, c fsm.Commit) (*fsm.CommitHistory, error) {
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return nil, err
	}
	store, commits, err := m.fetchNearest(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("read the history of %s: %w", shortSHA(c.SHA), err)
	}
	history := fsm.NewCommitHistory(commits[1:])
	for _, sha := range commits[:min(len(commits), fsm.MaxLoggedCommits)] {
		_, object, err := store.contents(ctx, sha)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("read commit %s: %w", shortSHA(sha), err)
		}
		message, author := describe(string(object))
		history.Log = append(history.Log,
			fsm.LoggedCommit{SHA: sha, Message: display.Line(message, maxLoggedSubject), Author: author})
		if sha == c.SHA {
			history.Emails = parseEmails(string(object))
		}
	}
	return history, nil
}

// fetchNearest returns the result of nearestCommits for c, and the store that has those commits.
func (m *mirror) fetchNearest(ctx context.Context, c fsm.Commit) (store *mirror, commits []string, err error) {
	for i := 0; m.usesShallow(ctx) && m.storeWith(ctx, c.SHA) == m.shallow; i++ {
		commits, complete, err := m.shallow.nearestCommits(ctx, c.SHA)
		if err == nil && (complete || i == len(historyDepths)) {
			return m.shallow, commits, nil
		}
		if err == nil {
			err = m.shallow.ensureDepth(ctx, historyDepths[i], c.SHA)
		}
		if cloneMayHelp(ctx, err) {
			break
		}
		if err != nil {
			return nil, nil, err
		}
	}
	if err := m.ensureOrRepair(ctx, c); err != nil {
		return nil, nil, err
	}
	commits, _, err = m.nearestCommits(ctx, c.SHA) // the remote itself may be shallow
	return m, commits, err
}

// nearestCommits returns sha and at most fsm.MaxAncestors of its ancestors, breadth first. complete is false if m lacks
// one of them.
func (m *mirror) nearestCommits(ctx context.Context, sha string) (commits []string, complete bool, err error) {
	commits, complete = []string{sha}, true
	seen := map[string]bool{sha: true}
	for i := 0; i < len(commits) && len(commits) <= fsm.MaxAncestors; i++ {
		parents, err := m.parents(ctx, commits[i])
		if errors.Is(err, fs.ErrNotExist) {
			complete = false
		} else if err != nil {
			return nil, false, err
		}
		for _, p := range parents {
			if !seen[p] {
				seen[p], commits = true, append(commits, p)
			}
		}
	}
	return commits[:min(len(commits), fsm.MaxAncestors+1)], complete, nil
}

// parseEmails returns the addresses of the author and the committer in a commit object.
func parseEmails(object string) (emails []string) {
	headers, _, _ := strings.Cut(object, "\n\n")
	lines := strings.Split(headers, "\n")
	for _, header := range []string{"author ", "committer "} {
		i := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, header) })
		if i < 0 {
			continue
		}
		_, rest, _ := strings.Cut(lines[i], "<")
		if email, _, _ := strings.Cut(rest, ">"); email != "" {
			emails = append(emails, display.Line(email, maxEmail))
		}
	}
	return slices.Compact(emails)
}
