package runnerprofile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// create creates a file and its directory. It keeps a file that the image has.
func create(path, text string, mode fs.FileMode) error {
	if exists(path) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}

	err := errors.Join(os.WriteFile(path, []byte(text), mode), os.Chmod(path, mode)) // Chmod overrides the umask
	if err != nil {
		_ = os.Remove(path) // a later call would keep the truncated file
	}
	return err
}

// link creates a symbolic link and its directory. It keeps a file that the image has.
func link(target, path string) error {
	if exists(path) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.Symlink(target, path)
}

// appendLine adds a line to a file, which it creates if necessary.
func appendLine(path, line string) error {
	if err := create(path, "", 0o644); err != nil {
		return err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	if len(text) > 0 && text[len(text)-1] != '\n' {
		text = append(text, '\n')
	}
	return os.WriteFile(path, append(text, line+"\n"...), 0o644)
}
