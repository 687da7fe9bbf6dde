package bucket

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"gocloud.dev/blob"
	"gocloud.dev/gcerrors"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Errors returned by Bucket.
var (
	// ErrNotFound is returned when the bucket reports that it does not have the blob.
	ErrNotFound = errors.New("not found in the bucket")
	// ErrDown is returned while the bucket is unavailable.
	ErrDown = errors.New("the bucket is unavailable")
	// ErrForeign is returned when the bucket belongs to another cluster, or is not the bucket that was previously at
	// this URL.
	ErrForeign = errors.New("not this cluster's bucket")
)

// Config configures a Bucket.
type Config struct {
	URL string
	// Known is the mark that Claim previously returned for this URL, or zero on first use. If it is set, Open
	// succeeds even while the bucket is down.
	Known Mark
	// Patience is how long an operation may make no progress before it fails. Default: 1 min.
	Patience time.Duration
	// Retry is the initial delay between probes of a failed bucket. It doubles up to one minute. Default: 1 s.
	Retry time.Duration
	Log   *slog.Logger
}

// Mark is an object in the bucket that identifies the bucket and its cluster, independently of the URL used to reach
// it.
type Mark struct {
	ID      string `json:"id"` // 12 hexadecimal digits
	Cluster string `json:"cluster"`
}

// Bucket is an open bucket. It is safe for concurrent use.
type Bucket struct {
	cfg  Config
	addr address
	mark Mark // zero until known; constant after Claim

	mu         sync.Mutex
	client     *blob.Bucket // nil until the driver has opened the bucket
	downErr    error        // why the bucket is down; nil while it is up
	downSince  time.Time    // start of the outage
	nextProbe  time.Time    // when to probe again
	retryDelay time.Duration
	changed    chan struct{} // closed and replaced when the bucket goes down or recovers
}

// Open opens a bucket and probes it by writing, reading, listing and deleting an object. If Config.Known is set, a
// failed probe is not an error, and Run keeps retrying. The error contains no secrets.
func Open(ctx context.Context, cfg Config) (*Bucket, error) {
	addr, err := parse(cfg.URL)
	if err != nil {
		return nil, err
	}
	cfg.Patience = cmp.Or(cfg.Patience, time.Minute)
	cfg.Retry = cmp.Or(cfg.Retry, time.Second)
	b := &Bucket{cfg: cfg, addr: addr, mark: cfg.Known, changed: make(chan struct{})}
	if err := b.probe(ctx); err != nil {
		if cfg.Known.ID == "" || ctx.Err() != nil {
			return nil, errors.Join(err, b.Close())
		}
		b.markDown(err)
	}
	return b, nil
}

// Close releases the driver.
func (b *Bucket) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.client == nil {
		return nil
	}
	return b.client.Close()
}

// String returns the URL without its query.
func (b *Bucket) String() string { return b.addr.display }

// ID returns the ID in the bucket's mark.
func (b *Bucket) ID() string { return b.mark.ID }

// Holder returns the ID that represents the bucket in a blob's list of holders.
func (b *Bucket) Holder() fsm.NodeID { return fsm.BucketHolder(b.mark.ID) }

// Claim marks the bucket as belonging to cluster, or verifies that it does, and returns the mark. If the mark is
// already known, Claim trusts it and does not contact the bucket.
func (b *Bucket) Claim(ctx context.Context, cluster string) (Mark, error) {
	if b.mark.ID == "" {
		mark, err := b.claim(ctx, cluster)
		if err != nil {
			return Mark{}, fmt.Errorf("%s: %w", b, err)
		}
		b.mark = mark
	}
	if b.mark.Cluster != cluster {
		return Mark{}, fmt.Errorf("%s: %w: according to %s it belongs to cluster %s; give each cluster its own bucket or ?prefix=PATH/", b, ErrForeign, markKey, b.mark.Cluster)
	}
	return b.mark, nil
}

// Object keys. A ?prefix= in the URL is prepended to them.
const (
	markKey     = "narwhal/bucket.json"
	probePrefix = "narwhal/probe/"
	blobPrefix  = "narwhal/blobs/"
)

var idPattern = lazyregexp.New(`^[0-9a-f]{12}$`)

// claim reads the mark, and creates it if there is none. If two nodes race, one write wins and both read that mark.
func (b *Bucket) claim(ctx context.Context, cluster string) (mark Mark, err error) {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Patience)
	defer cancel()
	mark, err = b.readMark(ctx)
	if !errors.Is(err, ErrNotFound) {
		return mark, err
	}
	data, err := json.Marshal(Mark{ID: randomHex(6), Cluster: cluster})
	if err != nil {
		return mark, err
	}
	err = b.client.WriteAll(ctx, markKey, data, &blob.WriterOptions{ContentType: "application/json", IfNotExist: true})
	if err != nil && gcerrors.Code(err) != gcerrors.FailedPrecondition {
		return mark, fmt.Errorf("write %s: %w", markKey, b.addr.redact(err))
	}
	return b.readMark(ctx)
}

func (b *Bucket) readMark(ctx context.Context) (mark Mark, err error) {
	data, err := b.client.ReadAll(ctx, markKey)
	if gcerrors.Code(err) == gcerrors.NotFound {
		return mark, ErrNotFound
	}
	if err != nil {
		return mark, fmt.Errorf("read %s: %w", markKey, b.addr.redact(err))
	}
	if err := json.Unmarshal(data, &mark); err != nil || !idPattern.MatchString(mark.ID) || mark.Cluster == "" {
		return mark, fmt.Errorf("%s is not a valid narwhal marker; delete it if this cluster should use the bucket", markKey)
	}
	return mark, nil
}

// probe checks that the bucket supports every operation that narwhal needs.
func (b *Bucket) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, b.cfg.Patience)
	defer cancel()
	client, err := b.openClient(ctx)
	if err != nil {
		return err
	}
	if err := b.checkMark(ctx); err != nil {
		return fmt.Errorf("%s: %w", b, err)
	}
	key, data := probePrefix+randomHex(8), randomHex(8)
	wrap := func(op string, err error) error {
		if err == nil {
			return nil
		}
		return fmt.Errorf("%s: %s: %w", b, op, b.addr.redact(err))
	}
	if err := wrap("write test object", client.WriteAll(ctx, key, []byte(data), &blob.WriterOptions{ContentType: "text/plain"})); err != nil {
		return err
	}
	got, err := client.ReadAll(ctx, key)
	if err == nil && string(got) != data {
		err = errors.New("data differs from what was written")
	}
	if err = wrap("read test object", err); err == nil {
		_, _, err = client.ListPage(ctx, blob.FirstPageToken, 1, &blob.ListOptions{Prefix: probePrefix})
		err = wrap("list objects", err)
	}
	return errors.Join(err, wrap("delete test object", client.Delete(ctx, key)))
}

// checkMark verifies that the bucket still has the known mark. An unmounted file system, for example, looks like an
// empty directory.
func (b *Bucket) checkMark(ctx context.Context) error {
	if b.mark.ID == "" {
		return nil
	}
	mark, err := b.readMark(ctx)
	switch {
	case errors.Is(err, ErrNotFound):
		return fmt.Errorf("%w: %s, which identifies bucket %s, is missing; if the bucket is a file system, check that it is mounted", ErrForeign, markKey, b.mark.ID)
	case err == nil && mark != b.mark:
		return fmt.Errorf("%w: %s names bucket %s of cluster %s, but previously named bucket %s", ErrForeign, markKey,
			mark.ID, mark.Cluster, b.mark.ID)
	}
	return err
}

// notFoundError returns the error for a missing object. It distinguishes a missing blob from a bucket that has
// disappeared.
func (b *Bucket) notFoundError(ctx context.Context) error {
	if err := b.checkMark(ctx); err != nil {
		return fmt.Errorf("%s: %w", b, err)
	}
	return fmt.Errorf("%s: %w", b, ErrNotFound)
}

// openClient returns the driver's bucket, and opens it on first use.
func (b *Bucket) openClient(ctx context.Context) (*blob.Bucket, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.client == nil {
		client, err := blob.OpenBucket(ctx, b.addr.driverURL)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", b, b.addr.redact(err))
		}
		b.client = client
	}
	return b.client, nil
}

func randomHex(bytes int) string {
	text := make([]byte, bytes)
	_, _ = rand.Read(text) // never fails
	return hex.EncodeToString(text)
}
