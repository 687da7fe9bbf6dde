package bucket

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/s3test"
)

func open(t *testing.T, cfg Config) *Bucket {
	t.Helper()
	cfg.Log = slog.New(slog.DiscardHandler)
	b, err := Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	return b
}

func openAndClaim(t *testing.T, cfg Config, cluster string) *Bucket {
	t.Helper()
	b := open(t, cfg)
	if _, err := b.Claim(t.Context(), cluster); err != nil {
		t.Fatal(err)
	}
	return b
}

func digestOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

func put(t *testing.T, b *Bucket, kind fsm.BlobKind, data []byte) string {
	t.Helper()
	digest := digestOf(data)
	if err := b.Put(t.Context(), kind, digest, bytes.NewReader(data)); err != nil {
		t.Fatal(err)
	}
	return digest
}

func get(b *Bucket, kind fsm.BlobKind, digest string) ([]byte, error) {
	r, err := b.Get(context.Background(), kind, digest)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(r)
	return data, errors.Join(err, r.Close())
}

func keys(t *testing.T, b *Bucket) (keys []string) {
	t.Helper()
	for o, err := range b.List(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, o.Key)
	}
	return keys
}

// newS3 starts a fake S3 server and sets its credentials in the environment.
func newS3(t *testing.T, bucket string) *s3test.Server {
	t.Helper()
	for _, v := range s3test.Environment() {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
	return s3test.New(t, bucket)
}

// TestDrivers runs the same checks on every driver that can be tested locally.
func TestDrivers(t *testing.T) {
	for name, url := range map[string]func(t *testing.T) string{
		"file": func(t *testing.T) string { return "file://" + t.TempDir() },
		"s3":   func(t *testing.T) string { return newS3(t, "builds").URL },
	} {
		t.Run(name, func(t *testing.T) { testDriver(t, url(t)) })
	}
}

func testDriver(t *testing.T, url string) {
	b := openAndClaim(t, Config{URL: url}, "c1")
	reopened := openAndClaim(t, Config{URL: url}, "c1")
	if b.Holder() != reopened.Holder() || !b.Holder().IsBucket() || b.Holder() == "bucket:" {
		t.Errorf("holder IDs of one bucket are %s and %s, want one valid ID", b.Holder(), reopened.Holder())
	}
	if _, err := open(t, Config{URL: url}).Claim(t.Context(), "c2"); !errors.Is(err, ErrForeign) ||
		!strings.Contains(err.Error(), "c1") {
		t.Errorf("Claim by another cluster = %v, want ErrForeign naming c1", err)
	}
	sep := "?"
	if strings.Contains(url, "?") {
		sep = "&"
	}
	prefixed := openAndClaim(t, Config{URL: url + sep + "prefix=beside/"}, "c2")

	small, large := []byte("a log"), bytes.Repeat([]byte("0123456789abcdef"), partSize/8) // a multipart upload
	smallDigest, largeDigest, empty := put(t, b, fsm.BlobLog, small), put(t, b, fsm.BlobCache, large), put(t, b, fsm.BlobArchive, nil)
	for _, want := range []struct {
		kind   fsm.BlobKind
		digest string
		data   []byte
	}{{fsm.BlobLog, smallDigest, small}, {fsm.BlobArchive, largeDigest, large}, {fsm.BlobArchive, empty, nil}} { // caches are stored as archives
		got, err := get(reopened, want.kind, want.digest)
		if err != nil || !bytes.Equal(got, want.data) {
			t.Errorf("get of %s %s: %d bytes, %v", want.kind, want.digest, len(got), err)
		}
	}
	if _, err := get(b, fsm.BlobArchive, smallDigest); !errors.Is(err, ErrNotFound) || b.Health().Err != nil {
		t.Errorf("Get of a missing blob = %v with health %v; want ErrNotFound and a healthy bucket", err, b.Health().Err)
	}
	if _, err := get(prefixed, fsm.BlobLog, smallDigest); !errors.Is(err, ErrNotFound) {
		t.Errorf("Get under another prefix = %v, want ErrNotFound", err)
	}
	for range 4 { // more than one page of a listing
		put(t, b, fsm.BlobLog, []byte(randomHex(8)))
	}
	found := keys(t, b)
	if len(found) != 7 || len(keys(t, prefixed)) != 0 {
		t.Errorf("keys = %v, and under the other prefix %v; want 7 and none", found, keys(t, prefixed))
	}
	object := Object{Key: key(fsm.BlobLog, smallDigest)}
	if at, err := b.PutAt(t.Context(), object); err != nil || time.Since(at).Abs() > time.Hour {
		t.Errorf("put at %s, %v", at, err)
	}
	for range 2 {
		if err := b.Delete(t.Context(), object); err != nil {
			t.Error(err)
		}
	}
	if _, err := b.PutAt(t.Context(), object); !errors.Is(err, ErrNotFound) {
		t.Errorf("PutAt after Delete = %v, want ErrNotFound", err)
	}
	if slices.Contains(keys(t, b), object.Key) {
		t.Error("deleted object is still listed")
	}
}

// TestInvalidURLs checks the errors that Validate finds without contacting the bucket.
func TestInvalidURLs(t *testing.T) {
	for url, want := range map[string]string{
		"ftp://x":               `unknown scheme "ftp"`,
		"s3://user:hunter2@b":   "credentials come from the environment",
		"s3://b/folder":         "?prefix=PATH/",
		"s3://":                 "want s3://BUCKET",
		"file://relative/path":  "absolute path",
		"s3://b?prefix=hunter2": "must end with /",
		"s3://b#hunter2":        "must not have a fragment",
		"s3://b?x=hunter2;%zz":  "cannot parse the query",
		":%%hunter2":            "invalid URL",
	} {
		err := Validate(url)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", url, err, want)
		}
		if url != "s3://b?prefix=hunter2" && err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: the error leaks a secret: %v", url, err)
		}
	}
}

// TestProbe checks that Open rejects an unusable bucket with an error that names the failed operation and contains
// no secrets.
func TestProbe(t *testing.T) {
	s := newS3(t, "builds")
	url := s.URL
	checkOpenFails := func(url, want string) {
		t.Helper()
		b, err := Open(t.Context(), Config{URL: url, Log: slog.New(slog.DiscardHandler)})
		if err == nil {
			_ = b.Close()
			t.Fatalf("%s was opened", url)
		}
		for _, secret := range []string{s3test.Secret, "use_path_style=true", "hunter2"} {
			if strings.Contains(err.Error(), secret) {
				t.Errorf("the error shows %s: %v", secret, err)
			}
		}
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
	checkOpenFails(url+"&hunter=hunter2", "unknown query parameter")
	checkOpenFails(strings.Replace(url, "//builds", "//other", 1), "write test object")
	s.Set(func(s *s3test.State) { s.CorruptData = []byte("other") })
	checkOpenFails(url, "read test object: data differs")
	checkOpenFails("file://"+filepath.Join(t.TempDir(), "none"), "no such")
}

// TestOutage checks that calls fail immediately while the bucket is down, and succeed after it recovers.
func TestOutage(t *testing.T) {
	s := newS3(t, "builds")
	url := s.URL
	b := openAndClaim(t, Config{URL: url, Retry: 10 * time.Millisecond, Patience: time.Minute}, "c1")
	var wg sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	wg.Go(func() {
		if err := b.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	defer wg.Wait()
	defer stop()

	data := []byte("kept")
	digest := put(t, b, fsm.BlobLog, data)
	changed := b.Changed()
	s.Set(func(s *s3test.State) { s.Unavailable = true })
	if _, err := get(b, fsm.BlobLog, digest); err == nil || b.Health().Err == nil {
		t.Fatalf("read from a bucket that is down: %v", err)
	}
	<-changed
	if err := b.Put(t.Context(), fsm.BlobLog, digest, bytes.NewReader(data)); !errors.Is(err, ErrDown) {
		t.Errorf("put into a bucket that is down: %v", err)
	}
	for _, err := range b.List(t.Context()) {
		if !errors.Is(err, ErrDown) {
			t.Errorf("list a bucket that is down: %v", err)
		}
	}
	changed = b.Changed()
	s.Set(func(s *s3test.State) { s.Unavailable = false })
	<-changed
	if b.Health().Err != nil {
		t.Fatalf("bucket did not recover: %v", b.Health().Err)
	}
	if got, err := get(b, fsm.BlobLog, digest); err != nil || !bytes.Equal(got, data) {
		t.Errorf("Get after recovery = %q, %v", got, err)
	}

	// A different bucket at the same URL must be rejected.
	b.markDown(errors.New("down"))
	s.Set(func(s *s3test.State) {
		s.Objects[markKey] = s3test.Object{Data: []byte(`{"id":"0123456789ab","cluster":"c1"}`), ModTime: time.Now()}
	})
	b.reprobe(t.Context())
	if err := b.Health().Err; !errors.Is(err, ErrForeign) {
		t.Errorf("health after the bucket was replaced = %v, want ErrForeign", err)
	}
}

// TestStall uses a server that accepts connections but never responds.
func TestStall(t *testing.T) {
	s := newS3(t, "builds")
	url := s.URL
	b := openAndClaim(t, Config{URL: url}, "c1")
	b.cfg.Patience = 50 * time.Millisecond
	hang := make(chan struct{})
	defer close(hang)
	s.Set(func(s *s3test.State) { s.Hang = hang })
	if err := b.Put(t.Context(), fsm.BlobLog, digestOf(nil), strings.NewReader("")); !errors.Is(err, errStalled) {
		t.Errorf("put: %v", err)
	}
	if !errors.Is(b.Health().Err, errStalled) {
		t.Errorf("health = %v, want errStalled", b.Health().Err)
	}
}

// slowReader waits for an hour before each read.
type slowReader struct{ io.Reader }

func (r slowReader) Read(p []byte) (int, error) {
	<-time.After(time.Hour)
	return r.Reader.Read(p)
}

// A backup produces no data while it reads a large file from another node. That is not a fault of the bucket.
func TestSlowSourceIsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openAndClaim(t, Config{URL: "file://" + t.TempDir()}, "c1")
		if err := b.Put(t.Context(), fsm.BlobLog, digestOf([]byte("log")), slowReader{strings.NewReader("log")}); err != nil {
			t.Errorf("put a blob: %v", err)
		}
		if err := (backups{b}).Put(t.Context(), "backup", slowReader{strings.NewReader("backup")}); err != nil {
			t.Errorf("put a backup: %v", err)
		}
	})
}

// A download must not fail because its caller pauses, as it does to derive a backup's key.
func TestOnlyTheBucketStallsADownload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openAndClaim(t, Config{URL: "file://" + t.TempDir()}, "c1")
		r, err := b.Get(t.Context(), fsm.BlobLog, put(t, b, fsm.BlobLog, []byte("log")))
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = r.Close() }()
		download, buf := r.(*objectReader), make([]byte, 1)
		for range 2 {
			<-time.After(time.Hour)
			if _, err := r.Read(buf); err != nil || download.t.ctx.Err() != nil {
				t.Fatalf("read after a pause: %v; transfer: %v", err, context.Cause(download.t.ctx))
			}
		}
		slowBucket := *download
		slowBucket.r = io.NopCloser(slowReader{iotest.ErrReader(context.Canceled)})
		if _, err := slowBucket.Read(buf); !errors.Is(err, errStalled) {
			t.Errorf("read from a slow bucket: %v", err)
		}
	})
}

// TestOpenKnownBucketWhileDown checks that Open accepts an unavailable bucket only if the node has used it before.
func TestOpenKnownBucketWhileDown(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "mount")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	mark, err := open(t, Config{URL: "file://" + dir}).Claim(t.Context(), "c1")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(dir, dir+".away"); err != nil {
		t.Fatal(err)
	}
	if b, err := Open(t.Context(), Config{URL: "file://" + dir}); err == nil {
		_ = b.Close()
		t.Error("opened a missing directory")
	}
	b := open(t, Config{URL: "file://" + dir, Known: mark})
	if _, err := b.Claim(t.Context(), "c2"); !errors.Is(err, ErrForeign) {
		t.Errorf("Claim by another cluster = %v, want ErrForeign", err)
	}
	if got, err := b.Claim(t.Context(), "c1"); err != nil || got != mark {
		t.Errorf("claim: %v, %v", got, err)
	}
	if err := b.Put(t.Context(), fsm.BlobLog, digestOf(nil), strings.NewReader("")); !errors.Is(err, ErrDown) {
		t.Errorf("put: %v", err)
	}
	if err := os.Rename(dir+".away", dir); err != nil {
		t.Fatal(err)
	}
	if b.reprobe(t.Context()); b.Health().Err != nil {
		t.Errorf("bucket did not recover: %v", b.Health().Err)
	}
	put(t, b, fsm.BlobLog, []byte("x"))
}
