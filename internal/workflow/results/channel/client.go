package channel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// ErrNodeDown is returned when the node has stopped handling requests, as during a restart.
var ErrNodeDown = errors.New("narwhal is not responding on this node")

// ErrTooManyCaches is returned by Save if the job has saved MaxCaches.
var ErrTooManyCaches = fmt.Errorf("a job can save at most %d caches; combine some", MaxCaches)

const (
	responsePollInterval = 5 * time.Millisecond
	defaultPatience      = 10 * time.Second
)

// Client is the supervisor's side of the channel. It is safe for concurrent use.
type Client struct {
	In, Out string // the attempt's input and output directories
	// Patience is how long a lookup waits for a node that has no heartbeat. 0 means 10 s.
	Patience time.Duration

	mu          sync.Mutex
	sent, saved int
	apiCalls    atomic.Int64
}

// Lookup sends a request about a cache. It returns ErrNodeDown instead of waiting for a node that is down.
func (c *Client) Lookup(ctx context.Context, r Request) (Response, error) {
	return c.call(ctx, r, cmp.Or(c.Patience, defaultPatience))
}

// Fetch asks for an archive with an artifact of another job. It waits for a node that is down.
func (c *Client) Fetch(ctx context.Context, artifact uint64) (Response, error) {
	return c.call(ctx, Request{Op: FetchArtifact, Artifact: artifact}, 0)
}

// CallAPI sends a request for runs. It waits for a node that is down.
func (c *Client) CallAPI(ctx context.Context, r APIRequest) (Response, error) {
	if c.apiCalls.Add(1) > MaxAPICalls {
		return Response{}, fmt.Errorf("a job can make at most %d requests for runs; poll less often", MaxAPICalls)
	}
	return c.call(ctx, Request{Op: CallAPI, API: r}, 0)
}

// Save hands the archive at path, which is in Out, to the node. It does not wait: the node stores the archive before
// it handles a later request, and before it reports the job's result.
func (c *Client) Save(r Request, path string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.saved == MaxCaches {
		return ErrTooManyCaches
	}
	c.saved++
	r.Op = SaveCache
	return c.upload(r, path)
}

// Post is like Save, for any request that writes. path is empty if the request has no file.
func (c *Client) Post(r Request, path string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if path == "" {
		return c.send(r)
	}
	return c.upload(r, path)
}

// upload writes the next request with its file. The caller holds mu.
func (c *Client) upload(r Request, path string) error {
	if err := Publish(path, filepath.Join(c.Out, UploadFile(c.sent+1))); err != nil {
		return err
	}
	return c.send(r)
}

// send writes the next request. The caller holds mu.
func (c *Client) send(r Request) error {
	if c.sent == MaxRequests {
		return fmt.Errorf("a job can make at most %d requests for caches and artifacts", MaxRequests)
	}
	if err := WriteJSON(c.Out, RequestFile(c.sent+1), r); err != nil {
		return fmt.Errorf("send a request to the node: %w", err)
	}
	c.sent++
	wakeNode(c.In, RequestWakeup)
	return nil
}

// call sends a request and waits for the response. If patience is 0, it ignores the heartbeat.
func (c *Client) call(ctx context.Context, r Request, patience time.Duration) (Response, error) {
	c.mu.Lock()
	err := c.send(r)
	name := ResponseFile(c.sent)
	c.mu.Unlock()
	if err != nil {
		return Response{}, err
	}
	var beat time.Time // is only compared with itself, so a step of the clock has no effect
	poll := backoff.Exponential{First: time.Millisecond, Max: responsePollInterval}
	for seen := time.Now(); poll.Wait(ctx); {
		response, err := ReadJSON[Response](c.In, name)
		if err == nil && response.Error != "" {
			err = errors.New(response.Error)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return response, err
		}
		if info, err := os.Stat(filepath.Join(c.In, HeartbeatFile)); err == nil && !info.ModTime().Equal(beat) {
			beat, seen = info.ModTime(), time.Now()
		}
		if patience > 0 && time.Since(seen) > patience {
			return Response{}, ErrNodeDown
		}
	}
	return Response{}, ctx.Err()
}

// TempFile creates a file that can be passed to Save or Publish.
func (c *Client) TempFile() (*os.File, error) { return os.CreateTemp(c.Out, "tmp-") }
