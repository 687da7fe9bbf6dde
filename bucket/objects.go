package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"path"
	"strings"
	"time"

	"gocloud.dev/blob"
	"gocloud.dev/gcerrors"

	"github.com/codepr/narwhal/fsm"
)

// Object is an object under the blob prefix. It is usually a blob.
type Object struct {
	Key    string
	Kind   fsm.BlobKind // the store, logs or archives; empty if the object is not a blob
	Digest string
	Size   int64 // bytes
	PutAt  time.Time
}

// ObjectOf returns the object that stores a blob, for PutAt and Delete.
func ObjectOf(kind fsm.BlobKind, digest string) Object {
	return Object{Key: key(kind, digest), Kind: kind.Store(), Digest: digest}
}

func key(kind fsm.BlobKind, digest string) string {
	return blobPrefix + path.Join(string(kind.Store()), digest[:2], digest)
}

// parseKey is the inverse of key.
func parseKey(k string) (kind fsm.BlobKind, digest string, ok bool) {
	parts := strings.Split(strings.TrimPrefix(k, blobPrefix), "/")
	if len(parts) != 3 || len(parts[2]) != 64 || key(fsm.BlobKind(parts[0]), parts[2]) != k {
		return "", "", false
	}
	return fsm.BlobKind(parts[0]), parts[2], true
}

// errStalled is the cancellation cause of a transfer that makes no progress.
var errStalled = errors.New("no progress")

// partSize is the size of one part of a multipart upload, in bytes. It is also the memory used by an upload.
const partSize = 5 << 20

// Put uploads r as the given blob. An existing object is overwritten, which resets its age and so protects it from
// the next sweep.
func (b *Bucket) Put(ctx context.Context, kind fsm.BlobKind, digest string, r io.Reader) error {
	if err := b.checkUp(); err != nil {
		return err
	}
	t := b.startTransfer(ctx)
	defer t.end()
	if b.addr.isDir {
		if err := b.checkMark(t.ctx); err != nil { // otherwise the driver would recreate a missing directory
			err = fmt.Errorf("upload blob %s to %s: %w", digest, b, err)
			b.recordResult(ctx, err)
			return err
		}
	}
	err := b.client.Upload(t.ctx, key(kind, digest), &uploadSource{r, t}, &blob.WriterOptions{
		ContentType: "application/octet-stream", BufferSize: partSize, MaxConcurrency: 1,
	})
	if err != nil {
		err = fmt.Errorf("upload blob %s to %s: %w", digest, b, t.explain(b.addr.redact(err)))
		b.recordResult(ctx, err)
	}
	return err
}

// Get opens a blob for reading, or returns ErrNotFound. It does not verify the digest.
func (b *Bucket) Get(ctx context.Context, kind fsm.BlobKind, digest string) (io.ReadCloser, error) {
	if err := b.checkUp(); err != nil {
		return nil, err
	}
	t := b.startTransfer(ctx)
	r, err := b.client.NewReader(t.ctx, key(kind, digest), nil)
	if err != nil {
		defer t.end()
		if gcerrors.Code(err) == gcerrors.NotFound {
			err = b.notFoundError(t.ctx)
		} else {
			err = fmt.Errorf("read from %s: %w", b, t.explain(b.addr.redact(err)))
		}
		b.recordResult(ctx, err)
		return nil, err
	}
	return b.newObjectReader(ctx, r, t), nil
}

// objectReader reads an object from the bucket. The transfer's timeout runs only during a read, because a slow caller
// is not a fault of the bucket.
type objectReader struct {
	b      *Bucket
	caller context.Context
	r      io.ReadCloser
	t      *transfer
}

func (b *Bucket) newObjectReader(caller context.Context, r io.ReadCloser, t *transfer) *objectReader {
	t.suspend()
	return &objectReader{b: b, caller: caller, r: r, t: t}
}

func (r *objectReader) Read(p []byte) (int, error) {
	r.t.progress()
	n, err := r.r.Read(p)
	r.t.suspend()
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("read from %s: %w", r.b, r.t.explain(r.b.addr.redact(err)))
		r.b.recordResult(r.caller, err)
	}
	return n, err
}

func (r *objectReader) Close() error {
	defer r.t.end()
	return r.r.Close()
}

// Delete deletes an object. A missing object is not an error.
func (b *Bucket) Delete(ctx context.Context, o Object) error {
	if err := b.checkUp(); err != nil {
		return err
	}
	t := b.startTransfer(ctx)
	defer t.end()
	err := b.client.Delete(t.ctx, o.Key)
	if err == nil || gcerrors.Code(err) == gcerrors.NotFound {
		return nil
	}
	err = fmt.Errorf("delete %s from %s: %w", o.Key, b, t.explain(b.addr.redact(err)))
	b.recordResult(ctx, err)
	return err
}

// Has reports whether a blob is in the bucket.
func (b *Bucket) Has(ctx context.Context, kind fsm.BlobKind, digest string) (bool, error) {
	_, err := b.PutAt(ctx, ObjectOf(kind, digest))
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// PutAt returns the time of an object's last upload, or ErrNotFound.
func (b *Bucket) PutAt(ctx context.Context, o Object) (time.Time, error) {
	if err := b.checkUp(); err != nil {
		return time.Time{}, err
	}
	t := b.startTransfer(ctx)
	defer t.end()
	a, err := b.client.Attributes(t.ctx, o.Key)
	switch {
	case err == nil:
		return a.ModTime, nil
	case gcerrors.Code(err) == gcerrors.NotFound:
		return time.Time{}, fmt.Errorf("%s in %s: %w", o.Key, b, ErrNotFound)
	}
	err = fmt.Errorf("stat %s in %s: %w", o.Key, b, t.explain(b.addr.redact(err)))
	b.recordResult(ctx, err)
	return time.Time{}, err
}

// List yields all objects under the blob prefix. An error ends the sequence.
func (b *Bucket) List(ctx context.Context) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		if err := b.checkUp(); err != nil {
			yield(Object{}, err)
			return
		}
		t := b.startTransfer(ctx)
		defer t.end()
		for it := b.client.List(&blob.ListOptions{Prefix: blobPrefix}); ; {
			o, err := it.Next(t.ctx)
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				err = fmt.Errorf("list %s: %w", b, t.explain(b.addr.redact(err)))
				b.recordResult(ctx, err)
				yield(Object{}, err)
				return
			}
			t.suspend()
			found := Object{Key: o.Key, Size: o.Size, PutAt: o.ModTime}
			if kind, digest, ok := parseKey(o.Key); ok {
				found.Kind, found.Digest = kind, digest
			}
			if !yield(found, nil) {
				return
			}
			t.progress()
		}
	}
}

// transfer is a bucket operation that is canceled if it makes no progress for Config.Patience.
type transfer struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	timer   *time.Timer
	timeout time.Duration
}

func (b *Bucket) startTransfer(ctx context.Context) *transfer {
	ctx, cancel := context.WithCancelCause(ctx)
	return &transfer{ctx, cancel, time.AfterFunc(b.cfg.Patience, func() { cancel(errStalled) }), b.cfg.Patience}
}

// progress restarts the timeout.
func (t *transfer) progress() { t.timer.Reset(t.timeout) }

// suspend stops the timeout until the next call of progress.
func (t *transfer) suspend() { t.timer.Stop() }

func (t *transfer) end() {
	t.timer.Stop()
	t.cancel(nil)
}

// explain replaces err with errStalled if the transfer was canceled for lack of progress.
func (t *transfer) explain(err error) error {
	if errors.Is(context.Cause(t.ctx), errStalled) {
		return fmt.Errorf("%w for %s", errStalled, t.timeout)
	}
	return err
}

// uploadSource reads the data of an upload. It suspends the transfer's timeout during a read, because a slow source is
// not a fault of the bucket.
type uploadSource struct {
	r io.Reader
	t *transfer
}

func (r *uploadSource) Read(p []byte) (int, error) {
	r.t.suspend()
	n, err := r.r.Read(p)
	r.t.progress()
	if err != nil && !errors.Is(err, io.EOF) {
		r.t.cancel(err) // otherwise the driver for directories stores the part that it has read
	}
	return n, err
}
