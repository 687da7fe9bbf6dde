package archive

import (
	"cmp"
	"fmt"
)

// Limits bounds the contents of an archive. A zero field selects its default.
type Limits struct {
	Bytes   int64 // total size of the files; default: 64 GiB
	Entries int   // default: 1,000,000
	Names   int64 // total bytes of names and link targets; default: 256 MiB
	// Ratio is the maximum compression ratio. It applies once 64 MiB have been decompressed. Default: 1,000.
	Ratio int64
}

const (
	defaultRatio   = 1_000
	ratioThreshold = 64 << 20 // decompressed bytes before Limits.Ratio applies
	maxName        = 4 << 10  // bytes of one name or link target in a tar header
)

// usage counts an archive's entries against its limits. The writer and the reader both use it, so they accept the
// same archives.
type usage struct {
	limits Limits
	count  int
	bytes  int64 // total file size so far
	names  int64 // total name length so far
}

func newUsage(l Limits) usage {
	l.Bytes = cmp.Or(l.Bytes, 64<<30)
	l.Entries = cmp.Or(l.Entries, 1_000_000)
	l.Names = cmp.Or(l.Names, 256<<20)
	l.Ratio = cmp.Or(l.Ratio, defaultRatio)
	return usage{limits: l}
}

// add counts an entry. It returns ErrTooLarge if the archive then exceeds a limit.
func (u *usage) add(e Entry) error {
	u.count++
	u.names += int64(len(e.Path) + len(e.Link) + len(e.Subsets))
	switch {
	case u.count > u.limits.Entries:
		return fmt.Errorf("%w: more than %d files, the maximum allowed", ErrTooLarge, u.limits.Entries)
	case u.names > u.limits.Names:
		return fmt.Errorf("%w: the names of %d entries exceed the limit of %d bytes", ErrTooLarge, u.count, u.limits.Names)
	case e.Size > u.limits.Bytes-u.bytes:
		return fmt.Errorf("%w: %d bytes in %d files so far; the limit is %d bytes",
			ErrTooLarge, uint64(u.bytes)+uint64(e.Size), u.count, u.limits.Bytes)
	}
	u.bytes += e.Size
	return nil
}
