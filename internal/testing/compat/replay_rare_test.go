package compat

// This file writes logs for the rules that the recorded logs do not reach at a release's state version.

import (
	"fmt"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/release"
	"github.com/codepr/narwhal/pipeline"
)

const rareRepo = "acme/group/app"

var rareLogs = map[string]func(*logWriter){
	"patterns for subgroups": func(w *logWriter) {
		w.addTarget(fsm.NotificationTarget{Name: fsm.WebhookTargetName("all"), Kind: fsm.KindWebhook, Repos: "acme/**"})
		w.run(w.plan(rareCommit()), fsm.Outcome{Status: fsm.Passed})

		token := fsm.APIToken{Digest: make([]byte, 32), Name: "ci", Role: fsm.RoleReader, Repos: []string{"acme/**"}}
		w.write(fsm.Command{AddGrant: &fsm.AddAPIToken{Grant: token}})
	},
	"a build of narwhal doctor": func(w *logWriter) {
		w.write(fsm.Command{SetSinks: &fsm.SetSinks{Events: true}})
		w.plan(fsm.Commit{Repo: fsm.DoctorRepo, SHA: "a", Bundle: "digest", Event: fsm.EventManual})
	},
	"an engine error, and a job's warning": func(w *logWriter) {
		job := w.plan(rareCommit())
		w.run(job, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseEngine})
		w.run(job, fsm.Outcome{Status: fsm.Passed, Warnings: pipeline.Errors{{}}})
	},
	"a fork's job and a process node": func(w *logWriter) {
		fork := rareCommit()
		fork.Fork = true
		job := w.plan(fork)

		w.write(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "process", Executor: "process"}}})
		w.try(fsm.Command{AssignJob: &fsm.AssignJob{Job: job, N: 1, Node: "process"}})
	},
	"a status that waits for a rate limit during a rename": func(w *logWriter) {
		forge := fsm.ForgeTargetName("git.example")
		w.addTarget(fsm.NotificationTarget{Name: forge, Kind: fsm.KindGitHub})
		w.write(fsm.Command{AddBuild: &fsm.AddBuild{Key: "push", Commit: rareCommit()}})

		limited := fsm.DeliveryResult{Fate: fsm.DeliveryFailed, Spare: time.Minute}
		w.write(fsm.Command{SettleNotice: &fsm.RecordDelivery{To: forge, Seq: 1, Answer: limited}})
		w.write(fsm.Command{RenameRepo: &fsm.RenameRepo{From: rareRepo, To: "acme/b", CloneURL: "https://git.example/acme/b"}})
	},
	"pushes from two hosts in one group": func(w *logWriter) {
		job := pipeline.Job{Name: "grouped", Concurrency: &pipeline.Concurrency{Group: "g", Limit: 1, CancelInProgress: true}}
		w.plan(rareCommit(), job)

		mirrored := rareCommit()
		mirrored.CloneURL = "https://mirror.example/" + rareRepo
		mirrored.SHA = "b"
		w.plan(mirrored, job)
	},
	"approvers in a repository that was not added": func(w *logWriter) {
		w.plan(rareCommit())
		w.write(fsm.Command{SetEnvironment: &fsm.SetEnvironment{
			Repo: rareRepo, Name: "production", Approvers: []string{"admin"}, By: "admin",
		}})
	},
	"a key rotation that waits": func(w *logWriter) {
		w.write(fsm.Command{StartKeyRotation: &fsm.StartKeyRotation{ID: "a", Nodes: make([]fsm.RotationNode, 1)}})
		w.write(fsm.Command{UpdateKeyRotation: &fsm.UpdateKeyRotation{
			Index: w.state.Index(), Phase: fsm.RotationDistributing, Reason: "a node is offline",
		}})
	},
	"more caches than a repository keeps": func(w *logWriter) {
		w.writeMany(1001, func(i int) fsm.Command {
			entry := fsm.CacheEntry{Repo: rareRepo, Scope: "repo", Key: fmt.Sprint(i), Blob: fsm.Blob{Digest: "digest"}}
			if i == 0 {
				entry.Scope = "pull/1"
			}
			return fsm.Command{SaveCache: &fsm.SaveCache{Entry: entry}}
		})
	},
	"a migration with a build and a chat": func(w *logWriter) {
		w.logs[w.last-1].Version = release.Second.StateVersion() // see forRelease
		w.addTarget(fsm.NotificationTarget{
			Name: fsm.WebhookTargetName("chat"), Kind: fsm.KindWebhook, Format: fsm.FormatSlack, On: []fsm.Status{fsm.Passed},
		})
		w.plan(rareCommit())
		w.write(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	},
}

func rareCommit() fsm.Commit {
	return fsm.Commit{
		Repo: rareRepo, CloneURL: "https://git.example/" + rareRepo, Forge: "github",
		Ref: "refs/heads/main", SHA: "a", Event: fsm.EventPush,
	}
}

// logWriter appends entries to a log, and applies them at the current state version.
type logWriter struct {
	t     *testing.T
	logs  logTree
	name  string
	last  int // the number of the log's last entry
	state *fsm.State
}

// writeRareLogs returns rareLogs. Each starts with the registration of a node.
func writeRareLogs(t *testing.T) (logs logTree) {
	empty, _ := fsm.Apply(fsm.New(), 0, 0, []fsm.Command{{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}})
	for name, write := range rareLogs {
		w := &logWriter{t: t, logs: logs, name: name, state: empty}
		w.write(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1", Executor: "docker"}}})
		write(w)
		logs = w.logs
	}
	return logs
}

// try appends an entry whose commands may be rejected.
func (w *logWriter) try(commands ...fsm.Command) (results []fsm.Result) {
	index := w.state.Index() + 1
	for i := range commands {
		commands[i].At = time.Date(2026, 1, 1, 0, int(index), 0, i, time.UTC)
	}

	data, err := encodeEntry(commands...)
	must(w.t, err)
	w.logs = append(w.logs, logEntry{Parent: w.last, Index: index, Test: w.name, Data: data})
	w.last = len(w.logs)

	w.state, results = fsm.Apply(w.state, index, 0, commands)
	return results
}

func (w *logWriter) write(commands ...fsm.Command) {
	for _, result := range w.try(commands...) {
		if result.Err != nil {
			w.t.Errorf("%s, entry %d: %v", w.name, result.Index, result.Err)
		}
	}
}

func (w *logWriter) writeMany(count int, command func(i int) fsm.Command) {
	commands := make([]fsm.Command, count)
	for i := range commands {
		commands[i] = command(i)
	}
	w.write(commands...)
}

func (w *logWriter) addTarget(target fsm.NotificationTarget) {
	target.URL = "https://git.example"
	target.Sealed = []byte("secret")
	w.write(fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: target}})
}

// plan adds a build with the job "test" and any others, and returns the ID of the last.
func (w *logWriter) plan(c fsm.Commit, others ...pipeline.Job) fsm.JobID {
	w.write(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
	build := fsm.BuildID(w.state.BuildCount())

	plan := &pipeline.Pipeline{Jobs: append([]pipeline.Job{{Name: "test"}}, others...)}
	w.run(fsm.JobID{Build: build}, fsm.Outcome{Status: fsm.Passed, Plan: plan, Text: &fsm.CommitText{Message: "Change"}})
	return fsm.JobID{Build: build, Seq: uint32(len(plan.Jobs))}
}

// run adds an attempt to a job.
func (w *logWriter) run(id fsm.JobID, outcome fsm.Outcome) {
	j, ok := w.state.Job(id)
	if !ok {
		w.t.Fatalf("%s: there is no job %s", w.name, id)
	}
	w.write(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: len(j.Attempts) + 1, Node: "n1"}})

	j, _ = w.state.Job(id)
	attempt, _ := j.Current()
	w.write(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: j.Ref(attempt), Outcome: outcome}})
}
