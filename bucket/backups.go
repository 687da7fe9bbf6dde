package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"gocloud.dev/blob"
	"gocloud.dev/gcerrors"

	"github.com/codepr/narwhal/internal/backup/destination"
)

const (
	// backupPrefix is outside blobPrefix, so the sweep never lists a backup.
	backupPrefix = "narwhal/backups/"
	// backupPartSize allows a backup of 312 GiB, because S3 accepts 10,000 parts.
	backupPartSize = 32 << 20
)

// OpenBackups opens the scheduled backups in the bucket at url. Unlike Open it writes nothing, so read access is enough
// for a restore. It uses its own connection, so a failed backup does not stop the uploads of blobs.
func OpenBackups(ctx context.Context, url string) (destination.Store, error) {
	addr, err := parse(url)
	if err != nil {
		return nil, err
	}
	cfg := Config{Patience: time.Minute, Log: slog.New(slog.DiscardHandler)}
	b := &Bucket{cfg: cfg, addr: addr, changed: make(chan struct{})}
	if _, err := b.openClient(ctx); err != nil {
		return nil, err
	}
	return backups{b}, nil
}

type backups struct{ b *Bucket }

func (s backups) String() string { return s.b.String() }

func (s backups) Close() error { return s.b.Close() }

// describe returns the error of an operation, or nil.
func (s backups) describe(t *transfer, operation string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s in %s: %w", operation, s, t.explain(s.b.addr.redact(err)))
}

func (s backups) Put(ctx context.Context, name string, r io.Reader) error {
	t := s.b.startTransfer(ctx)
	defer t.end()
	_, err := s.b.readMark(t.ctx)
	if errors.Is(err, ErrNotFound) {
		err = fmt.Errorf("%s is missing; if the bucket is a file system, check that it is mounted", markKey)
	}
	if err == nil {
		err = s.b.client.Upload(t.ctx, backupPrefix+name, &uploadSource{r, t}, &blob.WriterOptions{
			ContentType: "application/octet-stream", BufferSize: backupPartSize, MaxConcurrency: 1,
		})
	}
	return s.describe(t, "store "+name, err)
}

func (s backups) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	t := s.b.startTransfer(ctx)
	r, err := s.b.client.NewReader(t.ctx, backupPrefix+name, nil)
	if err != nil {
		defer t.end()
		return nil, s.describe(t, "open "+name, err)
	}
	return s.b.newObjectReader(ctx, r, t), nil
}

func (s backups) List(ctx context.Context) (files []destination.File, err error) {
	t := s.b.startTransfer(ctx)
	defer t.end()
	for it := s.b.client.List(&blob.ListOptions{Prefix: backupPrefix}); ; t.progress() {
		o, err := it.Next(t.ctx)
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		if err != nil {
			return nil, s.describe(t, "list the backups", err)
		}
		files = append(files, destination.File{Name: strings.TrimPrefix(o.Key, backupPrefix), Size: o.Size})
	}
}

func (s backups) Delete(ctx context.Context, name string) error {
	t := s.b.startTransfer(ctx)
	defer t.end()
	err := s.b.client.Delete(t.ctx, backupPrefix+name)
	if gcerrors.Code(err) == gcerrors.NotFound {
		return nil
	}
	return s.describe(t, "delete "+name, err)
}
