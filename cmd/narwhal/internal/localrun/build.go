package localrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stage"
	"github.com/codepr/narwhal/internal/settings"
)

// build runs the dispatcher and the worker until the build has ended. Canceling ctx cancels the build but does not stop
// them, so that they can clean up after its jobs.
func (r *localRun) build(ctx context.Context) (*fsm.Build, error) {
	core := stage.New(ctx, "core")
	core.Start("log", r.proposer.Run)
	core.Start("dispatcher", r.dispatcher.Lead)
	work := stage.New(ctx, "work")
	work.Start("runner", r.worker.Run)

	var b *fsm.Build
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	var group errgroup.Group
	group.Go(func() (err error) {
		defer stop()
		b, err = r.submitAndFollow(ctx)
		return err
	})
	err := stage.Run(running, core, work)
	stop()
	err = errors.Join(err, group.Wait())
	return b, err
}

func (r *localRun) submitAndFollow(ctx context.Context) (*fsm.Build, error) {
	detached := context.WithoutCancel(ctx)
	id, err := r.submit(detached)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() {
		r.out.Notef("stopping")
		cancel := fsm.Command{CancelBuild: &fsm.CancelBuild{Build: id, By: localUser}}
		if _, err := r.proposer.Propose(detached, cancel); err != nil {
			r.out.Notef("cannot cancel the build: %v", err)
		}
	})
	defer stop()
	return r.follow(detached, id)
}

const (
	// localUser is recorded as the author of this run's commands.
	localUser = "you"
	// placeholderDigest is the digest of the only bundle. singleBundle ignores it.
	placeholderDigest = "0000000000000000000000000000000000000000000000000000000000000000"
)

// submit raises the state version, as the leader of a cluster does. It then adds the caches of earlier runs, the
// secrets and the build to the state.
func (r *localRun) submit(ctx context.Context) (fsm.BuildID, error) {
	commands := []fsm.Command{{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}}
	commands = append(commands, r.loadCacheIndex()...)
	for name, value := range r.cfg.Secrets {
		command, err := r.setSecret(name, value)
		if err != nil {
			return 0, fmt.Errorf("secret %s: %w", name, err)
		}
		commands = append(commands, command)
	}
	c, branch := r.commit, r.defaultBranch(ctx)
	for name, value := range r.cfg.Variables {
		commands = append(commands, changeSetting("", settings.VariablePrefix+name, value))
	}
	if r.cfg.PipelinePath != "" {
		commands = append(commands, changeSetting(c.Repo, settings.PipelinePath, r.cfg.PipelinePath))
	}
	if branch != "" {
		commands = append(commands, changeSetting(c.Repo, settings.DefaultBranch, branch))
	}
	for name, value := range r.cfg.Settings {
		commands = append(commands, changeSetting("", name, value))
	}
	commands = append(commands, changeSetting(c.Repo, settings.Workflows, strconv.FormatBool(r.hasWorkflows)))
	commit := r.simulate(fsm.Commit{
		Repo: c.Repo, SHA: c.SHA, Ref: c.Ref, Message: c.Message, Author: c.Author, Previous: r.parentCommit(ctx),
		Bundle: placeholderDigest, Holders: []fsm.NodeID{"here"},
	}, cmp.Or(branch, "main"))
	commands = append(commands, grantAll(r.cfg.Allow),
		fsm.Command{AddBuild: &fsm.AddBuild{Key: "run", Inputs: r.cfg.Inputs, Commit: commit}})
	results, err := r.proposer.ProposeAll(ctx, commands)
	if err != nil {
		return 0, err
	}
	for _, result := range results {
		if result.Err != nil {
			return 0, result.Err
		}
	}
	return results[len(results)-1].Build, nil
}

// changeSetting returns the command that changes a setting of a repository, or of the cluster if repo is empty.
func changeSetting(repo, name, value string) fsm.Command {
	set := []fsm.SettingValue{{Name: name, Value: value}}
	return fsm.Command{ChangeSettings: &fsm.ChangeSettings{Repo: repo, Set: set, By: localUser}}
}

// setSecret returns the command that stores a secret.
func (r *localRun) setSecret(name, value string) (fsm.Command, error) {
	sealed, err := r.secrets.Seal("", name, value)
	if err != nil {
		return fsm.Command{}, err
	}
	secret := fsm.Secret{Name: name, Sealed: sealed, By: localUser, At: time.Now().UTC()}
	return fsm.Command{SetSecret: &fsm.SetSecret{Secret: secret}}, nil
}

// follow prints each attempt's log as it is written. When the build has ended, it unpacks the artifacts, saves the cache
// index and prints the summary.
func (r *localRun) follow(ctx context.Context, id fsm.BuildID) (*fsm.Build, error) {
	var logs errgroup.Group
	following := make(map[fsm.AttemptRef]bool)
	waiting := make(map[fsm.JobID]bool)
	for {
		s, changed := r.replica.Watch()
		b, ok := s.Build(id)
		if !ok {
			return nil, fmt.Errorf("build %d: %w", id, fsm.ErrUnknownBuild)
		}
		for j := range s.Jobs(id) {
			if !waiting[j.ID] {
				waiting[j.ID] = r.noteTurn(s, j)
			}
			for _, a := range j.Attempts {
				ref := j.Ref(a)
				if j.Kind == fsm.KindPlan || following[ref] || a.Status == fsm.Assigned {
					continue
				}
				following[ref] = true
				logs.Go(func() error { return r.followLog(ctx, j, a) })
			}
		}
		if b.Status.Terminal() {
			err := errors.Join(logs.Wait(), r.unpackArtifacts(ctx, s, id), r.saveCacheIndex())
			for _, w := range b.Warnings[min(r.planWarnings, len(b.Warnings)):] {
				r.out.Notef("%s", w.Warning())
			}
			r.out.Summary(s, b)
			return b, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, errors.Join(ctx.Err(), logs.Wait())
		}
	}
}

func (r *localRun) followLog(ctx context.Context, j *fsm.Job, a fsm.Attempt) error {
	lines, err := r.worker.Logs().Follow(ctx, j.ID, a.N, 0)
	if err != nil {
		return fmt.Errorf("read log of job %s: %w", j.Name, err)
	}
	for line, err := range lines {
		if err != nil {
			return fmt.Errorf("read log of job %s: %w", j.Name, err)
		}
		r.out.Line(j.Name, a.N, line)
	}
	return nil
}
