package chaos

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

const (
	linesPerJob      = 10
	artifactName     = "made"
	artifactPipeline = 1 // its index in pipelines
)

// step prints lines for a second, and records in the ledger when it starts and when it has printed them all.
const step = `
      - command: |
          STARTED
          i=0; while [ $i -lt LINES ]; do echo "line $i"; i=$((i+1)); sleep 0.1; done
          PRINTED`

// pipelines holds the narwhal.yml variants of the load: a single job; two jobs that pass an artifact (the first
// retries writing it while the disk is full); a matrix; and a job that must not run twice.
var pipelines = []string{
	"jobs:\n  one:\n    steps:" + step,
	"jobs:\n  one:\n    artifacts: {paths: [made]}\n    steps:\n" +
		"      - command: until echo $NARWHAL_JOB $NARWHAL_ATTEMPT > made && seq 9999 >> made; do sleep 0.1; done" + step +
		"\n  two:\n    needs: [one]\n    steps:\n      - command: test \"$(tail -n +2 made)\" = \"$(seq 9999)\"" + step,
	"jobs:\n  one:\n    matrix: {n: ['1', '2', '3']}\n    steps:" + step,
	"on_node_loss: fail\njobs:\n  one:\n    steps:" + step,
}

// pipelineFile completes one of the pipelines.
func (c Config) pipelineFile(pipeline string) string {
	return "name: chaos\nresources: {cpu: 100m, memory: 16Mi}\n" + strings.NewReplacer(
		"STARTED", c.recordCommand("started"), "PRINTED", c.recordCommand("printed"), "LINES", strconv.Itoa(linesPerJob),
	).Replace(pipeline) + "\n"
}

// expectedArtifact returns the content of an attempt's artifact. It is unique, so that no two attempts share a blob.
func expectedArtifact(job fsm.JobID, attempt int) string {
	var text strings.Builder
	fmt.Fprintln(&text, job, attempt)
	for i := range 9999 {
		fmt.Fprintln(&text, i+1)
	}
	return text.String()
}

// expectedOutput returns the output of one job's step.
func expectedOutput() string {
	var text strings.Builder
	for i := range linesPerJob {
		fmt.Fprintf(&text, "line %d\n", i)
	}
	return text.String()
}
