package chaos

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// checkFinished checks an attempt that reached the end of its steps, or that reused a result.
func (c *checker) checkFinished(ctx context.Context, req *buildRequest, job api.Job, a api.Attempt) error {
	r := c.report
	if job.ReusedFrom != nil {
		return c.checkReused(ctx, job, a)
	}
	if c.executions.get(job.ID, a.N).runs == 0 {
		r.addFinding(&r.Lost, "attempt %d of job %s %s, but its step never ran", a.N, job.ID, a.Status)
	}
	c.checkLog(ctx, job.ID, a, hasOutput)
	if f := req.follower; f != nil && f.job == job.ID && (f.err != nil || !f.complete(a.N)) {
		r.addFinding(&r.BrokenLogs, "a client that followed attempt %d of job %s received %q, error %v:\n%s",
			a.N, job.ID, f.lines[a.N], f.err, strings.Join(f.trace, "\n"))
	}
	switch req.pipeline {
	case artifactPipeline, reusePipeline:
		if len(job.Needs) == 0 {
			c.checkArtifact(ctx, job.ID, a.N, expectedArtifact(job.ID, a.N))
		}
	case checkpointPipeline:
		c.checkRestored(ctx, req, job, a)
	case pushPipeline:
		r.Pushed++
		c.checkArtifact(ctx, job.ID, a.N, pushedContent(req))
	}
	return ctx.Err()
}

// checkReused checks that a reused result ran nothing, and has the artifact of the attempt that supplied it.
func (c *checker) checkReused(ctx context.Context, job api.Job, a api.Attempt) error {
	r := c.report
	r.Reused++
	if c.executions.get(job.ID, a.N).runs > 0 {
		r.addFinding(&r.Duplicated, "attempt %d of job %s reused a result, but its step ran", a.N, job.ID)
	}
	source := c.attemptsOf(*job.ReusedFrom)
	i := slices.IndexFunc(source, func(a api.Attempt) bool { return a.Status == fsm.Passed })
	if i < 0 {
		r.addFinding(&r.Lost, "job %s reused the result of job %s, which did not pass", job.ID, job.ReusedFrom)
		return nil
	}
	c.checkArtifact(ctx, job.ID, a.N, expectedArtifact(*job.ReusedFrom, source[i].N))
	c.checkLog(ctx, job.ID, a, func(log string) bool {
		return strings.Contains(log, fmt.Sprint("reused the result of job ", job.ReusedFrom))
	})
	return ctx.Err()
}

// checkRestored checks an attempt of checkpointPipeline. Its own step has checked the body of the file. A retry also
// returns the file, which must be that of an attempt of the retried job.
func (c *checker) checkRestored(ctx context.Context, req *buildRequest, job api.Job, a api.Attempt) {
	r := c.report
	restored := len(a.Steps) > 0 && a.Steps[0].Restored
	if restored {
		r.RestoredCheckpoints++
	}
	if req.retryOf == nil {
		return
	}
	if !restored {
		r.addFinding(&r.Duplicated, "job %s is a retry from a checkpoint, but attempt %d ran the first step", job.ID, a.N)
	}
	// Any attempt can have saved the checkpoint: a later one may have resumed from it.
	var wanted []string
	for _, saver := range c.attemptsOf(*req.retryOf) {
		wanted = append(wanted, expectedArtifact(*req.retryOf, saver.N))
	}
	c.checkArtifact(ctx, job.ID, a.N, wanted...)
}

// checkRejectedRetry checks a build that asked for a retry from its checkpoint. Only a fault explains a rejection: the
// checkpoint may not have been saved, or the fault delayed the request until the build was archived.
func (c *checker) checkRejectedRetry(req *buildRequest) {
	switch r := c.report; {
	case req.rejected == nil:
	case len(c.faults.during(span{req.lifetime.from, req.rejectedAt})) > 0:
		r.UnavailableCheckpoints++
	default:
		r.addFinding(&r.Lost, "no fault explains why build %d has no checkpoint: %v", req.build, req.rejected)
	}
}

func (c *checker) attemptsOf(id fsm.JobID) []api.Attempt {
	for _, job := range c.builds[id.Build].Jobs {
		if job.ID == id {
			return job.Attempts
		}
	}
	return nil
}

// notices matches the lines that narwhal adds to a job's log while the step keeps printing.
var notices = regexp.MustCompile(`(?m)^(narwhal was restarted on this node; resuming the job` +
	`|saved the checkpoint after step .*|warning: the checkpoint after step .*|checkpoint: .*)\n`)

// hasOutput reports whether a log contains exactly the lines that the step prints.
func hasOutput(log string) bool {
	log = notices.ReplaceAllString(log, "")
	return strings.Contains(log, expectedOutput()) && strings.Count("\n"+log, "\nline ") == linesPerJob
}

// lossWasAnnounced reports whether the job says that a log has one copy, that copy's disk is lost, and the part that
// could be read is correct.
func (c *checker) lossWasAnnounced(a api.Attempt, prefix scannedLog) bool {
	return a.LogOneCopy && c.faults.lostDisk(a.Node) && !prefix.corrupt && !prefix.gap
}

// checkLog checks that the log of a finished attempt is complete. It accepts only an announced loss, if the read fails.
func (c *checker) checkLog(ctx context.Context, job fsm.JobID, a api.Attempt, complete func(log string) bool) {
	r := c.report
	var log strings.Builder
	err := c.readLog(ctx, job, a.N, &log)
	switch {
	case err == nil && complete(log.String()):
	case err != nil && c.lossWasAnnounced(a, scanLog(log.String())):
		r.AnnouncedLogLosses++
	case err != nil:
		r.addFinding(&r.BrokenLogs, "read the log of attempt %d of job %s: %s", a.N, job, err)
	default:
		r.addFinding(&r.BrokenLogs, "the log of attempt %d of job %s has unexpected content: %q", a.N, job, log.String())
	}
}

// checkArtifact checks that the artifact of a passed attempt has one of the wanted contents. No fault or action may
// damage it.
func (c *checker) checkArtifact(ctx context.Context, job fsm.JobID, attempt int, wanted ...string) {
	r := c.report
	r.Artifacts++
	if got, err := c.readArtifact(ctx, job, attempt); err != nil || !slices.Contains(wanted, got) {
		r.addFinding(&r.BrokenArtifacts,
			"the artifact of attempt %d of job %s has %d bytes and starts with %.40q, want %.40q; error: %v",
			attempt, job, len(got), got, wanted, err)
	}
}

func (c *checker) downloadArtifact(ctx context.Context, job fsm.JobID, attempt int) (string, error) {
	file, err := c.client.Artifact(ctx, job, attempt, artifactName)
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }()
	data, err := io.ReadAll(file)
	return string(data), err
}
