package imageshare

// This file reads the output of `docker save`. Docker 20.10 stores layers as ID/layer.tar, with symbolic links for
// repeated ones. Docker 25 and later use blobs/sha256/DIGEST. All versions list the paths in manifest.json.

import (
	"archive/tar"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"
)

const (
	manifestFile = "manifest.json"
	blobDir      = "blobs/sha256/"
)

// archiveManifest is an element of manifestFile.
type archiveManifest struct {
	Config string   `json:"Config"`
	Layers []string `json:"Layers"`
}

// blob is a layer, a configuration or a manifest in a saved image.
type blob struct {
	name         string // in blobDir
	offset, size int64
	layer        int // the highest position at which it is a layer, from 1; 0 if it is not a layer
}

func isDigest(s string) bool {
	hex, ok := strings.CutPrefix(s, "sha256:")
	return ok && len(hex) == 64 && strings.Trim(hex, "0123456789abcdef") == ""
}

func blobPath(digest string) string { return blobDir + strings.TrimPrefix(digest, "sha256:") }

func fileHeader(name string, size int64) *tar.Header {
	return &tar.Header{Typeflag: tar.TypeReg, Name: name, Size: size, Mode: 0o644}
}

// findBlobs locates the blobs of a saved image, whose ID and uncompressed layers are given.
func findBlobs(saved *io.SectionReader, kind Kind, id string, layers []string) ([]blob, error) {
	files, err := listFiles(saved)
	if err != nil {
		return nil, fmt.Errorf("read saved image: %w", err)
	}
	var manifests []archiveManifest
	listed := files[manifestFile]
	if err := json.NewDecoder(io.NewSectionReader(saved, listed.offset, listed.size)).Decode(&manifests); err != nil {
		return nil, fmt.Errorf("read %s of saved image: %w", manifestFile, err)
	}
	if len(manifests) != 1 || len(manifests[0].Layers) != len(layers) {
		return nil, fmt.Errorf("%s of the saved image does not describe one image with %d layers", manifestFile, len(layers))
	}
	blobs := make(map[string]blob)
	add := func(name, source string, layer int) {
		if file, ok := files[source]; ok { // if it is missing, the receiver's load fails or its pull downloads it
			blobs[name] = blob{name, file.offset, file.size, layer}
		}
	}
	if kind.Containerd { // the blobs are those of the registry
		for name := range files {
			if strings.HasPrefix(name, blobDir) {
				add(name, name, 0)
			}
		}
		for i, name := range manifests[0].Layers {
			add(name, name, i+1)
		}
	} else {
		add(blobPath(id), manifests[0].Config, 0)
		for i, source := range manifests[0].Layers {
			add(blobPath(layers[i]), source, i+1)
		}
	}
	return slices.Collect(maps.Values(blobs)), nil
}

// listFiles returns the positions of an archive's files, by path. A symbolic link has the position of its target.
func listFiles(saved *io.SectionReader) (map[string]blob, error) {
	files, links := make(map[string]blob), make(map[string]string)
	for entries := tar.NewReader(saved); ; {
		header, err := entries.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		switch name := path.Clean(header.Name); header.Typeflag {
		case tar.TypeReg:
			offset, _ := saved.Seek(0, io.SeekCurrent) // cannot fail
			files[name] = blob{offset: offset, size: header.Size}
		case tar.TypeSymlink:
			links[name] = path.Join(path.Dir(name), header.Linkname)
		}
	}
	for name, target := range links {
		if file, ok := files[target]; ok {
			files[name] = file
		}
	}
	return files, nil
}

// sendBlobs writes a compressed tar archive of the blobs, without the lowest skip layers.
func sendBlobs(w io.Writer, saved io.ReaderAt, blobs []blob, skip int) error {
	compressed, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}
	out := tar.NewWriter(compressed)
	for _, b := range blobs {
		if b.layer > 0 && b.layer <= skip {
			continue
		}
		if err := out.WriteHeader(fileHeader(b.name, b.size)); err != nil {
			return err
		}
		if _, err := io.Copy(out, io.NewSectionReader(saved, b.offset, b.size)); err != nil {
			return err
		}
	}
	return errors.Join(out.Close(), compressed.Close())
}
