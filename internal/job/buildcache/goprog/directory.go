package goprog

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// directory has a file for each output, and a symbolic link to it for each action. Both appear only when they are
// complete, and any of the job's users can read them. In place of a file, an output can have a reference: a link to a file
// that the server provides. If a container lacks that file, the entry is missing there.
type directory string

const referenceSuffix = "-reference"

// origin is the suffix of an action's link.
type origin string

const (
	builtHere  origin = "-built"
	downloaded origin = "-downloaded"
)

func (d directory) path(id []byte) string { return filepath.Join(string(d), hex.EncodeToString(id)) }

func (d directory) lookUp(action []byte) (response, bool) {
	for _, from := range []origin{builtHere, downloaded} {
		link := d.path(action) + string(from)
		name, err := os.Readlink(link)
		if err != nil {
			continue
		}

		path := filepath.Join(string(d), name)
		name, isReference := strings.CutSuffix(name, referenceSuffix)
		if isReference { // the go command may move the file to the build's output, which must not become a link
			path, err = os.Readlink(path)
		}
		output, decodeErr := hex.DecodeString(name)
		file, fileErr := os.Stat(path)
		created, linkErr := os.Lstat(link)
		if errors.Join(err, decodeErr, fileErr, linkErr) != nil {
			continue
		}
		found := response{OutputID: output, Size: file.Size(), DiskPath: path, Time: created.ModTime()}
		if from == downloaded { // so that `go clean -testcache` also expires the results of earlier jobs
			found.Time = time.Unix(0, 0)
		}
		return found, true
	}
	return response{}, false
}

// store records the output of an action, and returns its path. It does not read body if it has the output.
func (d directory) store(action, output []byte, body io.Reader, from origin) (path string, err error) {
	path = d.path(output)
	if _, err := os.Stat(path); err != nil {
		if err := d.write(path, body); err != nil {
			return "", err
		}
	}
	return path, setLink(d.path(action)+string(from), filepath.Base(path))
}

// refer records that the file at path has the output of a downloaded action.
func (d directory) refer(action, output []byte, path string) error {
	reference := d.path(output) + referenceSuffix
	if err := setLink(reference, path); err != nil {
		return err
	}
	return setLink(d.path(action)+string(downloaded), filepath.Base(reference))
}

// setLink creates or replaces a symbolic link.
func setLink(link, target string) error {
	err := os.Symlink(target, link)
	if errors.Is(err, fs.ErrExist) {
		temporary := link + rand.Text()
		if err = os.Symlink(target, temporary); err == nil {
			err = os.Rename(temporary, link)
		}
	}
	return err
}

func (d directory) write(path string, body io.Reader) error {
	f, err := os.CreateTemp(string(d), "tmp-")
	if err != nil {
		return err
	}
	_, err = io.Copy(f, body)
	if err = errors.Join(err, f.Chmod(0o644), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // or else with the attempt's directory
	}
	return err
}
