// Package jobpath finds the files in an archive that work only in the directory of the job that has saved them. With
// the process executor, each job has another directory. The scripts of a Python environment, for example, name their
// interpreter by its absolute path.
//
// Invariant: a file that only mentions the directory, such as a log or an object file, is not reported. Start reading
// at Find.
package jobpath

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/codepr/narwhal/archive"
)

// CheckCache returns an error if the cache in file would break another job. dir is as for Find.
func CheckCache(file, dir string) error {
	name, err := Find(file, dir)
	if name == "" {
		return err
	}

	return fmt.Errorf("%s contains this job's path, which other jobs of the process executor do not have; "+
		"cache the downloads instead of the installed files, or run the job on a node with Docker", name)
}

// Find returns the first entry of a compressed tar archive that depends on the absolute path dir, or "". Data in another
// format has none.
func Find(file, dir string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", err
	}
	defer f.Close()

	return findEntry(bufio.NewReader(f), dir+"/"), nil
}

func findEntry(compressed *bufio.Reader, dir string) string {
	content, err := decompress(compressed)
	if err != nil {
		return ""
	}
	defer content.Close()

	files, start := tar.NewReader(content), make([]byte, 4<<10)
	for {
		header, err := files.Next()
		if err != nil {
			return ""
		}

		n, _ := io.ReadFull(files, start) // most files are shorter
		if strings.HasPrefix(header.Linkname, dir) || usesPaths(header.Name, start[:n]) && bytes.Contains(start[:n], []byte(dir)) {
			return header.Name
		}
	}
}

// usesPaths reports whether a file fails if a path at its start is wrong.
func usesPaths(name string, start []byte) bool {
	name = "/" + name

	switch {
	case strings.Contains(name, "/node_modules/.bin/"): // pnpm's scripts only add the path to NODE_PATH
		return false
	case strings.HasSuffix(name, "/bin/activate"), strings.HasSuffix(name, "/CMakeCache.txt"):
		return true
	}
	return bytes.HasPrefix(start, []byte("#!"))
}

// decompress reads gzip or zstd, which may follow archive.CacheMarker.
func decompress(r *bufio.Reader) (io.ReadCloser, error) {
	if marker, _ := r.Peek(len(archive.CacheMarker)); string(marker) == archive.CacheMarker {
		_, _ = r.Discard(len(marker)) // these bytes are in the buffer
	}
	if magic, _ := r.Peek(2); string(magic) == "\x1f\x8b" {
		return gzip.NewReader(r)
	}

	const maxWindow = 1 << 30 // older clients pass --long=30
	z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		return nil, err
	}
	return z.IOReadCloser(), nil
}
