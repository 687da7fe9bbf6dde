package goprog

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
)

// owner identifies the jobs that may use an entry. The zero value stands for all jobs.
//
// The outcome of a test belongs to the jobs of one name. Go's key omits what often differs between jobs, such as a
// service or a variable that TestMain reads, so one job of a matrix would otherwise pass the tests of the others.
type owner [sha256.Size]byte

const jobFile = "job"

// Prepare records in the directory of a Config the name of the job that it belongs to.
func Prepare(dir, job string) error {
	path := filepath.Join(dir, jobFile)
	return errors.Join(os.WriteFile(path, []byte(job), 0o644), os.Chmod(path, 0o644)) // Chmod overrides the umask
}

// job returns the owner of the job's test outcomes.
func (d directory) job() (owner, error) {
	name, err := os.ReadFile(filepath.Join(string(d), jobFile))
	return sha256.Sum256(name), err
}

// isTestOutcome reports whether an output is the text of a passed test or a coverage profile. The protocol does not name
// the kind of an entry, but the go command accepts these only with the last and the first line that are checked here.
func isTestOutcome(f *os.File, size int64) (bool, error) {
	head := make([]byte, min(size, 8))
	if _, err := f.ReadAt(head, 0); err != nil {
		return false, err
	}
	switch {
	case bytes.HasPrefix(head, []byte("!<arch>\n")): // most large outputs are packages
		return false, nil
	case bytes.HasPrefix(head, []byte("mode: ")):
		return true, nil
	}
	tail := make([]byte, min(size, maxSummary))
	if _, err := f.ReadAt(tail, size-int64(len(tail))); err != nil {
		return false, err
	}
	tail = bytes.TrimSuffix(tail, []byte("\n"))
	return bytes.HasPrefix(tail[bytes.LastIndexByte(tail, '\n')+1:], []byte("ok  \t")), nil
}

// maxSummary is the longest last line of a test's text. It can repeat the argument -coverpkg, which Linux limits to
// half of that.
const maxSummary = 256 << 10
