package supervise

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/codepr/narwhal/internal/job/testlist"
)

// The variables that name the files in which a step passes values on.
const (
	envFileVariable     = "NARWHAL_ENV"
	outputFileVariable  = "NARWHAL_OUTPUT"
	summaryFileVariable = "NARWHAL_SUMMARY"
)

var valueFileVariables = []string{envFileVariable, outputFileVariable, summaryFileVariable, testlist.Variable}

// maxValueFile is the maximum size of $NARWHAL_ENV and $NARWHAL_OUTPUT in bytes.
const maxValueFile = 1 << 20

// valueFiles is the common path prefix of a step's files. Each step has its own files, so parallel steps do not mix
// their lines.
type valueFiles string

func (f valueFiles) path(variable string) string {
	return string(f) + strings.ToLower(strings.TrimPrefix(variable, "NARWHAL_"))
}

// create creates empty files that any of the job's users can write, and returns their environment entries.
func (f valueFiles) create(variables []string) (env []string, err error) {
	for _, variable := range variables {
		path := f.path(variable)
		file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o666)
		if err == nil {
			err = errors.Join(file.Chmod(0o666), file.Close()) // Chmod overrides the umask
		}
		if err != nil {
			return nil, fmt.Errorf("create $%s: %w", variable, err)
		}
		env = append(env, variable+"="+path)
	}
	return env, nil
}

// remove deletes the files. If that fails, they are deleted with the attempt's directory.
func (f valueFiles) remove(variables []string) {
	for _, variable := range variables {
		_ = os.RemoveAll(f.path(variable))
	}
}

// read returns up to maxValueFile+1 bytes of a file. A file that the step deleted counts as empty.
func (f valueFiles) read(variable string) ([]byte, error) {
	file, err := os.OpenFile(f.path(variable), os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case errors.Is(err, syscall.ELOOP):
		return nil, errNotRegular
	case err != nil:
		return nil, err
	}
	return readRegular(file, maxValueFile+1)
}

// assignments reads and parses $NARWHAL_ENV or $NARWHAL_OUTPUT.
func (f valueFiles) assignments(variable string, checkName func(string) error) (map[string]string, error) {
	data, err := f.readWhole(variable)
	if err != nil {
		return nil, err
	}
	return parseValueFile(variable, data, checkName)
}

// readWhole is like read, but a file that is too large is an error.
func (f valueFiles) readWhole(variable string) ([]byte, error) {
	data, err := f.read(variable)
	if err == nil && len(data) > maxValueFile {
		err = fmt.Errorf("the file is larger than %d MiB; pass large data in the workspace or as artifacts", maxValueFile>>20)
	}
	if err != nil {
		return nil, fmt.Errorf("$%s: %w", variable, err)
	}
	return data, nil
}

func parseValueFile(variable string, data []byte, checkName func(string) error) (map[string]string, error) {
	values, err := parseAssignments(data, checkName)
	if err != nil {
		return nil, fmt.Errorf("$%s, %w", variable, err)
	}
	return values, nil
}

var errNotRegular = errors.New("not a regular file")

// readRegular reads up to limit bytes and closes the file. It rejects a FIFO or a device, which could block.
func readRegular(file *os.File, limit int64) ([]byte, error) {
	defer func() { _ = file.Close() }() // opened read-only
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, errNotRegular
	}
	return io.ReadAll(io.LimitReader(file, limit))
}

func (r *run) valueFilesDir() (string, error) { return filepath.Abs(cmp.Or(r.task.SocketDir, r.dir)) }

// runWithValues runs one try of a step with the variables that earlier steps exported, and collects the values that
// it passes on. They replace those of an earlier try. An invalid file fails a step that would otherwise pass.
func (r *run) runWithValues(ctx context.Context, runner stepRunner, i int, step *Step, secrets []string) exitResult {
	dir, err := r.valueFilesDir()
	if err != nil {
		return internalError("%v", err)
	}
	files := valueFiles(filepath.Join(dir, fmt.Sprintf("step-%d.", i+1)))
	defer files.remove(valueFileVariables)
	fileEnv, err := files.create(valueFileVariables)
	if err != nil {
		return internalError("%v", err)
	}
	// Files written before these variables existed may define the same names, as in "NARWHAL_ENV: production".
	fileEnv = slices.DeleteFunc(fileEnv, func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return lookupEnv(r.task.Env, name) != "" || lookupEnv(step.Env, name) != ""
	})
	withValues := *step
	withValues.Env = r.withToolPath(i, slices.Concat(r.inheritedEnv(i), step.Env, fileEnv))
	r.forgeToken.replaceIn(withValues.Env)
	if step.Plugin == nil && step.Build == nil && step.Runtime.Source() == "" { // for a source, workflowHost adds them
		withValues.Env = append(withValues.Env, r.toolsEnv(r.host.env, withValues.Env, secrets)...)
		secrets = slices.Concat(secrets, r.ghHostEnv(slices.Concat(r.host.env, withValues.Env, secrets)))
	}
	res := runner.runOnce(ctx, i, &withValues, secrets)
	testLists, err := files.splitReport()
	if err != nil && passed(res) {
		res = splitFailure(res, errors.New(r.mask.String(err.Error())))
	}
	switch err := cmp.Or(step.Build.writeOutputs(files, res.built), r.values.collect(i, files, testLists, res.effects)); {
	case err == nil:
	case passed(res):
		invalid := configError("%v", err)
		invalid.usage = res.usage
		return invalid
	default:
		r.warnf("step %s: %v; its variables and outputs are dropped", r.label(i), err)
	}
	return res
}
