package notice

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/backoff"
)

// Config holds the dependencies of a Notifier.
type Config struct {
	// Watch returns the current state and a channel that is closed when it changes.
	Watch func() (*fsm.State, <-chan struct{})
	// Propose writes a command to the replicated log.
	Propose func(ctx context.Context, c fsm.Command) (fsm.Result, error)
	// Open decrypts a secret that was encrypted for the name sealedFor.
	Open func(sealedFor string, sealed []byte) (string, error)
	// URL is the base URL of the web UI.
	URL string
	// Cluster is the cluster's ID.
	Cluster string
	// Series is the namespace of message numbers; see cluster.Identity.
	Series string
	// Posted is called after each request with its start time, end time and result. It must not block. Optional.
	Posted func(l *fsm.NotificationTarget, n *fsm.Notification, from, to time.Time, answer fsm.DeliveryResult)
	Log    *slog.Logger
}

const (
	postTimeout = 10 * time.Second
	// recordRetryDelay is the delay before a notification is sent again if its result could not be recorded.
	recordRetryDelay = time.Second
)

// Notifier delivers pending notifications. It runs on the leader.
type Notifier struct {
	cfg    Config
	client *http.Client

	mu   sync.Mutex
	busy map[lane]bool
	free chan struct{} // signaled when a lane is released
}

// New returns a Notifier.
func New(cfg Config) *Notifier {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConnsPerHost = maxInFlight
	return &Notifier{
		cfg: cfg, busy: make(map[lane]bool), free: make(chan struct{}, 1),
		client: &http.Client{
			Transport: transport, Timeout: postTimeout,
			// Following a redirect could leak the secret to another host.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

// Run delivers notifications until ctx is done. The caller cancels ctx when leadership ends.
func (p *Notifier) Run(ctx context.Context) error {
	var posts sync.WaitGroup
	defer p.client.CloseIdleConnections()
	defer posts.Wait()
	var seen *fsm.State
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		s, changed := p.cfg.Watch()
		if seen == nil || !s.SameNotifications(seen) {
			var due []*fsm.Notification
			var next time.Duration
			seen, due, next = p.claimDue()
			timer.Reset(next)
			for _, n := range due {
				l, _ := seen.NotificationTarget(n.To)
				posts.Go(func() { p.deliver(ctx, l, n) })
			}
		}
		select {
		case <-changed:
		case <-p.free:
			seen = nil
		case <-timer.C:
			seen = nil
		case <-ctx.Done():
			return nil
		}
	}
}

// claimDue returns the due notifications and marks their lanes busy. It reads the state under the lock, so the state
// includes the result of every lane that has been released.
func (p *Notifier) claimDue() (s *fsm.State, due []*fsm.Notification, next time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, _ = p.cfg.Watch()
	due, next = Due(s, p.busy, time.Now())
	for _, n := range due {
		l, _ := s.NotificationTarget(n.To)
		p.busy[laneOf(l, n)] = true
	}
	return s, due, next
}

// release marks a lane as free.
func (p *Notifier) release(key lane) {
	p.mu.Lock()
	delete(p.busy, key)
	p.mu.Unlock()
	select {
	case p.free <- struct{}{}:
	default:
	}
}

// deliver posts a notification and records the result.
func (p *Notifier) deliver(ctx context.Context, l *fsm.NotificationTarget, n *fsm.Notification) {
	defer p.release(laneOf(l, n))
	from := time.Now()
	result := p.post(ctx, l, n)
	if ctx.Err() != nil {
		return // the next leader sends it
	}
	if p.cfg.Posted != nil {
		p.cfg.Posted(l, n, from, time.Now(), result)
	}
	log := p.cfg.Log.With("listener", l.Name, "build", n.Build.ID, "status", n.Build.Status, "http", result.Code)
	switch result.Fate {
	case fsm.Rejected:
		log.Warn("notification rejected; it is retried when the target is reconfigured", "reason", result.Text)
	case fsm.DeliveryFailed:
		log.Warn("notification failed; retrying", "tries", n.Tries+1, "reason", result.Text)
	default:
		log.Debug("notification delivered")
	}
	record := fsm.Command{At: time.Now().UTC(), SettleNotice: &fsm.RecordDelivery{To: n.To, Seq: n.Seq, Try: n.Tries, Answer: result}}
	if _, err := p.cfg.Propose(ctx, record); err != nil && ctx.Err() == nil {
		log.Warn("cannot record the notification's result; it will be sent again", "error", err)
		backoff.Sleep(ctx, recordRetryDelay)
	}
}

// Test sends a test message to a webhook.
func (p *Notifier) Test(ctx context.Context, l *fsm.NotificationTarget) fsm.DeliveryResult {
	return p.post(ctx, l, &fsm.Notification{To: l.Name, At: time.Now().UTC()})
}

func (p *Notifier) post(ctx context.Context, l *fsm.NotificationTarget, n *fsm.Notification) fsm.DeliveryResult {
	secret, err := p.cfg.Open(l.SealedFor(), l.Sealed)
	if err != nil {
		return fsm.DeliveryResult{Fate: fsm.Rejected, Text: err.Error()}
	}
	req, err := p.request(ctx, l, n, secret)
	if err != nil {
		return fsm.DeliveryResult{Fate: fsm.Rejected, Text: err.Error()}
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "narwhal")
	resp, err := p.client.Do(req)
	if err != nil {
		return classifyError(err)
	}
	defer func() { _ = resp.Body.Close() }()
	return classifyResponse(l, resp, secret)
}

func (p *Notifier) request(ctx context.Context, l *fsm.NotificationTarget, n *fsm.Notification, secret string) (*http.Request, error) {
	if l.Kind == fsm.KindWebhook {
		return p.webhookRequest(ctx, l, n, secret)
	}
	return p.statusRequest(ctx, l, n.Build, secret)
}
