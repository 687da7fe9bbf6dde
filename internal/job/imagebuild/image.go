package imagebuild

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// image returns the image whose manifest is in a file.
func (s *store) image(file string) (*storedImage, error) {
	raw, err := s.readJSON(file)
	if err != nil {
		return nil, err
	}
	manifest, err := v1.ParseManifest(bytes.NewReader(raw))
	if err != nil {
		return nil, err
	}
	return &storedImage{store: s, raw: raw, manifest: manifest}, nil
}

// storedImage implements partial.CompressedImageCore.
type storedImage struct {
	store    *store
	raw      []byte
	manifest *v1.Manifest
}

func (i *storedImage) RawManifest() ([]byte, error)        { return i.raw, nil }
func (i *storedImage) MediaType() (types.MediaType, error) { return i.mediaType(), nil }

// mediaType returns the manifest's media type, which only an OCI manifest may omit.
func (i *storedImage) mediaType() types.MediaType {
	return cmp.Or(i.manifest.MediaType, types.OCIManifestSchema1)
}

func (i *storedImage) blobs() []v1.Descriptor {
	return append([]v1.Descriptor{i.manifest.Config}, i.manifest.Layers...)
}

// lastInstruction returns the last entry of the image's history, or "" if it cannot be read.
func (i *storedImage) lastInstruction() string {
	raw, _ := i.RawConfigFile() // parsing then fails
	config, err := v1.ParseConfigFile(bytes.NewReader(raw))
	if err != nil || len(config.History) == 0 {
		return ""
	}
	return config.History[len(config.History)-1].CreatedBy
}

func (i *storedImage) RawConfigFile() ([]byte, error) {
	return i.store.readJSON(blobFile(i.manifest.Config.Digest.String()))
}

func (i *storedImage) LayerByDigest(digest v1.Hash) (partial.CompressedLayer, error) {
	for _, blob := range i.blobs() {
		if blob.Digest == digest {
			return &storedBlob{i.store, blob}, nil
		}
	}
	return nil, fmt.Errorf("the image has no blob %s", digest)
}

// storedBlob implements partial.CompressedLayer.
type storedBlob struct {
	store      *store
	descriptor v1.Descriptor
}

func (b *storedBlob) Digest() (v1.Hash, error)            { return b.descriptor.Digest, nil }
func (b *storedBlob) Size() (int64, error)                { return b.descriptor.Size, nil }
func (b *storedBlob) MediaType() (types.MediaType, error) { return b.descriptor.MediaType, nil }

func (b *storedBlob) Compressed() (io.ReadCloser, error) {
	return b.store.open(blobFile(b.descriptor.Digest.String()), os.O_RDONLY)
}

// manifest is an image or a manifest list.
type manifest interface {
	RawManifest() ([]byte, error)
	Digest() (v1.Hash, error)
}

// join returns the only image, or a manifest list of all. images[i] was built for platforms[i], if there are platforms.
func join(images []v1.Image, platforms []string) (manifest, error) {
	list := mutate.IndexMediaType(empty.Index, types.DockerManifestList)
	for i, text := range platforms {
		platform, err := v1.ParsePlatform(text)
		if err != nil {
			return nil, err
		}
		config, err := images[i].ConfigFile()
		if err != nil {
			return nil, fmt.Errorf("read the image for %s: %w", text, err)
		}
		if config.Architecture != platform.Architecture {
			return nil, configErrorf("the image for %s has the architecture %s; "+
				"use a base image that supports it, and start the last stage with FROM --platform=$TARGETPLATFORM",
				text, config.Architecture)
		}
		list = mutate.AppendManifests(list, mutate.IndexAddendum{Add: images[i], Descriptor: v1.Descriptor{Platform: platform}})
	}
	if len(images) == 1 {
		return images[0], nil
	}
	return list, nil
}
