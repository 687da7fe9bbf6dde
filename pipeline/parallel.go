package pipeline

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
)

// expandParallel applies a job's "parallel" to its instances, and checks that "fail_fast" has jobs to cancel.
func (r *reader) expandParallel(decl *jobDecl, all []entry) {
	for _, e := range all {
		switch {
		case e.key == "fail_fast" && !hasEntry(all, "matrix") && !hasEntry(all, "parallel"):
			r.errorf(e.at, `fail_fast: job %s has no other jobs to cancel; add "matrix" or "parallel", or remove this key`,
				quote(decl.name))
		case e.key == "parallel" && r.number(&decl.parallel, e.value, "parallel", 1, maxJobs):
			if n := decl.parallel * len(decl.instances); n > maxJobs {
				r.errorf(e.value, "parallel: too many jobs with the matrix (%d); the limit is %d", n, maxJobs)
				continue
			}
			if decl.dynamicMatrix != nil { // dynamicInstances adds the shards
				decl.instances[0].shard = Shard{Index: 1, Total: decl.parallel}
				continue
			}
			decl.instances = withShards(decl.instances, decl.parallel)
		}
	}
}

// withShards returns total copies of each instance, named as in "test (2/4)" or "test (1.26, 2/4)". It returns all
// unchanged if total is 0.
func withShards(all []instance, total int) []instance {
	if total == 0 {
		return all
	}
	shards := make([]instance, 0, len(all)*total)
	for _, inst := range all {
		prefix := inst.name + " ("
		if name, hasValues := strings.CutSuffix(inst.name, ")"); hasValues {
			prefix = name + ", "
		}
		for i := 1; i <= total; i++ {
			inst.name, inst.shard = fmt.Sprintf("%s%d/%d)", prefix, i, total), Shard{Index: i, Total: total}
			shards = append(shards, inst)
		}
	}
	return shards
}

// setShard makes job one of the jobs of a "parallel", and adds the shard's variables to the job's scope.
func setShard(job *Job, sc *scope, shard Shard) {
	if shard.Total == 0 {
		return
	}
	job.Of, job.Shard = sc.job, shard
	sc.facts = maps.Clone(sc.facts)
	maps.Copy(sc.facts, shard.Variables())
}

// Variables returns the environment variables of a job with this shard. It returns nil for the zero value.
func (s Shard) Variables() map[string]string {
	if s.Total == 0 {
		return nil
	}
	return map[string]string{ParallelIndexVariable: strconv.Itoa(s.Index), ParallelTotalVariable: strconv.Itoa(s.Total)}
}
