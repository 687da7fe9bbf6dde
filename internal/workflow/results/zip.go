package results

// This file converts between the clients' zip files and narwhal's archives.

import (
	"archive/zip"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"net/http"
	"os"
	"strings"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// unzip adds the files of a zip file. As on GitHub, a symbolic link becomes a regular file.
func unzip(path string, add addFile) error {
	z, err := zip.OpenReader(path)
	if err != nil {
		return errorf(http.StatusBadRequest, "the artifact is not a zip file: %v", err)
	}
	defer func() { _ = z.Close() }()
	last := make(map[string]*zip.File)
	for _, f := range z.File {
		last[f.Name] = f
	}
	for _, f := range z.File {
		if last[f.Name] != f {
			continue
		}
		if err := addZipEntry(f, add); err != nil {
			return err
		}
	}
	return nil
}

func addZipEntry(f *zip.File, add addFile) error {
	e := archive.Entry{Path: strings.TrimSuffix(f.Name, "/"), ModTime: f.Modified}
	if f.Mode().IsDir() {
		e.Mode = fs.ModeDir | 0o755
		return add(e, strings.NewReader(""))
	}
	e.Mode, e.Size = FileMode(f.Mode()), int64(min(f.UncompressedSize64, math.MaxInt64))
	content, err := f.Open()
	if err == nil {
		err = errors.Join(add(e, content), content.Close())
	}
	if errors.Is(err, zip.ErrChecksum) || errors.Is(err, zip.ErrFormat) || errors.Is(err, zip.ErrAlgorithm) {
		return errorf(http.StatusBadRequest, "the artifact's file %.200q is damaged: %v", f.Name, err)
	}
	return err
}

// FileMode returns the mode that an uploaded file has in its artifact.
func FileMode(mode fs.FileMode) fs.FileMode { return mode&0o755 | 0o600 }

// zipFile is an artifact as a zip file without compression, so that each file is also a section of it.
type zipFile struct {
	whole download
	files []zippedFile // without directories
}

// asUploaded returns the zip file, or its only file if the upload had no zip archive around it.
func (z *zipFile) asUploaded(a channel.Artifact) download {
	if a.MediaType == "" || len(z.files) != 1 {
		return z.whole
	}

	d := z.files[0].download
	d.mediaType = a.MediaType
	d.name = a.Name
	return d
}

type zippedFile struct {
	name string
	download
}

// Values in the header of a zip entry.
const (
	zipVersion    = 20
	zipUTF8       = 0x800
	zipDescriptor = 0x8 // the size follows the data
)

// writeZip writes one artifact of an archive as a zip file. It reads the archive twice, because the clients unzip a
// stream, and therefore need the size and the checksum before each file.
func writeZip(ctx context.Context, files *scratch, from, name string, observer FileObserver) (*zipFile, error) {
	var sums []uint32
	err := eachFile(ctx, from, name, func(e archive.Entry, content io.Reader) error {
		sum := crc32.NewIEEE()
		_, err := io.Copy(sum, observer.wrap(e, content))
		sums = append(sums, sum.Sum32())
		return err
	})
	if err != nil {
		return nil, err
	}
	path, size, err := files.write(func(w io.Writer) error {
		z := zip.NewWriter(w)
		err := eachFile(ctx, from, name, func(e archive.Entry, content io.Reader) error {
			out, err := z.CreateRaw(zipHeader(e, sums[0]))
			if err == nil {
				_, err = io.Copy(out, content)
			}
			sums = sums[1:]
			return err
		})
		return errors.Join(err, z.Close())
	})
	if err != nil {
		return nil, err
	}
	return indexZip(download{path: path, size: size, mediaType: zipType, name: name + ".zip"})
}

const zipType = "application/zip"

func zipHeader(e archive.Entry, sum uint32) *zip.FileHeader {
	h := &zip.FileHeader{
		Name: e.Path, Flags: zipUTF8, ReaderVersion: zipVersion, CRC32: sum,
		CompressedSize64: uint64(e.Size), UncompressedSize64: uint64(e.Size),
	}
	h.SetMode(e.Mode)
	h.SetModTime(e.ModTime) //nolint:staticcheck // CreateRaw ignores the field Modified
	if e.Mode.IsDir() {
		h.Name += "/"
	}
	if e.Size >= math.MaxUint32 {
		h.Flags |= zipDescriptor
	}
	return h
}

// eachFile visits the entries of one artifact in an archive, with paths relative to the artifact.
func eachFile(ctx context.Context, path, name string, visit addFile) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return archive.Each(ctx, f, archive.Limits{}, func(e archive.Entry, content io.Reader) error {
		_, rel, ok := strings.Cut(e.Path, "/") // beside a job's "artifacts", the directory can have another name
		if !ok || !e.In([]string{name}) {
			return nil
		}
		e.Path = rel
		return visit(e, content)
	})
}

func indexZip(whole download) (*zipFile, error) {
	z, err := zip.OpenReader(whole.path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = z.Close() }()
	index := &zipFile{whole: whole}
	for _, f := range z.File {
		offset, err := f.DataOffset()
		if err != nil {
			return nil, err
		}
		if !f.Mode().IsDir() {
			section := download{path: whole.path, offset: offset, size: int64(f.UncompressedSize64)}
			index.files = append(index.files, zippedFile{f.Name, section})
		}
	}
	return index, nil
}
