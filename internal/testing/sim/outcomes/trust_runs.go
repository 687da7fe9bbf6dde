package outcomes

// This file lets each job of the trust model use the API for runs. Nothing is applied, so the scenario does not change.

import (
	"fmt"

	"github.com/codepr/narwhal/fsm"
)

// The effects that some scenario must have.
const (
	otherArtifacts = "a download from another build"
	dispatchOfMain = "a job's dispatch of main"
)

// checkRunGrant checks all artifacts that a job may download from other builds.
func (w *world) checkRunGrant(j *fsm.Job, p *process) {
	b, _ := w.state.Build(j.ID.Build)
	g := w.state.RunGrant(b, j)
	if g.NoRead != "" || j.Repo != appRepo {
		return
	}

	for source := range w.state.Builds(0) {
		a := b.Commit.Activity
		isFollowed := a != nil && a.Run != nil && fsm.BuildID(a.Run.Build) == source.ID // recordActivity has its rules
		if source.ID == b.ID || isFollowed || source.Commit.Repo != j.Repo || g.WhyUntrusted(source) != "" {
			continue
		}

		w.seen[otherArtifacts] = true
		for _, t := range p.targets {
			t.name += fmt.Sprint(", in an artifact of build ", source.ID)
			for uploader := range w.state.Jobs(source.ID) {
				w.reach(t, outputMarks(uploader)...)
			}
		}
	}
}

// checkDispatch lets a job start a workflow of main in a copy of the state, in which the owner allows jobs to do that.
func (w *world) checkDispatch(j *fsm.Job, p *process) {
	if j.Repo != appRepo || j.Spec.Credentials.ForgePermissions() == nil {
		return
	}

	allow := fsm.Command{ChangeSettings: &fsm.ChangeSettings{
		Repo: appRepo, Set: []fsm.SettingValue{{Name: "token-permissions", Value: "write"}},
	}}
	head := fsm.Commit{
		Repo: appRepo, CloneURL: cloneURL(appRepo), Ref: mainRef, SHA: w.mainHead(appRepo).sha, Event: fsm.EventManual,
		Workflow: "w-release.yml",
	}
	if _, results := fsm.Apply(w.state, w.state.Index()+1, 1, []fsm.Command{allow, j.Dispatch(head, nil)}); results[1].Err != nil {
		return
	}

	w.seen[dispatchOfMain] = true
	w.reach(target{name: "a dispatch of main by job " + j.ID.String(), repo: appRepo, level: levelProtected}, p.marks...)
}
