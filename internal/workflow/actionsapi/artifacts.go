package actionsapi

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// artifact is an upload of a run.
type artifact struct {
	channel.Artifact
	run     run
	stored  *fsm.Artifacts // nil if the job that asks has uploaded it
	expired bool
}

// artifactsOf returns the artifacts of a run, newest first. If the request has a name, it returns only those.
func (c *call) artifactsOf(r run) (all []artifact) {
	var deleted []uint64
	for _, j := range c.jobsOf(r) {
		if j.ID != c.job.ID {
			all = append(all, c.uploadsOf(r, j)...)
			continue
		}

		deleted = c.request.Pending.Deleted
		for _, a := range c.request.Pending.Uploaded {
			all = append(all, artifact{Artifact: a, run: r})
		}
	}

	name := c.query.Get("name")
	slices.SortFunc(all, func(a, b artifact) int { return cmp.Compare(b.ID, a.ID) })
	return slices.DeleteFunc(all, func(a artifact) bool { return name != "" && a.Name != name || slices.Contains(deleted, a.ID) })
}

func (c *call) uploadsOf(r run, j *fsm.Job) (all []artifact) {
	attempt, _ := j.Current()
	stored := attempt.Artifacts
	if stored == nil || !j.Status.Terminal() {
		return nil
	}

	for _, named := range stored.Named {
		if named.ID != 0 {
			a := channel.Artifact{
				ID: named.ID, Name: named.Name, Bytes: named.Bytes, MediaType: named.MediaType, Digest: named.Digest,
				Offset: named.Offset, Length: named.Length,
			}
			all = append(all, artifact{a, r, stored, c.state.Expired(j.ID, stored, c.now)})
		}
	}
	return all
}

// checkTrusted returns an error unless the job may use the artifacts of a run.
func (c *call) checkTrusted(r run) error {
	if reason := c.grant.WhyUntrusted(r.build); reason != "" {
		return errorf(http.StatusForbidden, "the job cannot use the artifacts of run %d (build %d): %s; "+
			"use them in a workflow that follows that run with workflow_run", r.ID, r.build.ID, reason)
	}
	return nil
}

func (c *call) listRunArtifacts(r run) error {
	all := c.artifactsOf(r)
	if err := c.checkTrusted(r); err != nil && len(all) > 0 {
		return err
	}
	return respondWithPage(c, "artifacts", all, c.listArtifact)
}

// listRepoArtifacts stops after the requested page, because it reads the jobs of each build. The total can be too low.
func (c *call) listRepoArtifacts() error {
	if err := c.checkRead(); err != nil {
		return err
	}

	var all []artifact
	number, size := c.page()
	for _, r := range slices.SortedFunc(c.recentRuns(history.Query{}), newestFirst) {
		if found := c.artifactsOf(r); len(found) > 0 && c.mayList(r) {
			all = append(all, found...)
		}
		if len(all) > number*size {
			break
		}
	}
	return respondWithPage(c, "artifacts", all, c.listArtifact)
}

// listArtifact returns the view of an artifact, and adds its build to the response.
func (c *call) listArtifact(a artifact) artifactView {
	if c.response.Builds == nil {
		c.response.Builds = make(map[uint64]uint64)
	}
	c.response.Builds[a.ID] = uint64(a.run.build.ID)
	return c.artifactView(a)
}

// findArtifact searches only trusted runs, because a job chooses the IDs of its artifacts.
func (c *call) findArtifact(id uint64) (artifact, error) {
	runs := c.ownRuns()
	if c.request.Build != 0 {
		runs = c.runsIn(c.request.Build)
	} else if c.grant.NoRead == "" {
		runs = slices.AppendSeq(runs, c.recentRuns(history.Query{}))
	}

	refusal := c.checkRead()
	for _, r := range runs {
		all := c.artifactsOf(r)
		i := slices.IndexFunc(all, func(a artifact) bool { return a.ID == id })
		if i < 0 {
			continue
		}

		refusal = c.checkTrusted(r)
		if refusal == nil {
			return all[i], nil
		}
	}
	return artifact{}, cmp.Or(refusal, errorf(http.StatusNotFound, "no recent run has artifact %d; list its run first", id))
}

func (c *call) serveArtifact(id uint64, rest string) error {
	if !c.isGet() || rest != "" && rest != "zip" {
		return c.notServed()
	}

	a, err := c.findArtifact(id)
	switch {
	case err != nil:
		return err
	case rest == "":
		return respond(c, c.listArtifact(a))
	case a.expired:
		return errorf(http.StatusGone, "artifact %s has expired; rebuild the commit, or increase retention-days", a.Name)
	case a.stored != nil:
		c.response.Archive = new(a.stored.Archive)
	}

	c.response.Status = http.StatusFound
	c.response.Download = &a.Artifact
	return nil
}
