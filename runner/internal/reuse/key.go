// Package reuse computes the input key of a job with "reuse". A job may take the result of another job that has the
// same key. Package runner collects the inputs and looks up the key, and package fsm stores the results.
//
// Invariant: the key changes with every input that docs/caches-and-artifacts.md lists, and with nothing else that
// differs between two builds. A new field of pipeline.Job is an input unless definition removes it.
//
// Start reading at [Inputs.Key].
package reuse

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// keyVersion is part of every key. Raise it if the same inputs no longer give the same result.
const keyVersion = 1

// Inputs is everything that determines the result of a job.
type Inputs struct {
	Work *link.Work
	// Builtin holds the job's built-in variables. Only those that NamedVariables returns are inputs.
	Builtin map[string]string
	// Platform identifies the executor, the operating system and the architecture.
	Platform  string
	Files     []File
	Images    map[string]string // image IDs by name
	Artifacts map[string]string // the ArchiveDigest of the received artifacts, by job name
}

// Key identifies the inputs of a job.
type Key struct {
	Digest string // SHA-256, in hex
	// Parts holds a short digest of each kind of input, by a name for the job log.
	Parts map[string]string
}

// Key returns the key of the inputs.
func (in *Inputs) Key() (Key, error) {
	spec, err := json.Marshal(definition(in.Work.Spec))
	if err != nil {
		return Key{}, fmt.Errorf("encode the job's definition: %w", err)
	}
	variables := in.NamedVariables()
	parts := map[string]string{
		"files":      filesDigest(in.Files),
		"definition": digestf("%s", spec),
		"variables":  digestf("%q %q %q", jobVariables(in.Work), variables, in.Work.CABundle),
		// The ciphertext changes whenever a secret is set, and reveals nothing about its value.
		"secrets":   digestf("%q", in.Work.Secrets),
		"images":    digestf("%q", in.Images),
		"artifacts": digestf("%q", in.Artifacts),
		"platform":  digestf("%d %s", keyVersion, in.Platform),
	}
	key := Key{Digest: digestf("%q", parts), Parts: make(map[string]string, len(parts))}
	for name, digest := range parts {
		key.Parts[name] = digest[:8]
	}
	return key, nil
}

// Changed returns the sorted names of the parts that differ from those of another key.
func (k Key) Changed(other map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(k.Parts)), func(name string) bool {
		return k.Parts[name] == other[name]
	})
}

// digestf returns the SHA-256 of formatted text. Package fmt prints maps in key order.
func digestf(format string, args ...any) string {
	h := sha256.New()
	fmt.Fprintf(h, format, args...)
	return hex.EncodeToString(h.Sum(nil))
}

// definition returns the job without the settings that cannot change its result and often differ between branches.
// It also removes Env, which counts as variables.
func definition(spec *pipeline.Job) *pipeline.Job {
	j := *spec
	j.Env, j.Priority, j.Concurrency, j.Cache, j.Changes = nil, 0, nil, nil, pipeline.Changes{}
	j.BuildCache = nil
	j.ExplicitRerun = false
	j.Inherited = false
	j.Doubted = false
	j.Disabled = false
	j.Waived = false
	j.When, j.Needs = pipeline.When{}, nil // they only decide whether and when the job starts
	if j.AutoCPU {                         // automatic values change from run to run
		j.Resources.CPU = 0
	}
	if j.AutoMemory {
		j.Resources.Memory = 0
	}
	j.Clone.Merge = false // the files come from the merge commit
	j.Steps = slices.Clone(spec.Steps)
	for i := range j.Steps {
		if j.Steps[i].Skip != "" { // the reason can name the branch
			j.Steps[i] = pipeline.Step{Name: j.Steps[i].Name, Skip: "skipped", Parallel: j.Steps[i].Parallel,
				Needs: j.Steps[i].Needs}
		}
	}
	return &j
}

// jobVariables returns the variables of the repository and the pipeline. They include the build's inputs and the
// outputs of other jobs that the job's commands use.
func jobVariables(w *link.Work) map[string]string {
	all := make(map[string]string, len(w.Variables)+len(w.Spec.Env))
	maps.Copy(all, w.Variables)
	maps.Copy(all, w.Spec.Env)
	return all
}

var builtinName = lazyregexp.New(`NARWHAL_\w+`)

// attemptVariables identify a build, an attempt or a node. As inputs, they would prevent all reuse.
var attemptVariables = []string{
	"NARWHAL_BUILD", "NARWHAL_JOB", "NARWHAL_ATTEMPT", "NARWHAL_FENCE_TOKEN", "NARWHAL_NODE", "NARWHAL_NODE_ID",
}

// NamedVariables returns the built-in variables that are inputs: those that describe the commit or its ref, and whose
// name occurs in the job's definition or in the value of a variable.
func (in *Inputs) NamedVariables() map[string]string {
	text, _ := json.Marshal(definition(in.Work.Spec)) // Key reports the error
	named := make(map[string]string)
	for _, name := range builtinName.FindAllString(fmt.Sprintf("%s %q", text, jobVariables(in.Work)), -1) {
		if value, ok := in.Builtin[name]; ok && !slices.Contains(attemptVariables, name) {
			named[name] = value
		}
	}
	return named
}
