package nodejs

// This file changes the paths in copied ELF files. Each change overwrites bytes in place, so nothing moves.
//
// Starting node through its loader would need no change, but process.execPath would then have to name a script. That
// costs a preloaded module in each step, and dash would drop the variables with a hyphen, such as INPUT_NODE-VERSION.

import (
	"bytes"
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// debianDir is the directory from which Debian's node reads some of its built-in modules. Mounting a copy there would
// keep a job from installing Debian's packages of node.
const debianDir = "/usr/share/nodejs"

// debianScript matches the rest of a C string that names such a module.
var debianScript = lazyregexp.New(`^/([\w@/.-]+\.[cm]?js)\x00`)

// elfFile is an ELF file with the changes that will be written to it.
type elfFile struct {
	*elf.File
	data  []byte            // read-only
	edits map[uint64][]byte // by offset
}

// editELF calls edit for a file, and writes its changes.
func editELF(name string, edit func(*elfFile) error) (err error) {
	file, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	f := &elfFile{edits: make(map[uint64][]byte)}
	if f.File, err = elf.NewFile(file); err != nil || f.Class != elf.ELFCLASS64 {
		return fmt.Errorf("%w: %s is not a 64-bit ELF file", ErrUnusable, filepath.Base(name))
	}
	info, err := file.Stat()
	if err != nil {
		return err
	}
	// Map the file instead of reading it, because node has over 100 MB.
	if f.data, err = unix.Mmap(int(file.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_PRIVATE); err != nil {
		return fmt.Errorf("map %s: %w", name, err)
	}
	defer func() { err = errors.Join(err, unix.Munmap(f.data)) }()
	if err := edit(f); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrUnusable, filepath.Base(name), err)
	}
	for offset, data := range f.edits {
		if _, err := file.WriteAt(data, int64(offset)); err != nil {
			return err
		}
	}
	return nil
}

// relocateProgram makes a program use the loader and the libraries in Dir. It returns the path of its own loader, or ""
// if it is statically linked.
func (f *elfFile) relocateProgram() (loader string, err error) {
	section := f.Section(".interp")
	if section == nil {
		return "", nil
	}
	old, err := section.Data()
	if err != nil {
		return "", err
	}
	loader, relocated := string(bytes.TrimRight(old, "\x00")), path.Join(Dir, loaderName)
	if len(relocated) >= len(old) {
		return "", fmt.Errorf("its loader %s is not supported", loader)
	}
	f.edits[section.Offset] = append([]byte(relocated), make([]byte, len(old)-len(relocated))...)
	return loader, f.searchOwnDir()
}

// searchOwnDir makes the loader search the program's directory first. Unlike DT_RUNPATH, DT_RPATH also applies to the
// libraries' own dependencies, and takes precedence over the job's LD_LIBRARY_PATH.
func (f *elfFile) searchOwnDir() error {
	const entrySize = 16
	dynamic, names := f.SectionByType(elf.SHT_DYNAMIC), f.Section(".dynstr")
	if dynamic == nil || names == nil {
		return errors.New("it has no dynamic section")
	}
	entries, entriesErr := dynamic.Data()
	text, err := names.Data()
	if err := errors.Join(entriesErr, err); err != nil {
		return err
	}
	// The path replaces the name of a weak symbol that is defined only for gprof or for transactional memory.
	at := max(bytes.Index(text, []byte("\x00__gmon_start__\x00")), bytes.Index(text, []byte("\x00_ITM_registerTMCloneTable\x00"))) + 1
	entry := make([]byte, entrySize)
	f.ByteOrder.PutUint64(entry, uint64(elf.DT_RPATH))
	f.ByteOrder.PutUint64(entry[entrySize/2:], uint64(at))
	replaced := false
	for i := 0; i+entrySize <= len(entries); i += entrySize {
		// Only debuggers read DT_DEBUG.
		if tag := elf.DynTag(f.ByteOrder.Uint64(entries[i:])); tag == elf.DT_DEBUG || tag == elf.DT_RPATH || tag == elf.DT_RUNPATH {
			f.edits[dynamic.Offset+uint64(i)], replaced = entry, true
		}
	}
	if at == 0 || !replaced {
		return errors.New("it has no room for a library path")
	}
	f.edits[names.Offset+uint64(at)] = []byte("$ORIGIN\x00")
	return nil
}

// relocateScripts replaces debianDir with Dir in the paths of modules. It returns the paths below that directory.
func (f *elfFile) relocateScripts() (scripts []string) {
	for offset := 0; ; {
		i := bytes.Index(f.data[offset:], []byte(debianDir))
		if i < 0 {
			return scripts
		}
		start := offset + i
		offset = start + len(debianDir)
		if match := debianScript.FindSubmatch(f.data[offset:min(offset+unix.PathMax, len(f.data))]); match != nil {
			f.edits[uint64(start)], scripts = []byte(Dir), append(scripts, string(match[1]))
		}
	}
}
