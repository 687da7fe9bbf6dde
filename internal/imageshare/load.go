package imageshare

import (
	"archive/tar"
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/klauspost/compress/zstd"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/engineclient"
)

// maxInspected limits the local images that are searched for layers which need no copy. The newest come first.
const maxInspected = 200

// copyFrom loads an offered image into the engine, without a name.
func (f *fetch) copyFrom(ctx context.Context, node fsm.NodeID, o *offer) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout(o.Size))
	defer cancel()
	if _, err := f.cfg.Engine.ImageInspect(ctx, o.ID); !errdefs.IsNotFound(err) {
		return err // nil if the engine has the image under another name
	}
	skip, err := f.presentLayers(ctx, o.Layers)
	if err != nil {
		return err
	}
	f.Report(fmt.Sprintf("copying %d of the %d layers of %s from node %s",
		len(o.Layers)-skip, len(o.Layers), f.Name, f.nodes[node]))
	body, err := f.cfg.Peers.Get(ctx, node, blobsRoute+"?"+url.Values{"id": {o.ID}, "skip": {strconv.Itoa(skip)}}.Encode())
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }()
	undo, err := f.BeforeLoad(o.ID)
	if err != nil {
		return err
	}
	if err := f.load(ctx, &progressReader{Reader: body, report: f.Report, last: time.Now()}, o); err != nil {
		undo()
		return err
	}
	return nil
}

// presentLayers returns how many of the lowest layers the engine already has. A layer can be reused only on top of
// the same lower layers.
func (f *fetch) presentLayers(ctx context.Context, layers []string) (most int, err error) {
	images, err := f.cfg.Engine.ImageList(ctx, client.ImageListOptions{})
	if err != nil {
		return 0, fmt.Errorf("list images: %w", err)
	}
	for _, summary := range images.Items[:min(len(images.Items), maxInspected)] {
		found, err := f.cfg.Engine.ImageInspect(ctx, summary.ID)
		if err != nil {
			continue // it may have been removed
		}
		n, own := 0, found.RootFS.Layers
		for n < min(len(layers), len(own)) && layers[n] == own[n] {
			n++
		}
		most = max(most, n)
	}
	return most, nil
}

// load passes the blobs from another node to the engine.
func (f *fetch) load(ctx context.Context, blobs io.Reader, o *offer) error {
	index, err := f.indexFiles(o)
	if err != nil {
		return err
	}
	archive, w := io.Pipe()
	var writer errgroup.Group
	writer.Go(func() error {
		err := writeArchive(w, blobs, index)
		w.CloseWithError(err)
		return err
	})
	loadErr := loadArchive(ctx, f.cfg.Engine, archive)
	_ = archive.Close()
	if err := writer.Wait(); err != nil && !errors.Is(err, io.ErrClosedPipe) {
		return err
	}
	if loadErr == nil {
		_, loadErr = f.cfg.Engine.ImageInspect(ctx, o.ID)
	}
	if loadErr != nil {
		return fmt.Errorf("load image: %w", loadErr)
	}
	return nil
}

// indexFiles returns the files, by name, that tell the engine which image the blobs form. The receiver writes them, so
// an archive cannot carry tags. The engine does not look for the blob of a layer that it already has.
func (f *fetch) indexFiles(o *offer) (map[string][]byte, error) {
	if f.kind.Containerd {
		descriptor := f.resolved.Descriptor
		if o.ID != descriptor.Digest.String() {
			return nil, fmt.Errorf("the image's ID %s is not its digest %s", o.ID, descriptor.Digest)
		}
		entry, err := json.Marshal(descriptor)
		return map[string][]byte{
			"oci-layout": []byte(`{"imageLayoutVersion":"1.0.0"}`),
			"index.json": fmt.Appendf(nil, `{"schemaVersion":2,"manifests":[%s]}`, entry),
		}, err
	}
	manifest := archiveManifest{Config: blobPath(o.ID)}
	for _, layer := range o.Layers {
		manifest.Layers = append(manifest.Layers, blobPath(layer))
	}
	data, err := json.Marshal([]archiveManifest{manifest})
	return map[string][]byte{manifestFile: data}, err
}

// writeArchive writes an archive for the engine. The index files come last, so the engine adds no image unless every
// blob has matched its digest.
func writeArchive(w io.Writer, blobs io.Reader, index map[string][]byte) error {
	decompressed, err := zstd.NewReader(blobs, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer decompressed.Close()
	in, out := tar.NewReader(decompressed), tar.NewWriter(w)
	for {
		header, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = copyBlob(out, in, header)
		}
		if err != nil {
			return fmt.Errorf("receive image: %w", err)
		}
	}
	for name, data := range index {
		if err := out.WriteHeader(fileHeader(name, int64(len(data)))); err != nil {
			return err
		}
		if _, err := out.Write(data); err != nil {
			return err
		}
	}
	return out.Close()
}

// copyBlob copies one archive entry, which must be named after its digest.
func copyBlob(out *tar.Writer, in io.Reader, header *tar.Header) error {
	want, isBlob := strings.CutPrefix(header.Name, blobDir)
	if !isBlob || !isDigest("sha256:"+want) {
		return fmt.Errorf("unexpected file %q", header.Name)
	}
	if err := out.WriteHeader(fileHeader(header.Name, header.Size)); err != nil {
		return err
	}
	hash := sha256.New()
	if _, err := io.Copy(io.MultiWriter(out, hash), in); err != nil {
		return err
	}
	if got := fmt.Sprintf("%x", hash.Sum(nil)); got != want {
		return fmt.Errorf("blob sha256:%s has the wrong digest sha256:%s", want, got)
	}
	return nil
}

// loadArchive sends an archive to the engine. The engine reports most errors in the body of a successful response.
func loadArchive(ctx context.Context, engine *client.Client, archive io.Reader) error {
	response, err := engine.ImageLoad(ctx, archive, client.ImageLoadWithQuiet(true))
	if err != nil {
		return err
	}
	defer func() { _ = response.Close() }()

	body := bufio.NewReader(response)
	first, err := body.Peek(1)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if string(first) == "{" { // the client does not report the content type
		return engineclient.ReadMessages(body, func(engineclient.Message) {})
	}

	_, err = io.Copy(io.Discard, body)
	return err
}

// progressReader reports the bytes that were read, at most once a second.
type progressReader struct {
	io.Reader
	report func(string)
	last   time.Time
	total  int64
}

// Read implements io.Reader.
func (r *progressReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.total += int64(n)
	if time.Since(r.last) >= time.Second {
		r.last = time.Now()
		r.report("copying: " + display.Bytes(r.total))
	}
	return n, err
}
