package executor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// Names of the files for `narwhal split`.
const (
	splitDir      = "split"
	durationsFile = "durations"
)

// prepareSplit lets the steps of a parallel job run `narwhal split`. It writes the command and the test durations to a
// new directory in hostDir, which the steps see as jobDir. narwhal is the command line that starts the binary in the
// job; it is empty if there is no binary.
func prepareSplit(t Task, spec *supervise.Task, hostDir, jobDir string, narwhal []string) error {
	if t.Work.Spec.Shard.Total == 0 {
		return nil
	}
	if err := writeSplitFiles(filepath.Join(hostDir, splitDir), t.Work.Durations, narwhal); err != nil {
		return fmt.Errorf("prepare narwhal split: %w", err)
	}
	dir := filepath.Join(jobDir, splitDir)
	spec.Env = append(spec.Env, pipeline.DurationsVariable+"="+filepath.Join(dir, durationsFile))
	// The shell extends PATH, because it differs between the images of the steps.
	spec.Prelude += fmt.Sprintf(`export PATH='%s':"$PATH"; `, strings.ReplaceAll(dir, "'", `'\''`))
	return nil
}

func (p *Process) prepareSplit(t Task, spec *supervise.Task) error {
	dir := filepath.Join(t.Dir, InDir)
	return prepareSplit(t, spec, dir, dir, p.binaryCommand())
}

// binaryCommand returns the command line that starts the binary in a job, or nil if there is no binary.
func (p *Process) binaryCommand() []string {
	if p.cfg.Binary == "" {
		return nil
	}
	return []string{p.cfg.Binary}
}

// writeSplitFiles creates dir, readable for every user. No step has run yet, so the job cannot have put links there.
func writeSplitFiles(dir string, durations []byte, narwhal []string) error {
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755), os.Chmod(dir, 0o755)); err != nil {
		return err
	}
	write := func(name string, data []byte, mode fs.FileMode) error {
		path := filepath.Join(dir, name)
		return errors.Join(os.WriteFile(path, data, mode), os.Chmod(path, mode)) // Chmod overrides the umask
	}
	if err := write(durationsFile, durations, 0o644); err != nil || len(narwhal) == 0 {
		return err
	}
	if len(narwhal) == 1 { // unlike a script, a link works in an image without /bin/sh
		return os.Symlink(narwhal[0], filepath.Join(dir, "narwhal"))
	}
	return write("narwhal", []byte("#!/bin/sh\nexec "+strings.Join(narwhal, " ")+` "$@"`+"\n"), 0o755)
}
