package history

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/klauspost/compress/zstd"

	"github.com/codepr/narwhal/fsm"
)

// A segment has its builds in ascending order of ID. A build's position is its number in that order. The file is:
//
//	blocks    zstd frames of length-prefixed records; see fsm.BuildRecord
//	sections  columns that only some queries need, read on demand
//	index     CBOR; kept in memory, about 40 bytes a build
//	footer    the extent of the index, and magic
//
// Every part has a checksum in the part that refers to it.

const (
	magic      = "narwhal history 1"
	extentSize = 16
	footerSize = extentSize + len(magic)
	// blockSize is the uncompressed size at which a block ends. Reading one build decompresses one block.
	blockSize = 32 << 10
)

// errDamaged is returned when a segment file does not match its checksums.
var errDamaged = errors.New("the file is damaged")

// extent locates and verifies a part of the file.
type extent struct {
	_      struct{} `cbor:",toarray"`
	Offset int64
	Size   uint32
	CRC    uint32
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// read returns the verified bytes of the extent. It reuses buf if that is large enough.
func (e extent) read(f io.ReaderAt, buf []byte) ([]byte, error) {
	if cap(buf) < int(e.Size) {
		buf = make([]byte, e.Size)
	}
	buf = buf[:e.Size]
	if _, err := f.ReadAt(buf, e.Offset); err != nil && len(buf) > 0 {
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	}
	if crc32.Checksum(buf, castagnoli) != e.CRC {
		return nil, fmt.Errorf("%w: wrong checksum at offset %d", errDamaged, e.Offset)
	}
	return buf, nil
}

// index describes the builds of a segment.
type index struct {
	Repos      dictionary `json:"repos"`       // sorted
	RepoBuilds []uint16   `json:"repo_builds"` // number of builds of each repository
	RepoRefs   []uint16   `json:"repo_refs"`   // repository i has the refs from RepoRefs[i] to before RepoRefs[i+1]
	Refs       dictionary `json:"refs"`        // sorted by repository, then by name
	Authors    dictionary `json:"authors"`     // in lower case

	Statuses []fsm.Status   `json:"statuses"`
	Events   []fsm.Event    `json:"events"`
	Outcomes []jobOutcome   `json:"outcomes"`
	Holders  [][]fsm.NodeID `json:"holders"` // the distinct lists of blob holders

	Rows []byte `json:"rows"` // one row for each position; nil after decoding
	Keys []byte `json:"keys"` // sorted keyEntry values
	// Results has an index of Statuses for each position: the build's result. Release b1312b20 did not write it.
	Results []byte `json:"results"`
	// Retries is nil in a segment that release b1312b20 wrote.
	Retries *retryIndex `json:"retries"`

	Blocks      []extent `json:"blocks"`
	BlockStarts []uint16 `json:"block_starts"` // position of each block's first build

	Times []extent `json:"times"` // timesSize bytes for each position, in chunks of timesChunk positions

	Grams    extent `json:"grams"`    // an fsm.Bitmap: hashes of the gramSize-byte substrings of Messages and Terms
	SHAs     extent `json:"shas"`     // the first shaPrefix characters for each position
	Messages extent `json:"messages"` // in lower case, each followed by a NUL
	Terms    extent `json:"terms"`    // termsOf each position, followed by a NUL; releases up to 211aa235 wrote none
	Jobs     extent `json:"jobs"`     // pairs of uint16: a position, and an index of Outcomes
	Blobs    extent `json:"blobs"`    // zstd; a CBOR array of storedBlob

	LastEnded     int64 `json:"last_ended"`     // the latest end of a build, in Unix nanoseconds
	LastArtifacts int64 `json:"last_artifacts"` // the latest expiry of artifacts; math.MaxInt64 if some never expire

	rows []row
}

// row holds the properties of a build by which lists are filtered. The numbers are indexes of the index's tables.
type row struct {
	Offset        uint32 // ID minus that of the segment's first build
	Ref, Author   uint16
	Status, Event uint8
	Class         Class
}

// repoOf returns the repository of a position.
func (x *index) repoOf(position int) int {
	next, _ := slices.BinarySearch(x.RepoRefs, x.rows[position].Ref+1)
	return next - 1
}

// jobOutcome is a job's final status and the node of its last attempt.
type jobOutcome struct {
	_      struct{} `cbor:",toarray"`
	Status fsm.Status
	Node   fsm.NodeID
}

// storedBlob is a blob reference of an archived build.
type storedBlob struct {
	_        struct{} `cbor:",toarray"`
	Position uint16
	Kind     fsm.BlobKind
	Seq      uint32
	N        int
	Digest   string
	Size     int64
	Holders  int   // index of index.Holders
	At       int64 // in Unix nanoseconds: the expiry of artifacts (0 for never), or else the end of the attempt
}

const (
	keyEntrySize = 6 // the key's hash and the position, big-endian
	timesSize    = 24
	timesChunk   = 256
	shaPrefix    = 8
	gramSize     = 4
	gramBits     = 17
)

func keyHash(key string) uint32 { return crc32.Checksum([]byte(key), castagnoli) }

// gram hashes the first gramSize bytes of text.
func gram(text []byte) int {
	return int(binary.LittleEndian.Uint32(text) * 2654435761 >> (32 - gramBits))
}

func unixNano(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

func fromUnixNano(n int64) time.Time {
	if n == 0 {
		return time.Time{}
	}
	return time.Unix(0, n).UTC()
}

// dictionary is a list of strings in two allocations, which saves memory and work for the garbage collector.
type dictionary struct {
	Text string   `json:"text"`
	Ends []uint32 `json:"ends"`
}

func (d *dictionary) len() int { return len(d.Ends) }

func (d *dictionary) at(i int) string {
	if i == 0 {
		return d.Text[:d.Ends[0]]
	}
	return d.Text[d.Ends[i-1]:d.Ends[i]]
}

// find searches the sorted entries from lo to before hi.
func (d *dictionary) find(text string, lo, hi int) (int, bool) {
	i := lo + sort.Search(hi-lo, func(i int) bool { return d.at(lo+i) >= text })
	return i, i < hi && d.at(i) == text
}

var (
	// Strings are stored as bytes, because the names of refs and authors need not be valid UTF-8.
	encoding = must(cbor.EncOptions{String: cbor.StringToByteString}.EncMode())
	decoding = must(cbor.DecOptions{
		ByteStringToString: cbor.ByteStringToStringAllowed, FieldNameByteString: cbor.FieldNameByteStringAllowed,
		MaxArrayElements: 1 << 24,
	}.DecMode())

	compressor = sync.OnceValue(func() *zstd.Encoder {
		return must(zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20)))
	})
	decompressor = sync.OnceValue(func() *zstd.Decoder { return must(zstd.NewReader(nil)) })
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err) // the options and types are constants
	}
	return v
}

// readIndex reads the index of a segment file that should have the given size.
func readIndex(f io.ReaderAt, size int64) (*index, error) {
	footer := make([]byte, footerSize)
	if _, err := f.ReadAt(footer, size-int64(footerSize)); err != nil || string(footer[extentSize:]) != magic {
		return nil, fmt.Errorf("%w: the footer is missing", errDamaged)
	}
	var at extent
	if _, err := binary.Decode(footer, binary.LittleEndian, &at); err != nil || int64(at.Size) > size {
		return nil, fmt.Errorf("%w: the footer is invalid", errDamaged)
	}
	encoded, err := at.read(f, nil)
	if err != nil {
		return nil, err
	}
	x := new(index)
	if err := decoding.Unmarshal(encoded, x); err != nil {
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	}
	x.rows = make([]row, len(x.Keys)/keyEntrySize)
	if _, err := binary.Decode(x.Rows, binary.LittleEndian, x.rows); err != nil {
		return nil, fmt.Errorf("%w: %w", errDamaged, err)
	}
	x.Rows = nil
	x.applyResults()
	return x, nil
}

// applyResults updates the classes of the rows. If the segment has no results, each build's status is its result.
func (x *index) applyResults() {
	for i := range x.rows {
		if i == len(x.Results) {
			x.Results = append(x.Results, x.rows[i].Status)
		}
		x.rows[i].Class = x.rows[i].Class.withResult(x.Statuses[x.Results[i]])
	}
}

func decodeTimes(data []byte) Times {
	at := func(i int) int64 { return int64(binary.LittleEndian.Uint64(data[8*i:])) }
	return Times{EndedAt: fromUnixNano(at(0)), Took: time.Duration(at(1)), KeepUntil: fromUnixNano(at(2))}
}
