package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/codepr/narwhal/api"
)

const reusePipeline = containerHeader + `reuse: {paths: [src]}
artifacts: {paths: [app]}
steps:
  - command: sleep %d && head -c %d /dev/urandom > app
`

// reuseResults compares the builds that reuse the result of a job with the build that ran it. Each build is of a new
// commit, and is measured from acceptance until it has passed.
func reuseResults(ctx context.Context, b *bench) error {
	yml := fmt.Sprintf(reusePipeline, envInt("SECONDS", 20), envInt("MB", 10)<<20)
	logf("running the job once")
	first, err := b.buildFiles(ctx, "first", map[string]string{"narwhal.yml": yml, "src/main.c": "int main() {}\n"})
	if err != nil {
		return err
	}
	source, ran, err := lastAttempt(first)
	if err != nil {
		return err
	}
	var took []float64
	for i := range envInt("N", 10) {
		build, err := b.buildFiles(ctx, "reused-"+strconv.Itoa(i), map[string]string{"README": strconv.Itoa(i)})
		if err != nil {
			return err
		}
		id, a, err := lastAttempt(build)
		if err != nil {
			return err
		}
		if from := build.Jobs[id.Seq].ReusedFrom; from == nil || *from != source || a.Artifacts == nil ||
			a.Artifacts.Archive.Digest != ran.Artifacts.Archive.Digest {
			return fmt.Errorf("job %s did not reuse the result and the artifact of job %s", id, source)
		}
		took = append(took, milliseconds(build.EndedAt.Sub(build.CreatedAt)))
	}
	baseline := milliseconds(first.EndedAt.Sub(first.CreatedAt))
	printMetric("first_ms", baseline)
	printMetric("reused_p50_ms", percentile(took, 50))
	printMetric("reused_max_ms", percentile(took, 100))
	printMetric("ratio", percentile(took, 50)/baseline)
	return nil
}

// buildFiles commits files, builds the commit and waits until the build has passed.
func (b *bench) buildFiles(ctx context.Context, key string, files map[string]string) (api.Build, error) {
	sha, err := b.repo.Commit(key, files)
	if err != nil {
		return api.Build{}, err
	}
	build, err := b.trigger(ctx, sha, key)
	if err != nil {
		return build, err
	}
	return b.waitPassed(ctx, build.ID)
}
