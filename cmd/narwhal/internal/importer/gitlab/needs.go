package gitlab

// This file orders the jobs. In GitLab, a job without "needs" looks at all jobs of the earlier stages, and ignores
// those that are skipped. A job with "needs" looks only at these jobs. If one is skipped, so is the job, unless it has
// "when: always". An optional manual job counts as skipped until it is started.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/condition"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// need is an entry of "needs", for one variant of the job that it names.
type need struct {
	*job
	at        draft.Pos
	artifacts bool
}

// linkJobs converts "needs", or else the order of the stages.
func (c *converter) linkJobs() {
	problems := map[*job]int{}
	for _, j := range c.jobs {
		problems[j] = len(j.Problems)
		always := j.builds["always"]
		j.graph = condition.Job{Name: j.jobName, Failure: j.builds["on_failure"].Or(always),
			Success: j.builds["on_success"].Or(j.builds["manual"]).Or(always)}
		j.readNeeds()
	}
	for _, j := range c.jobs {
		j.findSkipCauses()
	}
	for _, j := range c.jobs {
		if j.needs.IsNull() {
			j.needEarlierStages()
		}
		for _, n := range j.listed {
			j.graph.Needs = append(j.graph.Needs, &n.graph)
			j.need(n.job, n.artifacts, !j.all().Within(n.all()))
		}
	}
	for _, j := range c.jobs {
		for _, n := range j.listed {
			j.checkNeed(n)
		}
		j.testDirectNeeds()
		if len(j.Problems) > problems[j] { // the conditions may be wrong, so the job must fail in every build
			j.out.When, j.out.If = nil, ""
		}
	}
}

func (j *job) readNeeds() {
	for _, item := range j.needs.Flat() {
		name, artifacts, optional := item, true, false
		if item.Is(source.Map) {
			f := j.Fields(item)
			name, optional = f.Take("job"), j.Bool(f.Take("optional"))
			if flag := f.Take("artifacts"); flag != nil {
				artifacts = j.Bool(flag)
			}
			f.Reject("download the files in a command", "project", "pipeline", "ref", "parallel")
			f.Close()
		}
		count, missing := len(j.listed), j.all()
		for _, other := range j.jobs {
			if other.jobName == j.String(name) {
				j.listed, missing = append(j.listed, need{other, item.Pos, artifacts}), missing.And(other.all().Not())
			}
		}
		switch {
		case optional:
		case len(j.listed) == count:
			j.missingDependency(item.Pos, name.Text())
		case !missing.IsEmpty():
			j.Problem(item.Pos, "GitLab rejects a pipeline that has this job but not "+draft.Quote(name.Text())+
				", and the conditions of the two jobs allow that",
				`give this job the conditions of that job too, or add "optional: true", and import again`)
		}
	}
	for _, item := range j.dependencies.Flat() {
		if !slices.ContainsFunc(j.jobs, func(other *job) bool { return other.jobName == item.Value }) {
			j.missingDependency(item.Pos, item.Value)
		}
	}
}

func (j *job) missingDependency(at draft.Pos, name string) {
	if slices.ContainsFunc(j.jobs, func(other *job) bool {
		return other.axes != nil && strings.HasPrefix(name, other.jobName+": [")
	}) {
		j.Problem(at, "the dependency "+draft.Quote(name)+" is one combination, but narwhal's jobs need a whole matrix",
			"name the matrix job, or make the combination a separate job, and import again")
		return
	}
	j.Problem(at, "the dependency "+draft.Quote(name)+" is not in the imported files", copyDefinition)
}

// findSkipCauses looks for the jobs through which GitLab skips this one although nothing has failed.
func (j *job) findSkipCauses() {
	chain := []*job{j}
	for i := 0; i < len(chain); i++ {
		other := chain[i]
		if other.optional {
			j.untilStarted = j.untilStarted.Or(other.all())
		}
		j.untilFailure = j.untilFailure.Or(other.builds["on_failure"])
		for _, n := range other.listed {
			if !slices.Contains(chain, n.job) {
				chain = append(chain, n.job)
			}
		}
	}
}

// checkNeed reports an entry of "needs" that has another effect in narwhal.
func (j *job) checkNeed(n need) {
	name, onSuccess := draft.Quote(n.jobName), j.graph.OnlySuccess()
	if other := j.graph.Inherited(&n.graph); other != nil {
		j.Problem(n.at, "if a build lacks "+name+", GitLab runs this job without waiting for "+
			draft.Quote(other.Name)+", but narwhal requires that job to pass",
			"add "+draft.Quote(other.Name)+` to "needs", with "optional: true", and import again`)
	}
	if !j.all().Within(n.all()) && !onSuccess.And(n.all()).And(n.untilFailure).IsEmpty() {
		j.Problem(n.at, "GitLab runs this job if a build lacks "+name+", but not if that job is skipped because "+
			"nothing failed; narwhal does not distinguish the two", "use two jobs with different rules")
	}
	if !j.builds["always"].And(n.untilStarted).IsEmpty() || j.inheritsApproval(n) {
		j.Problem(n.at, "GitLab runs this job without waiting for a manual job, but narwhal waits for the approval",
			"remove "+name+` from "needs", and import again`)
	}
}

// testDirectNeeds limits "when: on_failure" to the failures of the jobs in "needs". In narwhal, it also applies to
// indirect dependencies, and if another dependency was skipped.
func (j *job) testDirectNeeds() {
	builds := j.builds["on_failure"]
	var failed, started []string
	for _, n := range j.listed {
		result := draft.ResultOf(n.out.Name)
		failed = append(failed, result+" == 'failure'")
		isPresent := func(other *condition.Job) bool { return !builds.And(other.Builds()).IsEmpty() }
		switch {
		case builds.And(n.builds["on_failure"]).IsEmpty() && !slices.ContainsFunc(n.graph.Ancestors(), isPresent):
		case !j.all().Within(builds) || !builds.Within(n.all()) && len(j.listed) > 1:
			j.Problem(n.at, "GitLab skips this job if "+draft.Quote(n.jobName)+" is skipped, but narwhal's "+
				`"on_failure" applies to any direct or indirect dependency`, draft.TestTheResult)
		default:
			started = append(started, result+" != 'skipped'")
		}
	}
	switch {
	case started == nil:
	case len(failed) == 1:
		j.out.If = draft.And(j.out.If, failed[0])
	default:
		j.out.If = draft.And(append([]string{j.out.If, strings.Join(failed, " || ")}, started...)...)
	}
}

// inheritsApproval reports whether a job that runs after a failure waits for a manual job only through a dependency
// that the build lacks.
func (j *job) inheritsApproval(n need) bool {
	absent := j.graph.Failure.And(n.all().Not())
	if absent.IsEmpty() {
		return false
	}
	ancestors := n.graph.Ancestors()
	return slices.ContainsFunc(j.jobs, func(manual *job) bool {
		builds := absent.And(manual.builds["manual"])
		leadsTo := func(other need) bool {
			return builds.Within(other.all()) &&
				(other.job == manual || slices.Contains(other.graph.Ancestors(), &manual.graph))
		}
		return !builds.IsEmpty() && slices.Contains(ancestors, &manual.graph) && !slices.ContainsFunc(j.listed, leadsTo)
	})
}

// needEarlierStages makes the job wait for the jobs of all earlier stages. It omits an indirect dependency, unless
// the job receives its artifacts.
func (j *job) needEarlierStages() {
	builds := j.all()
	var earlier []*job
	latest := -1 // the last stage that has a job which passes only after all stages before it
	for _, other := range j.jobs {
		if other.stage >= j.stage || builds.And(other.all()).IsEmpty() || !j.waitsFor(other) {
			continue
		}
		earlier, j.graph.Needs = append(earlier, other), append(j.graph.Needs, &other.graph)
		if other.needs.IsNull() && builds.Within(other.builds["on_success"]) {
			latest = max(latest, other.stage)
		}
	}
	for _, other := range earlier {
		if other.stage >= latest || j.receivesFrom(other) {
			j.need(other, true, !builds.Within(other.all()) || !builds.And(other.untilFailure).IsEmpty())
		}
	}
}

// waitsFor reports whether the job waits for one of an earlier stage. It does not if that job is or needs an optional
// manual job.
func (j *job) waitsFor(other *job) bool {
	name := draft.Quote(other.jobName)
	switch {
	case j.all().And(other.untilStarted).IsEmpty():
		return true
	case !j.all().And(other.all()).Within(other.untilStarted) || !other.builds["always"].IsEmpty():
		j.Problem(j.out.Pos, "GitLab waits for "+name+" but not for the manual job that it needs in some builds; "+
			"narwhal would wait for both", `list this job's dependencies in "needs", and import again`)
	case j.receivesFrom(other):
		j.Note(j.out.Pos, "the job does not wait for "+name+", which runs only after an approval, "+
			`so it does not get its artifacts; to get them, add the job to "needs"`)
	}
	return false
}

func (j *job) receivesFrom(other *job) bool {
	hasFiles := slices.ContainsFunc(other.out.Artifacts, func(a draft.Artifact) bool { return a.Paths != nil })
	return hasFiles && (j.dependencies.IsNull() || slices.Contains(j.Strings(j.dependencies), other.jobName))
}

// need adds a dependency.
func (j *job) need(other *job, artifacts, optional bool) {
	if slices.ContainsFunc(j.out.Needs, func(n draft.Need) bool { return n.Job == other.out.Name }) {
		return
	}
	artifacts = artifacts && j.receivesFrom(other)
	if artifacts && other.savesDotenv {
		j.loadDotenv()
	}
	j.out.Needs = append(j.out.Needs, draft.Need{
		Job: other.out.Name, Optional: optional, NoArtifacts: other.out.Artifacts != nil && !artifacts,
	})
}
