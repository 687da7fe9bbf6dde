package packstore

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/codepr/narwhal/archive"
)

type digest [sha256.Size]byte

func compareDigests(a, b digest) int { return bytes.Compare(a[:], b[:]) }

// keyOf returns the name of an entry in an index.
func keyOf(tool, key string) digest { return sha256.Sum256([]byte(tool + "\x00" + key)) }

// record is an entry of an index. Its fields have their stored form.
type record struct {
	Key    digest
	Sum    digest // of the compressed bytes
	Offset int64
	Stored int64  // the compressed size
	Size   int64  // the original size
	Used   int64  // the Saved time of the last index whose job used the entry
	Pack   uint32 // position in header.Packs
}

const recordSize = 2*sha256.Size + 4*8 + 4

// header precedes the records of an index.
type header struct {
	Format int        `json:"format"`
	Saved  int64      `json:"saved"` // Unix time in seconds; each index of a job has a higher one than the last
	Packs  []packInfo `json:"packs"`
}

const format = 1

type packInfo struct {
	ID   string `json:"id"`
	Size int64  `json:"size"`
}

// index lists the entries of some packs. Its file has archive.CacheMarker, the header as a line of JSON, and the records
// in the order of their keys.
type index struct {
	header
	records []record
}

func (x *index) age() time.Duration { return time.Since(time.Unix(x.Saved, 0)).Abs() }

func (x *index) find(key digest) (record, bool) {
	i, found := slices.BinarySearchFunc(x.records, key, func(r record, key digest) int { return compareDigests(r.Key, key) })
	if !found {
		return record{}, false
	}
	return x.records[i], true
}

func (x *index) encode() ([]byte, error) {
	line, err := json.Marshal(x.header)
	data := slices.Concat([]byte(archive.CacheMarker), line, []byte("\n"))
	data = slices.Grow(data, len(x.records)*recordSize)
	for _, r := range x.records {
		data = append(append(data, r.Key[:]...), r.Sum[:]...)
		for _, n := range []int64{r.Offset, r.Stored, r.Size, r.Used} {
			data = binary.BigEndian.AppendUint64(data, uint64(n))
		}
		data = binary.BigEndian.AppendUint32(data, r.Pack)
	}
	return data, err
}

var errInvalidIndex = errors.New("an index is damaged, or has the format of a later release")

// decodeIndex parses a file that any job may have written.
func decodeIndex(data []byte) (*index, error) {
	line, rest, _ := bytes.Cut(bytes.TrimPrefix(data, []byte(archive.CacheMarker)), []byte("\n"))
	x := new(index)
	if json.Unmarshal(line, &x.header) != nil || x.Format != format || len(x.Packs) > maxPacks || len(rest)%recordSize != 0 {
		return nil, errInvalidIndex
	}
	x.records = make([]record, 0, len(rest)/recordSize)
	for b := range slices.Chunk(rest, recordSize) {
		number := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[2*sha256.Size+8*i:])) }
		r := record{
			Key: digest(b), Sum: digest(b[sha256.Size:]), Offset: number(0), Stored: number(1), Size: number(2),
			Used: number(3), Pack: binary.BigEndian.Uint32(b[recordSize-4:]),
		}
		if uint64(r.Pack) >= uint64(len(x.Packs)) || min(r.Offset, r.Stored, r.Size) < 0 {
			return nil, errInvalidIndex
		}
		x.records = append(x.records, r)
	}
	return x, nil
}
