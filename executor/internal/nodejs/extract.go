// Package nodejs provides node for the JavaScript actions of a job, whatever the job's image contains. It copies the
// program, its loader and its libraries from another image, and relocates the copy to Dir.
//
// Invariant: a copy is complete before it is used, and never changes afterwards. Jobs get hard links to its files, so
// evicting it affects no job. Nothing from the image is executed on the host.
//
// Start reading at Extract.
package nodejs

import (
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Dir is the directory of the copy in a job's container. It is as long as debianDir, which it replaces in binary files.
const Dir = "/narwhal/job/in/n"

// The names of the program and its loader in Dir.
const (
	programName = "node"
	loaderName  = "ld.so"
)

// Command returns the command line that starts the copy. Debian's node would otherwise read the root certificates of the
// job's image, which may have none.
func Command() []string { return []string{path.Join(Dir, programName), "--use-bundled-ca"} }

// ErrUnusable is returned by Extract if the image's files are the cause.
var ErrUnusable = errors.New("cannot use its node")

// Image is the source of a copy.
type Image struct {
	Path string // its variable PATH
	// Open opens a regular file, and follows links. It returns fs.ErrNotExist if there is none.
	Open func(file string) (io.ReadCloser, error)
}

// Extract copies an image's node to the empty directory dir. The copy runs when dir is mounted at Dir.
func Extract(image Image, dir string) error {
	x := &extraction{image: image, dir: dir, seen: make(map[string]bool)}
	found, err := x.copyFirst(filepath.SplitList(image.Path), programName, programName)
	if err != nil {
		return err
	}
	if found == "" {
		return fmt.Errorf("%w: there is none in its PATH", ErrUnusable)
	}
	var loader string
	err = editELF(filepath.Join(dir, programName), func(f *elfFile) (err error) {
		x.libraryDirs = libraryDirs(f.Machine, found)
		loader, err = f.relocateProgram()
		return err
	})
	if err != nil || loader == "" { // it is statically linked
		return err
	}
	x.seen[path.Base(loader)] = true
	if err := x.require([]string{path.Dir(loader)}, path.Base(loader), loaderName); err != nil {
		return err
	}
	if err := x.copyDependencies(programName); err != nil {
		return err
	}
	return x.copyResolvers()
}

// libraryDirs returns the directories in which distributions and node's own builds keep shared libraries.
func libraryDirs(machine elf.Machine, program string) []string {
	target := map[elf.Machine]string{elf.EM_X86_64: "x86_64-linux-gnu", elf.EM_AARCH64: "aarch64-linux-gnu"}[machine]
	return []string{"/usr/lib/" + target, "/lib/" + target, "/usr/lib64", "/lib64", "/usr/lib", "/lib",
		path.Join(program, "../../lib")}
}

// extraction is the state of one call of Extract.
type extraction struct {
	image       Image
	dir         string
	libraryDirs []string
	seen        map[string]bool // the names of the libraries and scripts so far
}

// copyDependencies copies the libraries and scripts that a copied ELF file needs, recursively.
func (x *extraction) copyDependencies(name string) error {
	var libraries, scripts []string
	err := editELF(filepath.Join(x.dir, name), func(f *elfFile) (err error) {
		scripts = f.relocateScripts()
		libraries, err = f.ImportedLibraries()
		return err
	})
	if err != nil {
		return err
	}
	for _, script := range x.unseen(scripts) {
		if _, err := x.copyFirst([]string{debianDir}, script, script); err != nil { // node may not need each one
			return err
		}
	}
	for _, library := range x.unseen(libraries) {
		if err := x.require(x.libraryDirs, library, library); err != nil {
			return err
		}
		if err := x.copyDependencies(library); err != nil {
			return err
		}
	}
	return nil
}

// copyResolvers copies the libraries that glibc before 2.34 loads to resolve host names, if the image has them.
func (x *extraction) copyResolvers() error {
	for _, library := range x.unseen([]string{"libnss_files.so.2", "libnss_dns.so.2"}) {
		found, err := x.copyFirst(x.libraryDirs, library, library)
		if found != "" && err == nil {
			err = x.copyDependencies(library)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// unseen returns the names that no earlier call has returned.
func (x *extraction) unseen(names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool {
		seen := x.seen[name]
		x.seen[name] = true
		return seen
	})
}

// require is like copyFirst, but returns an error if the file is missing.
func (x *extraction) require(dirs []string, name, as string) error {
	found, err := x.copyFirst(dirs, name, as)
	if found == "" && err == nil {
		return fmt.Errorf("%w: it needs %s, which is not in %s", ErrUnusable, name, strings.Join(dirs, ", "))
	}
	return err
}

// copyFirst copies a file from the first of dirs that has it, and returns its path there. It returns "" if none has it.
func (x *extraction) copyFirst(dirs []string, name, as string) (found string, err error) {
	if !filepath.IsLocal(as) {
		return "", fmt.Errorf("%w: it needs %q, which is not a relative path", ErrUnusable, as)
	}
	for _, dir := range dirs {
		found = path.Join("/", dir, name)
		source, err := x.image.Open(found)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return "", err
		}
		return found, errors.Join(writeFile(filepath.Join(x.dir, as), source), source.Close())
	}
	return "", nil
}

func writeFile(name string, content io.Reader) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	file, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	return errors.Join(err, file.Close())
}
