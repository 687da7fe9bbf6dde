package heads

// This file writes the result of a check to the state.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

const (
	// maxCommandBytes keeps each command well below the size limit of a log entry.
	maxCommandBytes = 64 << 10
	maxPollError    = 1000 // bytes
)

// checkResult is the result of a check that has made progress or had nothing to do.
type checkResult struct {
	more    bool  // refs are left, so the next check should follow soon
	problem error // why some refs are not built, for the repository's users
}

// explainNoRefs returns the error for a remote that has lost all of its refs. It may be a new repository at the old path.
func (w *Watcher) explainNoRefs(ctx context.Context, r *fsm.Remote) error {
	if err := w.checkIdentity(ctx, r.Repo); err != nil {
		return err
	}
	return fmt.Errorf("%s lists no branches or tags any more; check the URL", r.CloneURL)
}

// apply builds and records the refs of a decision, and updates c.unstored. listed is the number of the remote's refs.
// The error wraps fsm.ErrQueueFull if no build was accepted for that reason.
func (w *Watcher) apply(ctx context.Context, c *comparison, d decision, listed int, log *slog.Logger) (checkResult, error) {
	if len(d.Build)+len(d.Seen) > 0 {
		if err := w.checkIdentity(ctx, c.remote.Repo); err != nil {
			return checkResult{}, err
		}
	}
	rejected, err := w.build(ctx, d.Build, log)
	if err != nil && !errors.Is(err, fsm.ErrQueueFull) {
		return checkResult{}, err
	}
	for ref := range rejected {
		delete(d.unstored, ref)
	}
	d.Seen = slices.DeleteFunc(d.Seen, func(u fsm.RefUpdate) bool { return rejected[u.Ref] })
	left := d.Left + len(rejected)
	if err := w.recordRefs(ctx, c.remote, d.Seen, left); err != nil {
		return checkResult{}, err
	}
	if !c.remote.Looked {
		log.Info("recorded the remote's branches and tags", "heads", listed)
	}
	c.unstored = d.unstored
	if err != nil {
		err = fmt.Errorf("waiting to build %s: %w", display.Count(left, "ref"), err)
		if len(rejected) == len(d.Build) {
			return checkResult{}, err
		}
	}
	result := checkResult{more: left > 0, problem: cmp.Or(err, d.invalid)}
	if result.problem == nil && listed > fsm.MaxRepoHeads {
		result.problem = fmt.Errorf("the remote has more than %d branches and tags, so a ref that is pushed without a webhook "+
			"while the leader changes may not be built; delete old refs", fsm.MaxRepoHeads)
	}
	return result, nil
}

// checkIdentity calls Config.CheckIdentity. It must follow the read of the remote, so that it covers that read.
func (w *Watcher) checkIdentity(ctx context.Context, repo string) error {
	if w.cfg.CheckIdentity == nil {
		return nil
	}
	return w.cfg.CheckIdentity(ctx, repo)
}

// report stores problem, which may be nil, as the repository's PollError. It reports whether the state then has one.
func (w *Watcher) report(ctx context.Context, r *fsm.Repo, problem error, log *slog.Logger) bool {
	message := ""
	if problem != nil {
		message = display.Line(strings.ReplaceAll(problem.Error(), "\n", "; "), maxPollError)
	}
	if message != r.PollError {
		observed := fsm.ObserveRepo{Name: r.Name, CloneURL: r.CloneURL, PollError: message}
		if err := w.propose(ctx, fsm.Command{ObserveRepo: &observed}); err != nil {
			log.Warn("cannot record the result of checking the remote", "error", err)
			return false
		}
	}
	return message != ""
}

// knownHeads maps the recorded refs of a repository to their SHAs.
func knownHeads(s *fsm.State, repo string) map[string]string {
	known := make(map[string]string)
	for h := range s.Heads(repo) {
		known[h.Ref] = h.SHA
	}
	return known
}

// recordDefaultBranch reads a repository's default branch from its remote, and stores it if it has changed.
func (w *Watcher) recordDefaultBranch(ctx context.Context, r *fsm.Repo) error {
	if w.cfg.DefaultBranch == nil {
		return nil
	}
	branch, err := w.cfg.DefaultBranch(ctx, r.CloneURL)
	if err != nil || branch == "" || branch == r.DefaultBranch {
		return err
	}
	if err := w.checkIdentity(ctx, r.Name); err != nil {
		return err
	}
	observed := fsm.ObserveRepo{Name: r.Name, CloneURL: r.CloneURL, DefaultBranch: branch, PollError: r.PollError}
	if err := w.propose(ctx, fsm.Command{ObserveRepo: &observed}); err != nil {
		return fmt.Errorf("record the default branch: %w", err)
	}
	return nil
}

// propose proposes one command. It also returns an error if the command is rejected.
func (w *Watcher) propose(ctx context.Context, c fsm.Command) error {
	results, err := w.cfg.Propose(ctx, []fsm.Command{c})
	if err != nil {
		return err
	}
	return results[0].Err
}

// build adds a build for each missed push. If the error wraps fsm.ErrQueueFull, all but the rejected refs have one.
func (w *Watcher) build(ctx context.Context, missed []fsm.Commit, log *slog.Logger) (rejected map[string]bool, err error) {
	if len(missed) == 0 {
		return nil, nil
	}
	commands := make([]fsm.Command, len(missed))
	for i, c := range missed {
		commands[i].AddBuild = &fsm.AddBuild{Key: c.Key(), Commit: c, Missed: true}
	}
	results, err := w.cfg.Propose(ctx, commands)
	if err != nil {
		return nil, fmt.Errorf("add builds for missed pushes: %w", err)
	}
	rejected = make(map[string]bool)
	for i, result := range results {
		switch c := &missed[i]; {
		case errors.Is(result.Err, fsm.ErrQueueFull):
			rejected[c.Ref], err = true, result.Err
		case result.Err != nil:
			return nil, fmt.Errorf("add %s at %s: %w", c.Ref, c.SHA, result.Err)
		default:
			log.Info("found a missed push", "ref", c.Ref, "sha", c.SHA, "build", result.Build, "known", result.Known)
		}
	}
	return rejected, err
}

// recordRefs proposes the ref updates in batches that fit in a log entry. The last batch marks the remote as
// checked. After a restore, it does so only if no refs are left, because those may have been deployed too.
func (w *Watcher) recordRefs(ctx context.Context, r *fsm.Remote, updates []fsm.RefUpdate, left int) error {
	marksChecked := !r.Looked || r.Restored && left == 0
	if len(updates) == 0 && !marksChecked {
		return nil
	}
	var commands []fsm.Command
	for done := false; !done; {
		n, size := 0, 0
		for n < len(updates) && size < maxCommandBytes {
			size += len(updates[n].Ref) + len(updates[n].Was) + len(updates[n].SHA) + 32
			n++
		}
		done = n == len(updates)
		commands = append(commands, fsm.Command{SeeHeads: &fsm.UpdateRefs{Repo: r.Repo, CloneURL: r.CloneURL,
			Heads: updates[:n], Done: done && marksChecked}})
		updates = updates[n:]
	}
	// Propose in sequence, so that the remote is marked as checked only after all its refs are recorded.
	for _, c := range commands {
		if err := w.propose(ctx, c); err != nil {
			return fmt.Errorf("record the remote's refs: %w", err)
		}
	}
	return nil
}
