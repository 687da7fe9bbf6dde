package chaos

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

const (
	linesPerJob  = 10
	artifactName = "made"
	pushedFile   = "pushed" // is never committed, so only an upload has it
	retryStep    = "retry"
	retryCode    = 42 // the exit code with which retryStep asks for a retry
)

// The indexes in pipelines.
const (
	singlePipeline     = iota
	artifactPipeline   // two jobs that pass an artifact
	matrixPipeline     // three jobs at a time
	exclusivePipeline  // a job that must not run twice
	checkpointPipeline // a job that fails after its checkpoint, and passes if it is retried from retryStep
	reusePipeline      // artifactPipeline with a reusable first job
	pushPipeline       // a job that returns pushedFile as its artifact
)

// step prints lines for a second, and records in the ledger when it starts and when it has printed them all.
const step = `
      - command: |
          STARTED
          i=0; while [ $i -lt LINES ]; do echo "line $i"; i=$((i+1)); sleep 0.1; done
          PRINTED`

// The parts of pipelines that write and check the artifact. Writing is retried while the disk is full or read-only.
// It uses an absolute path, because testcluster.MountReadOnly and its repair do not affect a working directory.
const (
	keepArtifact  = "\n    artifacts: {paths: [made]}\n    steps:"
	writeArtifact = "\n      - command: until (echo $NARWHAL_JOB $NARWHAL_ATTEMPT && seq 9999) > $PWD/made; do sleep 0.1; done"
	checkArtifact = "\n      - command: test \"$(tail -n +2 made)\" = \"$(seq 9999)\""
	passArtifact  = keepArtifact + writeArtifact + step + "\n  two:\n    needs: [one]\n    steps:" + checkArtifact + step
)

// pipelines holds the narwhal.yml variants of the load.
var pipelines = []string{
	singlePipeline:    "jobs:\n  one:\n    steps:" + step,
	artifactPipeline:  "jobs:\n  one:" + passArtifact,
	matrixPipeline:    "jobs:\n  one:\n    matrix: {n: ['1', '2', '3']}\n    steps:" + step,
	exclusivePipeline: "on_node_loss: fail\njobs:\n  one:\n    steps:" + step,
	checkpointPipeline: "on_node_loss: resume\njobs:\n  one:" + keepArtifact + writeArtifact + "\n        checkpoint: true" +
		checkArtifact + "\n        name: " + retryStep + step +
		"\n      - command: read job attempt < made; test $job != $NARWHAL_JOB || exit " + strconv.Itoa(retryCode),
	reusePipeline: "inputs: {round: {default: '0'}}\njobs:\n  one:\n    reuse: {paths: [narwhal.yml]}" + passArtifact,
	pushPipeline: "jobs:\n  one:" + keepArtifact +
		"\n      - command: until cp pushed $PWD/made; do test -e pushed; sleep 0.1; done" + step,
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

// pushedContent returns the content of pushedFile for a request. It is unique.
func pushedContent(req *buildRequest) string { return strings.Repeat(req.key+"\n", 1000) }

// expectedOutput returns the output of one job's step.
func expectedOutput() string {
	var text strings.Builder
	for i := range linesPerJob {
		fmt.Fprintf(&text, "line %d\n", i)
	}
	return text.String()
}
