package executor

import (
	"debug/elf"
	"fmt"
	"io"
	"os/exec"
	"path"
	"path/filepath"
	"strings"

	"github.com/moby/moby/api/types/mount"
)

// Mount points of a dynamically linked binary's loader and libraries.
const (
	containerLibDir = "/narwhal/lib"
	containerLoader = containerLibDir + "/ld.so"
)

// superviseCommand returns the command line of `narwhal supervise` in a new container.
func (d *Docker) superviseCommand(args ...string) []string {
	return superviseCommand(len(d.libraries) > 0, args...)
}

// superviseCommand returns the command line of `narwhal supervise`.
func superviseCommand(dynamic bool, args ...string) []string {
	return append(append(binaryCommand(dynamic), "supervise"), args...)
}

// binaryCommand returns the command line that starts narwhal in a container. A dynamically linked binary is started
// through the host's loader, because the image may have another C library, or none.
func binaryCommand(dynamic bool) []string {
	if dynamic {
		return []string{containerLoader, "--library-path", containerLibDir, containerBinary}
	}
	return []string{containerBinary}
}

// binaryMounts returns the mounts that superviseCommand needs.
func (d *Docker) binaryMounts() []mount.Mount {
	return append([]mount.Mount{readOnlyBind(d.cfg.Binary, containerBinary)}, d.libraries...)
}

func readOnlyBind(source, target string) mount.Mount {
	return mount.Mount{Type: mount.TypeBind, Source: source, Target: target, ReadOnly: true}
}

// libraryMounts returns the mounts of a binary's loader and shared libraries, or nil if it is statically linked.
// `go install` links dynamically if it finds a C compiler.
func libraryMounts(binary string) ([]mount.Mount, error) {
	loader, err := findLoader(binary)
	if err != nil || loader == "" {
		return nil, err
	}
	list := exec.Command(loader, "--list", binary)
	list.Env = []string{} // LD_PRELOAD would add its libraries to the list
	out, err := list.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("list the shared libraries of %s: %w: %s; build a static binary with CGO_ENABLED=0",
			binary, err, strings.TrimSpace(string(out)))
	}
	return append(parseLibraries(string(out)), readOnlyBind(loader, containerLoader)), nil
}

// findLoader returns the path of a binary's dynamic loader, or "" if it has none.
func findLoader(binary string) (string, error) {
	program, err := elf.Open(binary)
	if err != nil {
		return "", fmt.Errorf("read binary %s: %w", binary, err)
	}
	defer func() { _ = program.Close() }()
	for _, segment := range program.Progs {
		if segment.Type == elf.PT_INTERP {
			name, err := io.ReadAll(segment.Open())
			if err != nil {
				return "", fmt.Errorf("read binary %s: %w", binary, err)
			}
			return strings.TrimRight(string(name), "\x00"), nil
		}
	}
	return "", nil
}

// parseLibraries returns a mount for each line of the form "libc.so.6 => /lib/libc.so.6 (0x7f00)".
func parseLibraries(list string) (mounts []mount.Mount) {
	for line := range strings.Lines(list) {
		name, rest, _ := strings.Cut(strings.TrimSpace(line), " => ")
		source, _, _ := strings.Cut(rest, " (0x")
		// The name is a path only in the line of the loader itself.
		if filepath.IsAbs(source) && !strings.Contains(name, "/") {
			mounts = append(mounts, readOnlyBind(source, path.Join(containerLibDir, name)))
		}
	}
	return mounts
}
