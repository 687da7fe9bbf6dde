package history

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// Writer builds one segment in memory. The zero value is ready for use.
type Writer struct {
	file   []byte
	block  []byte
	index  index
	builds []fsm.ArchivedBuild
	refs   []repoRef // by position
	keys   []uint64  // the key's hash, shifted left by 16 bits, plus the position
	blobs  []storedBlob

	authors                    []string
	authorIndex                map[string]int
	times, shas, messages, job []byte
	terms                      []byte
}

type repoRef struct{ repo, ref string }

// Len returns the number of builds added.
func (w *Writer) Len() int { return len(w.builds) }

// Add appends a finished build. The caller must add builds in ascending order of ID, and at most fsm.MaxSegmentBuilds.
func (w *Writer) Add(r *fsm.BuildRecord) {
	b, position, encoded := r.Build, uint16(w.Len()), r.Encode()
	w.builds = append(w.builds, fsm.ArchivedBuild{ID: b.ID, Checksum: fsm.RecordChecksum(encoded)})
	if len(w.block) == 0 {
		w.index.BlockStarts = append(w.index.BlockStarts, position)
	}
	w.block = append(binary.AppendUvarint(w.block, uint64(len(encoded))), encoded...)
	if len(w.block) >= blockSize {
		w.endBlock()
	}
	w.addRow(b)
	w.index.Retries = cmp.Or(w.index.Retries, &retryIndex{})
	w.index.Retries.add(b, position)
	w.keys = append(w.keys, uint64(keyHash(b.Key))<<16|uint64(position))
	t := timesOf(b, r.Jobs)
	for _, n := range []int64{unixNano(t.EndedAt), int64(t.Took), unixNano(t.KeepUntil)} {
		w.times = binary.LittleEndian.AppendUint64(w.times, uint64(n))
	}
	w.index.LastEnded = max(w.index.LastEnded, unixNano(t.EndedAt))
	w.shas = append(w.shas, (b.Commit.SHA + strings.Repeat(" ", shaPrefix))[:shaPrefix]...)
	w.messages = append(append(w.messages, searchable(textOf(b))...), 0)
	w.terms = append(append(w.terms, termsOf(b)...), 0)
	w.addJobs(position, r)
}

func (w *Writer) addRow(b *fsm.Build) {
	author := strings.ToLower(b.Commit.Author)
	if _, ok := w.authorIndex[author]; !ok {
		if w.authorIndex == nil {
			w.authorIndex = make(map[string]int)
		}
		w.authorIndex[author], w.authors = len(w.authors), append(w.authors, author)
	}
	class := storedClassOf(b)
	if b.IsPush() {
		class |= ClassPush
	}
	w.refs = append(w.refs, repoRef{b.Commit.Repo, b.Commit.Ref})
	w.index.rows = append(w.index.rows, row{
		Offset: uint32(b.ID - w.builds[0].ID), Author: uint16(w.authorIndex[author]), Class: class,
		Status: uint8(intern(&w.index.Statuses, b.Status)), Event: uint8(intern(&w.index.Events, b.Commit.Event)),
	})
	w.index.Results = append(w.index.Results, uint8(intern(&w.index.Statuses, b.Result())))
}

// addJobs indexes the outcomes and the blobs of a build's jobs.
func (w *Writer) addJobs(position uint16, r *fsm.BuildRecord) {
	for bundle := range r.Build.Commit.Bundles() {
		w.addBlob(storedBlob{Position: position, Kind: fsm.BlobBundle, At: unixNano(r.Build.EndedAt)}, &bundle)
	}
	var outcomes []int
	for _, j := range r.Jobs {
		last, _ := j.Current()
		intern(&outcomes, intern(&w.index.Outcomes, jobOutcome{Status: j.Status, Node: last.Node}))
		for i := range j.Attempts {
			a := &j.Attempts[i]
			use := storedBlob{Position: position, Kind: fsm.BlobLog, Seq: j.ID.Seq, N: a.N, At: unixNano(a.EndedAt)}
			if a.Log != nil {
				w.addBlob(use, a.Log)
			}
			if a.Artifacts != nil {
				use.Kind, use.At = fsm.BlobArchive, unixNano(a.Artifacts.ExpireAt)
				w.addBlob(use, &a.Artifacts.Archive)
				w.index.LastArtifacts = max(w.index.LastArtifacts, cmp.Or(use.At, math.MaxInt64))
			}
		}
	}
	for _, outcome := range outcomes {
		w.job = binary.LittleEndian.AppendUint16(binary.LittleEndian.AppendUint16(w.job, position), uint16(outcome))
	}
}

func (w *Writer) addBlob(use storedBlob, b *fsm.Blob) {
	use.Digest, use.Size = b.Digest, b.Size
	use.Holders = slices.IndexFunc(w.index.Holders, func(list []fsm.NodeID) bool { return slices.Equal(list, b.Holders) })
	if use.Holders < 0 {
		use.Holders, w.index.Holders = len(w.index.Holders), append(w.index.Holders, b.Holders)
	}
	w.blobs = append(w.blobs, use)
}

// intern returns the index of v in a short table, and appends v if it is missing.
func intern[T comparable](table *[]T, v T) int {
	if i := slices.Index(*table, v); i >= 0 {
		return i
	}
	*table = append(*table, v)
	return len(*table) - 1
}

func (w *Writer) endBlock() {
	if len(w.block) > 0 {
		w.index.Blocks = append(w.index.Blocks, w.write(compressor().EncodeAll(w.block, nil)))
		w.block = w.block[:0]
	}
}

func (w *Writer) write(part []byte) extent {
	at := extent{Offset: int64(len(w.file)), Size: uint32(len(part)), CRC: crc32.Checksum(part, castagnoli)}
	w.file = append(w.file, part...)
	return at
}

// Finish returns the file, and the command that replaces its builds with it. The state from which the builds were
// read had the given number of renames. The writer must have a build, and cannot be used afterwards.
func (w *Writer) Finish(renames int) ([]byte, *fsm.ArchiveBuilds) {
	x := &w.index
	w.endBlock()
	w.indexRefs()
	x.Authors = newDictionary(w.authors)
	x.Rows = must(binary.Append(nil, binary.LittleEndian, x.rows))
	slices.Sort(w.keys)
	for _, entry := range w.keys {
		x.Keys = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint32(x.Keys, uint32(entry>>16)), uint16(entry))
	}
	var grams fsm.Bitmap
	for message := range bytes.SplitSeq(slices.Concat(w.messages, w.terms), []byte{0}) {
		for ; len(message) >= gramSize; message = message[1:] {
			grams.Set(gram(message))
		}
	}
	for chunk := range slices.Chunk(w.times, timesChunk*timesSize) {
		x.Times = append(x.Times, w.write(chunk))
	}
	x.Grams, x.SHAs, x.Messages, x.Jobs = w.write(grams), w.write(w.shas), w.write(w.messages), w.write(w.job)
	x.Terms = w.write(w.terms)
	x.Blobs = w.write(compressor().EncodeAll(must(encoding.Marshal(w.blobs)), nil))
	at := w.write(must(encoding.Marshal(x)))
	file := fmt.Append(must(binary.Append(w.file, binary.LittleEndian, at)), magic)
	digest := sha256.Sum256(file)
	return file, &fsm.ArchiveBuilds{Builds: w.builds, Segment: fsm.Segment{
		Digest: hex.EncodeToString(digest[:]), Size: int64(len(file)), Builds: w.Len(),
		First: w.builds[0].ID, Last: w.builds[w.Len()-1].ID, Renames: renames,
	}}
}

// indexRefs writes the tables of repositories and refs, and links the rows to them.
func (w *Writer) indexRefs() {
	x := &w.index
	order := func(a, b repoRef) int { return cmp.Or(cmp.Compare(a.repo, b.repo), cmp.Compare(a.ref, b.ref)) }
	sorted := slices.Compact(slices.SortedFunc(slices.Values(w.refs), order))
	var repos, refs []string
	for i, r := range sorted {
		if i == 0 || r.repo != sorted[i-1].repo {
			repos, x.RepoRefs = append(repos, r.repo), append(x.RepoRefs, uint16(i))
		}
		refs = append(refs, r.ref)
	}
	x.RepoRefs = append(x.RepoRefs, uint16(len(sorted)))
	x.Repos, x.Refs, x.RepoBuilds = newDictionary(repos), newDictionary(refs), make([]uint16, len(repos))
	for position, r := range w.refs {
		repo, _ := slices.BinarySearch(repos, r.repo)
		ref, _ := slices.BinarySearchFunc(sorted, r, order)
		x.rows[position].Ref = uint16(ref)
		x.RepoBuilds[repo]++
	}
}

func newDictionary(entries []string) dictionary {
	d := dictionary{Text: strings.Join(entries, "")}
	end := 0
	for _, text := range entries {
		end += len(text)
		d.Ends = append(d.Ends, uint32(end))
	}
	return d
}
