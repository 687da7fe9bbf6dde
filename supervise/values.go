package supervise

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testlist"
	"github.com/codepr/narwhal/internal/lib/textfile"
	"github.com/codepr/narwhal/internal/workflow/steps"
	"github.com/codepr/narwhal/joblog/mask"
	"github.com/codepr/narwhal/pipeline"
)

// Limits on the variables from $NARWHAL_ENV, in bytes. Linux limits both the size of a variable and their total.
const (
	maxExportedValue = 64 << 10
	maxExported      = 256 << 10
)

// jobValues holds the values that a job's steps have passed on. It is safe for concurrent use.
type jobValues struct {
	task *Task
	mask *mask.Set

	logf, warnf func(format string, args ...any)

	mu      sync.Mutex
	steps   []stepValues // by step
	packed  []byte       // Task.Generate, after pipeline.PackGenerated
	summary int          // total size of the steps' summaries

	environmentURL string // of a workflow's job
}

// stepValues are the values of one step. Secrets in outputs and summary are masked.
type stepValues struct {
	env, outputs map[string]string
	summary      string
	literal      []string // as in fsm.Outcome.LiteralOutputs
	testLists    []string // the digests of the lists that `narwhal split` has divided

	// ownOutputs has the outputs from both GITHUB_OUTPUT and NARWHAL_OUTPUT. They are not masked, and stay in the job.
	ownOutputs map[string]string
	path       []string // from GITHUB_PATH, newest first
}

func newJobValues(r *run) *jobValues {
	return &jobValues{
		task: r.task, mask: r.mask, logf: r.log.Printf, warnf: r.warnf, steps: make([]stepValues, len(r.task.Steps)),
	}
}

// collect reads the files of step i, and adds the effects of its action or script. If it returns an error, the step has no
// variables, and gives the job no outputs.
func (v *jobValues) collect(i int, files valueFiles, testLists []string, effects steps.Effects) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.summary -= len(v.steps[i].summary)
	v.steps[i] = stepValues{summary: v.readSummary(files, summaryFileVariable), testLists: testLists}
	v.summary += len(v.steps[i].summary)
	v.steps[i].ownOutputs, v.steps[i].path = effects.Outputs, effects.Path
	env, err := v.readEnv(files, effects.Env)
	if err != nil {
		return err
	}

	written, err := files.assignments(outputFileVariable, pipeline.CheckOutputName)
	outputs, literal, maskErr := v.maskOutputs(written)
	err = cmp.Or(maskErr, err)
	if err != nil || len(env)+len(outputs) == 0 {
		return err
	}
	v.steps[i].env, v.steps[i].outputs, v.steps[i].literal = env, outputs, literal
	if err := v.checkTotals(); err != nil {
		v.steps[i].env, v.steps[i].outputs = nil, nil
		return err
	}

	if len(written) > 0 {
		maps.Copy(written, effects.Outputs)
		v.steps[i].ownOutputs = written
	}
	return nil
}

// readEnv returns the variables from $NARWHAL_ENV, and those from $GITHUB_ENV that it does not override.
func (v *jobValues) readEnv(files valueFiles, fromAction map[string]string) (map[string]string, error) {
	own, err := files.assignments(envFileVariable, checkVariableName)
	env := make(map[string]string)
	maps.Copy(env, fromAction)
	maps.Copy(env, own)
	for _, name := range slices.Sorted(maps.Keys(env)) {
		file := githubEnvVariable
		if _, ok := own[name]; ok {
			file = envFileVariable
		}
		switch {
		case v.reserved(name):
			v.logf("$%s: ignoring %s, which is a secret or one of narwhal's variables", file, name)
			delete(env, name)
		case len(name)+len(env[name]) > maxExportedValue:
			return nil, fmt.Errorf("$%s: %s is longer than %d KiB; pass large data in a file in the workspace",
				file, name, maxExportedValue>>10)
		}
	}
	return env, err
}

// reserved reports whether $NARWHAL_ENV must not set a variable.
func (v *jobValues) reserved(name string) bool {
	if name == "CI" || name == "NARWHAL" || strings.HasPrefix(name, "NARWHAL_") {
		return true
	}
	if strings.HasPrefix(name, "INPUT_") || strings.HasPrefix(name, "MATRIX_") {
		return slices.ContainsFunc(v.task.Env, func(entry string) bool { return strings.HasPrefix(entry, name+"=") })
	}
	return slices.ContainsFunc(v.task.Steps, func(s Step) bool { return slices.Contains(s.Secrets, name) })
}

// maskOutputs returns the outputs of a step as other jobs receive them.
func (v *jobValues) maskOutputs(written map[string]string) (outputs map[string]string, literal []string, err error) {
	outputs = maps.Clone(written)
	for _, name := range slices.Sorted(maps.Keys(outputs)) {
		// A secret that has an "=" can span the name and the value, and masking either by itself would miss it.
		if !strings.HasPrefix(v.mask.String(name+"="+outputs[name]), name+"=") {
			return nil, nil, fmt.Errorf("$%s: the name of an output contains a secret or a part of one", outputFileVariable)
		}
		if masked := v.mask.String(outputs[name]); masked != outputs[name] {
			v.logf("output %s contains a secret; other jobs receive it masked", name)
			outputs[name] = masked
		} else if strings.Contains(masked, mask.Stars) {
			literal = append(literal, name)
		}
	}
	return outputs, literal, nil
}

// readSummary returns the step's summary. A summary is only informative, so a problem with it does not fail the step.
func (v *jobValues) readSummary(files valueFiles, variable string) string {
	data, err := files.read(variable)
	if err != nil {
		v.logf("$%s: %v", variable, err)
	}
	text := maskMarkdown(v.mask, strings.Join(textfile.Lines(data), "\n"))
	text = strings.Trim(strings.ToValidUTF8(text, "\ufffd"), "\n")
	if strings.TrimSpace(text) == "" {
		return ""
	}
	const separator, note = "\n\n", "\n\n*The summary is truncated.*\n\n"
	room := pipeline.MaxSummary - len(note) - v.summary
	if len(text)+len(separator) <= room {
		return text + separator
	}
	v.logf("$%s: truncated, because the summary of a job is limited to %d KiB", variable, pipeline.MaxSummary>>10)
	if room < 0 { // an earlier step has added the note
		return ""
	}
	return strings.ToValidUTF8(text[:min(room, len(text))], "") + note
}

// checkTotals checks the limits on the values of all steps together. The caller holds v.mu.
func (v *jobValues) checkTotals() error {
	env := make(map[string]string)
	for _, step := range v.steps {
		maps.Copy(env, step.env)
	}
	if size := pipeline.OutputBytes(env); size > maxExported {
		return fmt.Errorf("$%s: the variables have %d bytes, and the limit is %d KiB; pass large data in a file in the workspace",
			envFileVariable, size, maxExported>>10)
	}
	if err := pipeline.CheckOutputs(v.outputs()); err != nil {
		return fmt.Errorf("$%s: %w", outputFileVariable, err)
	}
	return nil
}

// outputs merges the outputs of all steps. A later step in the file wins. The caller holds v.mu.
func (v *jobValues) outputs() map[string]string {
	all := make(map[string]string)
	for _, step := range v.steps {
		maps.Copy(all, step.outputs)
	}
	if len(all) == 0 {
		return nil
	}
	return all
}

// exportedTo returns the environment entries that step i receives from the steps that it waits for, directly or
// indirectly. Other steps do not count even if they have ended, so the result does not depend on timing.
func (v *jobValues) exportedTo(i int) []string {
	if v.task.Steps[i].NoExports {
		return nil
	}
	return v.exported(awaitedBy(v.task.Steps, i))
}

// exported returns the environment entries from the selected steps.
func (v *jobValues) exported(selected func(i int) bool) (env []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	merged := make(map[string]string)
	for k := range v.task.Steps {
		if selected(k) {
			maps.Copy(merged, v.steps[k].env)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(merged)) {
		env = append(env, name+"="+merged[name])
	}
	return env
}

// readGenerated reads the pipeline file that the steps wrote, if they passed. It returns the job's result.
func (v *jobValues) readGenerated(res exitResult) exitResult {
	name := v.task.Generate
	if name == "" || !passed(res) {
		return res
	}
	data, err := readInWorkspace(v.task.Dir, name, pipeline.MaxSize+1)
	if os.IsNotExist(err) {
		return configError("generate: the steps did not write %s; to add no jobs, write \"jobs: {}\" to it", name)
	}
	if err == nil && len(data) <= pipeline.MaxSize {
		text := string(textfile.Decode(data))
		if data = []byte(v.mask.String(text)); string(data) != text {
			v.warnf("generate: %s contains a secret, which is masked; list it under \"secrets\" instead", name)
		}
	}
	if err == nil {
		v.packed, err = pipeline.PackGenerated(data)
	}
	if err != nil {
		return configError("generate: %s: %v", name, err)
	}
	return res
}

// readInWorkspace reads up to limit bytes of a regular file. It does not follow a link out of the workspace.
func readInWorkspace(workspace, name string, limit int64) ([]byte, error) {
	root, err := os.OpenRoot(workspace)
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }() // opened read-only
	file, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	return readRegular(file, limit)
}

// addTo adds the values to the job's outcome. All steps must have ended.
func (v *jobValues) addTo(o *fsm.Outcome) {
	v.mu.Lock()
	defer v.mu.Unlock()
	var summary strings.Builder
	var testLists []string
	for _, step := range v.steps {
		summary.WriteString(step.summary)
		testLists = append(testLists, step.testLists...)
		for _, name := range slices.Sorted(maps.Keys(step.outputs)) { // as in outputs, a later step wins
			o.LiteralOutputs = slices.DeleteFunc(o.LiteralOutputs, func(other string) bool { return other == name })
			if slices.Contains(step.literal, name) {
				o.LiteralOutputs = append(o.LiteralOutputs, name)
			}
		}
	}
	o.TestList, o.EnvironmentURL = testlist.Digest(testLists), v.environmentURL
	o.Outputs, o.Summary, o.Generated = v.outputs(), strings.TrimRight(summary.String(), "\n"), v.packed
}

// validValues reports whether the values in a journal's outcome are within their limits.
func validValues(o *fsm.Outcome) bool {
	const maxDigest = 64
	unknown := func(name string) bool { return o.Outputs[name] == "" }
	if len(o.TestList) > maxDigest || len(o.LiteralOutputs) > len(o.Outputs) || slices.ContainsFunc(o.LiteralOutputs, unknown) {
		return false
	}
	return pipeline.CheckOutputs(o.Outputs) == nil && len(o.Summary) <= pipeline.MaxSummary &&
		len(o.Generated) <= pipeline.MaxGenerated
}
