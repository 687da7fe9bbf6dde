package imagebuild

import (
	"bytes"
	"cmp"
	"encoding/json"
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
	config   []byte // nil unless it differs from the stored one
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
	if i.config != nil {
		return i.config, nil
	}
	return i.store.readJSON(blobFile(i.manifest.Config.Digest.String()))
}

// addLabels changes the image in memory. The flag --label of later versions of buildah expands $NAME in a value.
func (i *storedImage) addLabels(labels map[string]string) error {
	if len(labels) == 0 {
		return nil
	}
	config, err := i.RawConfigFile()
	if err != nil {
		return err
	}
	for key, value := range labels {
		if config, err = setJSON(config, value, "config", "Labels", key); err != nil {
			return fmt.Errorf("add the label %s: %w", key, err)
		}
	}
	descriptor := &i.manifest.Config
	if descriptor.Digest, descriptor.Size, err = v1.SHA256(bytes.NewReader(config)); err != nil {
		return err
	}
	i.config = config
	i.raw, err = json.Marshal(i.manifest)
	return err
}

// annotate changes the image in memory, unless annotations is nil. Only the OCI format has annotations. The
// configuration keeps the fields that only Docker defines.
func (i *storedImage) annotate(annotations map[string]string) (err error) {
	if annotations == nil {
		return nil
	}
	m := i.manifest
	m.MediaType, m.Config.MediaType, m.Annotations = types.OCIManifestSchema1, types.OCIConfigJSON, annotations
	for k, layer := range m.Layers {
		if layer.MediaType == types.DockerLayer {
			m.Layers[k].MediaType = types.OCILayer
		}
	}
	i.raw, err = json.Marshal(m)
	return err
}

// setJSON sets a string in nested objects, which it creates if necessary. Unlike v1.ConfigFile, it keeps all fields.
func setJSON(data []byte, value string, keys ...string) (_ []byte, err error) {
	if len(keys) == 0 {
		return json.Marshal(value)
	}
	object := make(map[string]json.RawMessage)
	if len(data) > 0 && string(data) != "null" {
		if err := json.Unmarshal(data, &object); err != nil {
			return nil, err
		}
	}
	if object[keys[0]], err = setJSON(object[keys[0]], value, keys[1:]...); err != nil {
		return nil, err
	}
	return json.Marshal(object)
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
func join(images []v1.Image, platforms []string, annotations map[string]string) (manifest, error) {
	list := mutate.IndexMediaType(empty.Index, types.DockerManifestList)
	if kind, _ := images[0].MediaType(); kind == types.OCIManifestSchema1 { // a stored image knows its type
		list = mutate.Annotations(empty.Index, annotations).(v1.ImageIndex)
	}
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
