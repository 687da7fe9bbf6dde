// Package pipeline parses and validates narwhal.yml, and plans the jobs for a commit. It defines the keys, their
// defaults and the error messages.
//
// It does not run jobs: package fsm stores them, the scheduler places them and the runner runs their steps.
// References that only a node can resolve, such as the checksums in a cache key, are left unexpanded.
//
// Invariant: Read and Plan are pure functions. The same bytes and facts produce the same Pipeline or the same Errors
// on every node. No input makes them panic. Their work is bounded by MaxSize and the limits in limits.go, however
// far anchors, matrices and ${…} references expand.
//
// The same code walks a file twice. Read walks it without facts, and checks only the names in ${…} references. Plan
// walks it once per matrix combination, with all values known. Read also plans a sample commit, only to check the
// size of the result.
//
// Start reading at Read, then plan.go. schema_keys.go lists every key, job.go and step.go read the keys, scope.go
// expands references, reader.go walks the YAML tree, and document.go guards against malicious input.
package pipeline

import "github.com/codepr/narwhal/internal/textfile"

// Options holds the operator's settings for Read.
type Options struct {
	// DefaultImage is used if the file sets no image. Empty means "ubuntu".
	DefaultImage string
	// DefaultCPU, in milli-CPU, and DefaultMemory, in bytes, are used if a job requests none. 0 means 1 CPU and 1 GiB.
	DefaultCPU, DefaultMemory int64
	// IgnoreUnknownVariables accepts references to undefined variables. It is for a caller that does not know the
	// operator's variables. The File describes its inputs and schedules, but must not be planned.
	IgnoreUnknownVariables bool
	// DefaultBranch is the branch of schedules that name none. Empty means "main".
	DefaultBranch string
}

// Read parses a pipeline file and runs every check that does not depend on a commit. name is used only in error
// positions. If the file is invalid, Read returns a nil File and an Errors value that lists the problems.
func Read(name string, data []byte, opts Options) (*File, error) {
	return ReadWithVariables(name, data, opts, nil)
}

// ReadWithVariables is like Read. References in the file can also use the operator's variables, unless an "env"
// overrides them. Their values are literal text. They are not copied into the planned jobs' Env.
func ReadWithVariables(name string, data []byte, opts Options, variables map[string]string) (*File, error) {
	if name == "" {
		name = "narwhal.yml"
	}
	if len(data) <= MaxSize {
		data = textfile.Decode(data)
	}
	root, anchors, errs := readDocument(name, data)
	if len(errs) > 0 {
		return nil, errs
	}
	r := reader{file: name, source: data, anchors: anchors, budget: maxExpanded}
	bangs := markBangs(data, root)
	f := r.outline(root, opts)
	f.operator = operatorVariables{values: variables, ignoreUnknown: opts.IgnoreUnknownVariables}
	if !r.tooManyErrors() {
		r.check(f)
	}
	if len(r.errs) == 0 {
		r.checkSamplePlan(f)
	}
	if errs := r.report(); len(errs) > 0 {
		return nil, errs
	}
	r.warnBangs(bangs)
	f.Warnings = sorted(r.warnings)
	return f, nil
}
