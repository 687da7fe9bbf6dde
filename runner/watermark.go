package runner

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/diskusage"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/pipeline"
)

// Watermark is a threshold of file system usage: a percentage in use or, if Percent is 0, a number of free bytes.
type Watermark struct {
	Percent int
	Free    int64
}

// ParseWatermark parses a percentage in use, such as 85%, or an amount of free space, such as 20Gi.
func ParseWatermark(text string) (Watermark, error) {
	if percent, ok := strings.CutSuffix(text, "%"); ok {
		n, err := strconv.Atoi(percent)
		if err != nil || n < 1 || n > 99 {
			return Watermark{}, fmt.Errorf("must be a percentage in use from 1%% to 99%%, or an amount of free space such as 20Gi")
		}
		return Watermark{Percent: n}, nil
	}
	size, err := pipeline.ParseSize(text)
	if err == nil && size <= 0 {
		err = fmt.Errorf("must be greater than 0")
	}
	return Watermark{Free: size}, err
}

// String formats the watermark for messages, such as "85% in use".
func (w Watermark) String() string {
	if w.Percent > 0 {
		return fmt.Sprintf("%d%% in use", w.Percent)
	}
	return fmt.Sprintf("%s free", display.Bytes(w.Free))
}

// used returns the bytes in use when a file system of the given size is at the watermark.
func (w Watermark) used(size int64) int64 {
	if w.Percent > 0 {
		return size / 100 * int64(w.Percent)
	}
	return max(0, size-w.Free)
}

// Watermarks control eviction from a disk. The zero value disables eviction.
type Watermarks struct {
	High Watermark // above this, least recently used data is evicted
	Low  Watermark // eviction stops here
}

// Validate returns an error if the watermarks are out of order. With two percentages, Low must be less than High.
// With two amounts of free space, Low must be at least High. A percentage and an amount cannot be compared without
// the disk size, so such a pair is always accepted.
func (w Watermarks) Validate() error {
	if w.High.Percent > 0 && w.Low.Percent > 0 && w.Low.Percent >= w.High.Percent ||
		w.High.Percent == 0 && w.Low.Percent == 0 && w.Low.Free < w.High.Free {
		return fmt.Errorf("the low disk watermark (%s) must leave more free space than the high watermark (%s)", w.Low, w.High)
	}
	return nil
}

func (w Watermarks) enabled() bool { return w != Watermarks{} }

func formatUsage(u diskusage.Usage) string {
	text := fmt.Sprintf("%d%% of %s", u.Used*100/max(1, u.Size), display.Bytes(u.Size))
	if u.InodesAbove(diskusage.InodesLow) {
		text += fmt.Sprintf(", and %d of %d inodes", u.InodesUsed, u.Inodes)
	}
	return text
}

// diskPressure is the input to assessDisk other than the disk usage.
type diskPressure struct {
	full    bool // the disk was full at the last check
	idle    bool // no attempt is running on this node
	evicted bool // everything evictable has been evicted
}

// assessDisk returns how many bytes to evict, and whether the disk is full, in which case the node accepts no jobs. It
// applies assessLevel to both bytes and inodes.
func assessDisk(usage diskusage.Usage, marks Watermarks, pressure diskPressure) (toEvict int64, full bool) {
	if !marks.enabled() {
		return 0, false
	}
	high := marks.High.used(usage.Size)
	toEvict, full = assessLevel(level{usage.Size, usage.Used, high, min(high, marks.Low.used(usage.Size))}, pressure)
	if !usage.InodesAbove(diskusage.InodesLow) {
		return toEvict, full
	}
	inodes, noInodes := assessLevel(level{
		size: usage.Inodes, used: usage.InodesUsed,
		high: usage.InodeMark(diskusage.InodesHigh), low: usage.InodeMark(diskusage.InodesLow),
	}, pressure)
	averageFile := max(1, usage.Used/usage.InodesUsed) // the sources count only bytes
	return max(toEvict, inodes*averageFile), full || noInodes
}

// level is the use of a disk's bytes or inodes, with the amounts in use at the watermarks.
type level struct{ size, used, high, low int64 }

// assessLevel returns the amount to evict, and whether the disk is full.
//
// A disk becomes full if it is above the high watermark after eviction. It becomes full immediately if two thirds of
// the space above that watermark is also in use. It stays full until usage drops to the low watermark, so that a
// single job does not fill it again. Between the watermarks it also stops being full when the last job ends, because
// nothing else would lower the usage.
func assessLevel(l level, pressure diskPressure) (toEvict int64, full bool) {
	switch {
	case l.used <= l.low:
		return 0, false
	case l.used > l.high:
		full = pressure.full || pressure.evicted || l.used > l.high+(l.size-l.high)*2/3
	default:
		full = pressure.full && !(pressure.evicted && pressure.idle)
	}
	if l.used > l.high || pressure.full {
		toEvict = l.used - l.low
	}
	if pressure.evicted {
		toEvict = 0
	}
	return toEvict, full
}

// Evictable is one item that an EvictionSource can delete.
type Evictable struct {
	Bytes int64 // 0 if unknown
	Used  time.Time
}

// splitEviction divides the bytes to evict among the sources, so that the least recently used items across all
// sources are evicted first. An item of unknown size is evicted on its own, with a quota of one byte; the caller
// then measures the disk again.
func splitEviction(sources [][]Evictable, toEvict int64) []int64 {
	type item struct {
		Evictable
		source int
	}
	var all []item
	for i, list := range sources {
		for _, it := range list {
			all = append(all, item{it, i})
		}
	}
	slices.SortStableFunc(all, func(a, b item) int { return cmp.Or(a.Used.Compare(b.Used), a.source-b.source) })
	quotas := make([]int64, len(sources))
	for i, it := range all {
		if toEvict <= 0 || it.Bytes == 0 && i > 0 {
			break
		}
		quotas[it.source] += max(1, it.Bytes)
		toEvict -= it.Bytes
		if it.Bytes == 0 {
			break
		}
	}
	return quotas
}
