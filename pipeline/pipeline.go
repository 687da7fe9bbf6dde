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
// size of the result. A job that refers to outputs is planned again when they are known (outputs.go, follow_up.go).
//
// Start reading at Read, then plan.go. schema_keys.go lists every key, job.go and step.go read the keys, scope.go
// expands references, reader.go walks the YAML tree, and document.go guards against malicious input.
// source.go finds a repository's files, include.go merges them into one tree, and directory.go combines several
// pipelines.
package pipeline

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
	return (&Source{Files: []Document{{name, data}}}).Read(opts, variables)
}

// Read is like ReadWithVariables, for a pipeline that may consist of several files. If an included file cannot be read,
// it returns the error of the Tree or of OpenRepo.
func (s *Source) Read(opts Options, variables map[string]string) (*File, error) {
	l := newLoader(s)
	var f *File
	if l.dir = s.Dir; s.Dir != "" {
		f = l.outlineDir(opts)
	} else if root := l.load(s.Files[0]); root != nil {
		f = l.outline(root, opts)
	}
	if l.failure != nil {
		return nil, l.failure
	}
	if f == nil {
		return nil, l.report()
	}
	f.files, f.operator = l.files, operatorVariables{values: variables, ignoreUnknown: opts.IgnoreUnknownVariables}
	if !l.tooManyErrors() {
		l.check(f)
	}
	if len(l.errs) == 0 {
		l.checkSamplePlan(f)
	}
	if errs := l.report(); len(errs) > 0 {
		return nil, errs
	}
	l.warnBangs(l.bangs)
	l.warnIgnored(f.root)
	f.Warnings = sorted(l.warnings)
	return f, nil
}
