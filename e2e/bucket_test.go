package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/s3test"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// dirBucket is a bucket in a directory that all nodes can access.
type dirBucket string

func newDirBucket(t *testing.T) dirBucket {
	t.Helper()
	b := dirBucket(filepath.Join(t.TempDir(), "bucket"))
	must(t, os.Mkdir(string(b), 0o700))
	return b
}

func (b dirBucket) flags() []string { return []string{"--blob-bucket", "file://" + string(b)} }

// blobs returns the paths of all blobs of one kind.
func (b dirBucket) blobs(kind fsm.BlobKind) (paths []string, err error) {
	err = filepath.WalkDir(filepath.Join(string(b), "narwhal", "blobs", string(kind)),
		func(path string, d fs.DirEntry, err error) error {
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			if err == nil && !d.IsDir() && len(d.Name()) == 64 {
				paths = append(paths, path)
			}
			return err
		})
	return paths, err
}

// awaitBlobs waits until the bucket has exactly the given numbers of logs and archives.
func (b dirBucket) awaitBlobs(t *testing.T, logs, archives int) {
	t.Helper()
	await(t, "blobs in the bucket", func(context.Context) (bool, error) {
		logPaths, logErr := b.blobs(fsm.BlobLog)
		archivePaths, archiveErr := b.blobs(fsm.BlobArchive)
		return len(logPaths) == logs && len(archivePaths) == archives,
			errors.Join(fmt.Errorf("found %d logs and %d archives", len(logPaths), len(archivePaths)), logErr, archiveErr)
	})
}

// unmount replaces the bucket with an empty directory, as if its file system were not mounted, until remount is
// called.
func (b dirBucket) unmount(t *testing.T) (remount func()) {
	t.Helper()
	must(t, os.Rename(string(b), string(b)+".away"))
	must(t, os.Mkdir(string(b), 0o700))
	return func() {
		t.Helper()
		must(t, os.RemoveAll(string(b)))
		must(t, os.Rename(string(b)+".away", string(b)))
	}
}

// artifactJobOn returns a pipeline with one job, which runs on n and saves an artifact.
func artifactJobOn(n *testcluster.Node) string {
	return smallJob + "labels: {node: " + n.Name + `}
artifacts: {paths: [left]}
steps: [{command: "echo spoken; echo left behind > left"}]
`
}

// wantLogAndArtifacts checks that n serves the log and the artifacts of a job from artifactJobOn.
func wantLogAndArtifacts(t *testing.T, n *testcluster.Node, id fsm.JobID) {
	t.Helper()
	c := nodeClient(t, n)
	var list api.ArtifactList
	await(t, n.Name+" to see that the job has ended", func(ctx context.Context) (bool, error) { // n may lag briefly
		var err error
		list, err = c.Artifacts(ctx, id, 0)
		return err == nil, err
	})
	if text := logText(t, c, id); !strings.Contains(text, "spoken") {
		t.Errorf("%s returned the log %q", n.Name, text)
	}
	if len(list.Files) != 1 || list.Files[0].Path != "left" {
		t.Errorf("%s lists the artifacts %+v", n.Name, list.Files)
	}
}

// localBlobs returns the paths of the sealed logs and archives on a node's own disk.
func localBlobs(t *testing.T, n *testcluster.Node) (paths []string) {
	t.Helper()
	for _, pattern := range []string{filepath.Join("logs", "*.log.zst"), filepath.Join("blobs", strings.Repeat("[0-9a-f]", 64))} {
		found, err := filepath.Glob(filepath.Join(n.Dir, pattern))
		must(t, err)
		paths = append(paths, found...)
	}
	return paths
}

// awaitSealed waits until the state of every running node records that the bucket has the job's log.
func awaitSealed(t *testing.T, tc *testcluster.Cluster, id fsm.JobID) {
	t.Helper()
	for _, n := range tc.Nodes {
		if !n.Running() {
			continue
		}
		await(t, "the log to be sealed", func(ctx context.Context) (bool, error) {
			_, data, err := stateOf(ctx, n)
			if err != nil {
				return false, err
			}
			s, err := fsm.Restore(bytes.NewReader(data))
			if err != nil {
				return false, err
			}
			j, ok := s.Job(id)
			return ok && j.Attempts[0].Log != nil && slices.ContainsFunc(j.Attempts[0].Log.Holders, fsm.NodeID.IsBucket),
				fmt.Errorf("%s has job %+v", n.Name, j)
		})
	}
}

// hasCode reports whether err is an API problem with the given code.
func hasCode(err error, code string) bool {
	var p *api.Problem
	return errors.As(err, &p) && p.Code == code
}

// TestBucketOutlivesNodes checks that logs and artifacts are stored in the bucket instead of on a second node, and
// remain readable after the job's node and its disk are lost. A corrupt blob in the bucket is not served, and an
// expired one is deleted.
func TestBucketOutlivesNodes(t *testing.T) {
	t.Parallel()
	bucket := newDirBucket(t)
	tc := cluster(t, testcluster.Options{Args: append(append(bucket.flags(), "--sweep-every", "200ms"), fastFlags...)})
	c, r := anyNode(t, tc), repository(t)
	runner := follower(t, tc)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, artifactJobOn(runner))).ID)
	wantStatus(t, b, fsm.Passed)
	id := job(t, b, "build").ID
	bucket.awaitBlobs(t, 2, 1) // the plan job also has a log
	awaitSealed(t, tc, id)
	busy := map[fsm.NodeID]bool{}
	for _, j := range b.Jobs { // including the plan job
		for _, a := range j.Attempts {
			busy[a.Node] = true
		}
	}
	for _, n := range tc.Nodes {
		if kept := localBlobs(t, n); !busy[n.ID] && len(kept) > 0 {
			t.Errorf("%s ran no job but has the blobs %v", n.Name, kept)
		}
	}
	await(t, "the artifacts to be held by their node and the bucket", func(ctx context.Context) (bool, error) {
		list, err := c.Artifacts(ctx, id, 0)
		if err != nil {
			return false, err
		}
		holders := list.Artifacts.Archive.Holders
		return len(holders) == 2 && holders[0] == runner.ID && holders[1].IsBucket(), fmt.Errorf("holders = %v", holders)
	})

	must(t, runner.Crash())
	must(t, os.RemoveAll(runner.Dir))
	for _, n := range tc.Nodes {
		if n.Running() {
			wantLogAndArtifacts(t, n, id)
		}
	}

	archives, err := bucket.blobs(fsm.BlobArchive)
	must(t, err)
	data, err := os.ReadFile(archives[0])
	must(t, err)
	data[len(data)/2] ^= 0xff
	must(t, os.WriteFile(archives[0], data, 0o600))
	reader := leader(t, tc)
	for _, n := range tc.Nodes { // the reader would fall back to any node's intact copy
		for _, path := range localBlobs(t, n) {
			must(t, os.Remove(path))
		}
	}
	if _, err := nodeClient(t, reader).Artifacts(deadline(t, waitTimeout), id, 0); err == nil ||
		!strings.Contains(err.Error(), "contents do not match the digest") {
		t.Errorf("reading a corrupt blob from the bucket: error = %v", err)
	}

	// An expired archive is deleted from the bucket.
	c = anyNode(t, tc)
	short := strings.Replace(artifactJobOn(reader), "[left]", "[left], expire_in: 1s", 1)
	b = awaitEnd(t, c, trigger(t, c, r, commit(t, r, strings.Replace(short, "left behind", "not for long", 1))).ID)
	wantStatus(t, b, fsm.Passed)
	bucket.awaitBlobs(t, 4, 2)
	archivePaths, err := bucket.blobs(fsm.BlobArchive)
	must(t, err)
	for _, path := range archivePaths { // recent blobs are kept: another job may be about to use them
		must(t, os.Chtimes(path, time.Time{}, time.Now().Add(-25*time.Hour)))
	}
	await(t, "the expired archive to be deleted", func(ctx context.Context) (bool, error) {
		_, err := c.Artifacts(ctx, job(t, b, "build").ID, 0)
		remaining, blobsErr := bucket.blobs(fsm.BlobArchive)
		return hasCode(err, api.CodeGone) && len(remaining) == 1 && remaining[0] == archives[0],
			errors.Join(fmt.Errorf("the bucket has %v; list artifacts: %w", remaining, err), blobsErr)
	})
	bucket.awaitBlobs(t, 4, 1)
}

// TestBucketOutage checks that jobs keep running while the bucket is unavailable, that the status reports the
// outage, and that logs and artifacts are uploaded afterwards.
func TestBucketOutage(t *testing.T) {
	t.Parallel()
	bucket := newDirBucket(t)
	tc := cluster(t, testcluster.Options{Args: append(bucket.flags(), fastFlags...)})
	c, r := anyNode(t, tc), repository(t)
	runner, leaderNode := follower(t, tc), leader(t, tc)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, artifactJobOn(runner))).ID)
	before := job(t, b, "build").ID
	bucket.awaitBlobs(t, 2, 1)

	remount := bucket.unmount(t)
	file := strings.Replace(artifactJobOn(runner), "left behind", "left in an outage", 1)
	b = awaitEnd(t, c, trigger(t, c, r, commit(t, r, file)).ID)
	wantStatus(t, b, fsm.Passed)
	during := job(t, b, "build").ID
	for _, n := range tc.Nodes {
		wantLogAndArtifacts(t, n, during)
	}
	await(t, "the status to report the outage", func(ctx context.Context) (bool, error) {
		s, err := nodeClient(t, runner).Status(ctx)
		if err != nil {
			return false, err
		}
		for _, m := range s.Members {
			if m.ID == runner.ID && m.Bucket != nil && m.Bucket.Down && m.Bucket.Waiting > 0 {
				return s.Bucket != nil && strings.Contains(s.Bucket.Error, "mounted"), fmt.Errorf("bucket status = %+v", s.Bucket)
			}
		}
		return false, fmt.Errorf("members = %+v", s.Members)
	})
	out, _, code := cli(t, nil, "status", "--addr", runner.API, "--data-dir", runner.Dir)
	if code != 0 || !strings.Contains(out, "down since") || !strings.Contains(out, "uploads pending") {
		t.Errorf("narwhal status: exit status %d:\n%s", code, out)
	}
	// A blob that exists only in the bucket cannot be read, and the error says why.
	third := tc.Nodes[0]
	for _, n := range tc.Nodes {
		if n != runner && n != leaderNode {
			third = n
		}
	}
	must(t, runner.Kill())
	for _, path := range localBlobs(t, third) {
		must(t, os.Remove(path))
	}
	if _, err := nodeClient(t, third).Artifacts(deadline(t, waitTimeout), before, 0); !hasCode(err, api.CodeBucketDown) {
		t.Errorf("reading artifacts that exist only in the bucket: error = %v", err)
	}
	must(t, runner.Start(deadline(t, waitTimeout))) // the bucket is still down

	remount()
	bucket.awaitBlobs(t, 4, 2)
	awaitSealed(t, tc, during)
	await(t, "all pending uploads to finish", func(ctx context.Context) (bool, error) {
		s, err := nodeClient(t, third).Status(ctx)
		if err != nil {
			return false, err
		}
		for _, m := range s.Members {
			if m.Bucket == nil || m.Bucket.Down || m.Bucket.Waiting > 0 {
				return false, fmt.Errorf("%s has %+v", m.Name, m.Bucket)
			}
		}
		return s.Bucket.Error == "" && s.Disagreement == "", errors.New(s.Bucket.Error + s.Disagreement)
	})
	await(t, "the state to list the bucket as a holder", func(ctx context.Context) (bool, error) {
		list, err := nodeClient(t, third).Artifacts(ctx, during, 0)
		if err != nil {
			return false, err
		}
		holders := list.Artifacts.Archive.Holders
		return holders[len(holders)-1].IsBucket(), fmt.Errorf("holders = %v", holders)
	})
	must(t, runner.Crash())
	must(t, os.RemoveAll(runner.Dir))
	wantLogAndArtifacts(t, third, before)
	wantLogAndArtifacts(t, third, during)
}

// TestBucketAddedLater adds a bucket to a running cluster, one node at a time. Existing blobs must move to it. While
// only some nodes have the bucket, the status must report the mismatch.
func TestBucketAddedLater(t *testing.T) {
	t.Parallel()
	bucket := newDirBucket(t)
	tc := cluster(t, testcluster.Options{Args: fastFlags})
	c, r := anyNode(t, tc), repository(t)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, artifactJobOn(tc.Nodes[1]))).ID)
	wantStatus(t, b, fsm.Passed)
	id := job(t, b, "build").ID
	for i, n := range tc.Nodes {
		must(t, n.Stop())
		n.Args = bucket.flags()
		must(t, n.Start(deadline(t, waitTimeout)))
		settle(t, tc)
		wantLogAndArtifacts(t, n, id)
		await(t, "the status to show which nodes have the bucket", func(ctx context.Context) (bool, error) {
			s, err := nodeClient(t, n).Status(ctx)
			return err == nil && (s.Disagreement == "") == (i == len(tc.Nodes)-1),
				errors.Join(fmt.Errorf("disagreement = %q", s.Disagreement), err)
		})
		if out, _, code := cli(t, nil, "nodes", "--addr", n.API, "--data-dir", n.Dir); code != 0 ||
			!strings.Contains(out, "BUCKET") || strings.Contains(out, "none") && i == len(tc.Nodes)-1 {
			t.Errorf("narwhal nodes printed:\n%s", out)
		}
	}
	bucket.awaitBlobs(t, 2, 1)
	for _, n := range tc.Nodes {
		wantLogAndArtifacts(t, n, id)
	}
	// Another cluster must not use the same bucket.
	other := cluster(t, testcluster.Options{Nodes: 1})
	spare := other.NewNode(bucket.flags()...)
	must(t, spare.Launch())
	if err := spare.WaitExit(deadline(t, waitTimeout)); err == nil || !strings.Contains(spare.Log(), "give each cluster its own bucket") {
		t.Errorf("a node with another cluster's bucket exited with %v; log: %s", err, spare.Log())
	}
}

// TestS3Bucket repeats the main checks with an S3 bucket. The credentials are in the nodes' environment, and must
// not appear in node logs or in a job's environment.
func TestS3Bucket(t *testing.T) {
	t.Parallel()
	store := s3test.New(t, "builds")
	tc := cluster(t, testcluster.Options{Args: append([]string{"--blob-bucket", store.URL}, fastFlags...), Env: s3test.Environment()})
	c, r := anyNode(t, tc), repository(t)
	runner := follower(t, tc)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, strings.Replace(artifactJobOn(runner), "echo spoken", "env; echo spoken", 1))).ID)
	wantStatus(t, b, fsm.Passed)
	id := job(t, b, "build").ID
	awaitSealed(t, tc, id)
	must(t, runner.Crash())
	must(t, os.RemoveAll(runner.Dir))
	for _, n := range tc.Nodes {
		if n.Running() {
			wantLogAndArtifacts(t, n, id)
		}
	}

	// The bucket becomes unavailable for a while.
	c, reader := anyNode(t, tc), leader(t, tc)
	store.Set(func(s *s3test.State) { s.Unavailable = true })
	b = awaitEnd(t, c, trigger(t, c, r, commit(t, r, strings.Replace(artifactJobOn(reader), "left behind", "left in an outage", 1))).ID)
	wantStatus(t, b, fsm.Passed)
	during := job(t, b, "build").ID
	await(t, "the status to report the outage", func(context.Context) (bool, error) {
		out, stderr, _ := cli(t, nil, "status", "--addr", reader.API, "--data-dir", reader.Dir)
		return strings.Contains(out, "s3://builds (") && strings.Contains(out, "down since") &&
			strings.Contains(out, "ServiceUnavailable"), errors.New(out + stderr)
	})
	store.Set(func(s *s3test.State) { s.Unavailable = false })
	await(t, "the artifacts to be in the bucket", func(ctx context.Context) (bool, error) {
		list, err := c.Artifacts(ctx, during, 0)
		if err != nil {
			return false, err
		}
		holders := list.Artifacts.Archive.Holders
		return holders[len(holders)-1].IsBucket(), fmt.Errorf("holders = %v", holders)
	})

	output := logText(t, c, id)
	for _, n := range tc.Nodes {
		output += n.Log()
	}
	for _, hidden := range []string{s3test.Secret, "use_path_style"} {
		if i := strings.Index(output, hidden); i >= 0 {
			t.Errorf("%s was leaked: %s", hidden, output[max(0, i-200):i+50])
		}
	}
}
