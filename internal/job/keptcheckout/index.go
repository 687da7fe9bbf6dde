package keptcheckout

// This file updates the attributes of files in git's index. See gitformat-index.

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // git's index format requires SHA-1
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// Sizes and offsets in bytes.
const (
	headerSize = 12
	modeOffset = 24
	sizeOffset = 36
	idOffset   = 40
	flagsSize  = 2
	blockSize  = 4096
)

const gitlinkMode = 0o160000

// maxPath is the length of the longest path in a kept checkout. An overlay renames none above 256 bytes, including the
// path of the checkout.
const maxPath = 256 - len("/narwhal/src/_checkout/0/")

// ErrUnsuitable is returned for a checkout that is not kept.
var ErrUnsuitable = errors.New("the checkout is small, or has a very long path")

var errFormat = errors.New("the index has an unknown format")

// Index is the index of a checkout, in version 2.
type Index struct {
	checkout string
	idSize   int
	data     []byte
	entries  []entry
}

type entry struct {
	name   string
	fields []byte // the part of data before the flags
}

func (e entry) field(offset int) uint32 { return binary.BigEndian.Uint32(e.fields[offset:]) }

// ReadIndex reads the index of a commit's checkout. It returns ErrUnsuitable if that cannot be kept.
func ReadIndex(checkout, commit string) (*Index, error) {
	data, err := os.ReadFile(filepath.Join(checkout, gitDir, indexFile))
	if err != nil {
		return nil, err
	}
	if len(data) < headerSize || string(data[:8]) != "DIRC\x00\x00\x00\x02" {
		return nil, errFormat
	}
	count := int(binary.BigEndian.Uint32(data[8:]))
	if count < MinFiles {
		return nil, ErrUnsuitable
	}

	x := &Index{checkout: checkout, idSize: len(commit) / 2, data: data}
	nameOffset := idOffset + x.idSize + flagsSize
	for rest := data[headerSize:]; len(x.entries) < count; {
		length := bytes.IndexByte(rest[min(nameOffset, len(rest)):], 0)
		padded := (nameOffset + length + 8) &^ 7
		switch {
		case length <= 0 || padded+x.idSize > len(rest):
			return nil, errFormat
		case length > maxPath:
			return nil, ErrUnsuitable
		}

		x.entries = append(x.entries, entry{name: string(rest[nameOffset:][:length]), fields: rest[:nameOffset-flagsSize]})
		rest = rest[padded:]
	}
	return x, nil
}

// Blobs yields the path and the object ID of each file and symbolic link, sorted by path.
func (x *Index) Blobs() iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for _, e := range x.entries {
			if e.field(modeOffset) != gitlinkMode && !yield(e.name, e.fields[idOffset:]) {
				return
			}
		}
	}
}

func (x *Index) diskBytes() (total int64) {
	for _, e := range x.entries {
		total += (int64(e.field(sizeOffset)) + blockSize - 1) / blockSize * blockSize
	}
	return total + int64(len(x.data))
}

// Renew gives all files and directories the time at which the checkout began, and writes the index. A later time would
// often be in the same second as the index, and git would then read every file to look for changes.
func (x *Index) Renew(began time.Time) error {
	const batch = 2000
	times := slices.Repeat([]unix.Timespec{unix.NsecToTimespec(began.UnixNano())}, 2)

	var renewing errgroup.Group
	renewing.SetLimit(min(runtime.GOMAXPROCS(0), 8))
	for entries := range slices.Chunk(x.entries, batch) {
		renewing.Go(func() error { return x.update(entries, times) })
	}
	if err := renewing.Wait(); err != nil {
		return err
	}

	renewed := map[string]bool{".": true}
	for _, e := range x.entries {
		for dir := path.Dir(e.name); !renewed[dir]; dir = path.Dir(dir) {
			renewed[dir] = true
			if err := touch(unix.AT_FDCWD, filepath.Join(x.checkout, dir), times); err != nil {
				return err
			}
		}
	}
	return x.write()
}

// MovedTo writes the index after it and the checkout's top-level entries have been renamed into another directory.
func (x *Index) MovedTo(checkout string) error {
	x.checkout = checkout
	files := slices.DeleteFunc(slices.Clone(x.entries), func(e entry) bool { return strings.Contains(e.name, "/") })
	if err := x.update(files, nil); err != nil {
		return err
	}
	return x.write()
}

// update copies the attributes of files into their entries. It first sets their times, unless times is nil.
func (x *Index) update(entries []entry, times []unix.Timespec) error {
	root, err := os.Open(x.checkout)
	if err != nil {
		return err
	}
	defer root.Close()
	fd := int(root.Fd())

	for _, e := range entries {
		if times != nil {
			if err := touch(fd, e.name, times); err != nil {
				return err
			}
		}
		if e.field(modeOffset) == gitlinkMode {
			continue
		}

		var s unix.Stat_t
		if err := unix.Fstatat(fd, e.name, &s, unix.AT_SYMLINK_NOFOLLOW); err != nil {
			return fmt.Errorf("read the attributes of %s: %w", e.name, err)
		}
		for i, value := range [...]uint32{
			uint32(s.Ctim.Sec), uint32(s.Ctim.Nsec), uint32(s.Mtim.Sec), uint32(s.Mtim.Nsec), uint32(s.Dev), uint32(s.Ino),
			e.field(modeOffset), s.Uid, s.Gid, uint32(s.Size),
		} {
			binary.BigEndian.PutUint32(e.fields[4*i:], value)
		}
	}
	return nil
}

func touch(dir int, name string, times []unix.Timespec) error {
	if err := unix.UtimesNanoAt(dir, name, times, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return fmt.Errorf("set the time of %s: %w", name, err)
	}
	return nil
}

func (x *Index) write() error {
	hash := sha256.New()
	if x.idSize == sha1.Size {
		hash = sha1.New() //nolint:gosec // git's index format requires SHA-1
	}

	end := len(x.data) - x.idSize
	hash.Write(x.data[:end])
	copy(x.data[end:], hash.Sum(nil))

	// Some file systems write a file to disk at once if it has been truncated.
	file := filepath.Join(x.checkout, gitDir, indexFile)
	return errors.Join(os.Remove(file), os.WriteFile(file, x.data, 0o644))
}
