// Package sketch generates a starter narwhal.yml for "narwhal init". It inspects the files in the repository's root
// and guesses how to build and test the project.
//
// Package pipeline defines the file format. The result is only a guess, so it has comments that explain what to
// change.
//
// Invariant: whatever the repository contains, pipeline.Read accepts the generated file without errors or warnings.
//
// Start reading at File. languages.go has one detection function per language.
package sketch

import (
	"fmt"
	"io/fs"
	"strings"
)

// Recognizes reports whether File finds a project that it can build and test at root.
func Recognizes(root fs.FS) bool { return len(detectJobs(dir{root})) > 0 }

func detectJobs(d dir) []job {
	var jobs []job
	for _, detect := range []func(dir) (job, bool){detectGo, detectNode, detectPython, detectRust} {
		if j, ok := detect(d); ok {
			jobs = append(jobs, j)
		}
	}
	if len(jobs) == 0 {
		for _, detect := range []func(dir) (job, bool){detectC, detectShell} {
			if j, ok := detect(d); ok {
				jobs = append(jobs, j)
				break
			}
		}
	}
	return jobs
}

// missingTests returns a step that fails until the user replaces it, so that a build cannot pass without tests.
func missingTests(reason string) step {
	return step{
		name: "test", comment: reason + " Replace these commands with the one that runs the tests.",
		commands: []string{"echo add the test command to narwhal.yml >&2", "exit 1"},
	}
}

// File returns a starter pipeline for the repository at root. If it finds no test command, the pipeline fails.
func File(root fs.FS) []byte {
	jobs := detectJobs(dir{root})
	if len(jobs) == 0 {
		jobs = []job{{
			name: "build", image: "ubuntu:24.04", comment: "No known project type was found. Add your build and test commands.",
			steps: []step{missingTests("No tests were found.")},
		}}
	}
	var b strings.Builder
	b.WriteString(header)
	for _, j := range jobs {
		j.write(&b)
	}
	var names []string
	for _, j := range jobs {
		names = append(names, j.name)
	}
	fmt.Fprintf(&b, footer, strings.Join(names, ", "))
	return []byte(b.String())
}

const header = `# narwhal runs this pipeline for every commit. Check it with "narwhal lint".
# Jobs run in parallel, each in its own container. The steps of a job run in order.

# A new push cancels the running build of the same branch.
concurrency: {group: "${NARWHAL_REPO}/${NARWHAL_REF}", cancel_in_progress: true}
timeout: 30m

# Jobs fetch only the commit. A job that reads history, as "git describe" does, needs "clone: {depth: 0}".
clone: {depth: 1}

jobs:
`

const footer = `
  # This job runs only on main, after the others have passed. It has its own concurrency
  # group, so a new push waits for a running deployment instead of canceling it.
  # deploy:
  #   needs: [%s]
  #   when: {event: push, branch: main}
  #   concurrency: {group: "${NARWHAL_REPO}/deploy"}
  #   secrets: [DEPLOY_TOKEN]
  #   on_node_loss: fail
  #   steps:
  #     - {name: ship, command: ./deploy.sh}
`

// job is a job in the generated file.
type job struct {
	name, image, comment string
	cache                []string // paths
	key                  string   // cache key prefix, such as "go-"
	lock                 string   // the file whose checksum completes the key
	buildCache           string   // the tool for build_cache, if any
	steps                []step
}

type step struct {
	name         string
	comment      string
	dependencies []string
	commands     []string
}

func (j job) write(b *strings.Builder) {
	fmt.Fprintf(b, "  # %s\n  %s:\n    image: %s\n", j.comment, j.name, j.image)
	if j.buildCache != "" {
		fmt.Fprintf(b, "    build_cache: [%s]\n", j.buildCache)
	}
	if len(j.cache) > 0 {
		fmt.Fprintf(b, "    cache:\n      - key: \"%s${checksum:%s}\"\n        restore_keys: [%s]\n        paths: [%s]\n",
			j.key, j.lock, j.key, strings.Join(j.cache, ", "))
	}
	b.WriteString("    steps:\n")
	for _, s := range j.steps {
		s.write(b)
	}
}

func (s step) write(b *strings.Builder) {
	if s.comment != "" {
		fmt.Fprintf(b, "      # %s\n", s.comment)
	}
	fmt.Fprintf(b, "      - name: %s\n", s.name)
	if len(s.dependencies) > 0 {
		fmt.Fprintf(b, "        dependencies: [%s]\n", strings.Join(s.dependencies, ", "))
	}
	if len(s.commands) == 1 {
		fmt.Fprintf(b, "        command: %s\n", s.commands[0])
		return
	}
	b.WriteString("        commands:\n")
	for _, c := range s.commands {
		fmt.Fprintf(b, "          - %s\n", c)
	}
}
