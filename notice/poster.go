package notice

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Config is what a Poster works with.
type Config struct {
	// Watch gives the newest state, and a channel that is closed when there is a newer one.
	Watch func() (*fsm.State, <-chan struct{})
	// Propose enters a command.
	Propose func(ctx context.Context, c fsm.Command) (fsm.Result, error)
	// Open gives what was sealed, for the name that it was sealed for.
	Open func(sealedFor string, sealed []byte) (string, error)
	// URL is where people reach the cluster's pages.
	URL string
	// Cluster is its ID.
	Cluster string
	// Series is what the numbers of messages count in: see cluster.Identity.
	Series string
	// Posted hears of each post, when it began and ended, and what was answered. It must
	// not block; nil where nobody wants to hear.
	Posted func(l *fsm.Listener, n *fsm.Notice, from, to time.Time, answer fsm.Answer)
	Log    *slog.Logger
}

const (
	postTimeout = 10 * time.Second
	// settleAgain is when a notice is posted once more whose answer could not be written
	// down.
	recordRetryDelay = time.Second
)

// Poster is the leader's: see the package.
type Notifier struct {
	cfg    Config
	client *http.Client

	mu   sync.Mutex
	busy map[lane]bool
	free chan struct{} // a lane is free again
}

// New makes a poster.
func New(cfg Config) *Notifier {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConnsPerHost = maxInFlight
	return &Notifier{
		cfg: cfg, busy: make(map[lane]bool), free: make(chan struct{}, 1),
		client: &http.Client{
			Transport: transport, Timeout: postTimeout,
			// Elsewhere the secret would be in hands that it was not meant for.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

// Run posts until ctx, which is the leadership's, ends.
func (p *Notifier) Run(ctx context.Context) error {
	var posts sync.WaitGroup
	defer p.client.CloseIdleConnections()
	defer posts.Wait()
	var seen *fsm.State
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		s, changed := p.cfg.Watch()
		if seen == nil || !s.SameNotices(seen) {
			var due []*fsm.Notice
			var next time.Duration
			seen, due, next = p.claimDue()
			timer.Reset(next)
			for _, n := range due {
				l, _ := seen.Listener(n.To)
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

// take finds what is due, and keeps its lanes busy. The state is read after all lanes that
// are free were: it holds what was answered there.
func (p *Notifier) claimDue() (s *fsm.State, due []*fsm.Notice, next time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, _ = p.cfg.Watch()
	due, next = Due(s, p.busy, time.Now())
	for _, n := range due {
		l, _ := s.Listener(n.To)
		p.busy[laneOf(l, n)] = true
	}
	return s, due, next
}

// leave frees the lane of a notice that was on its way.
func (p *Notifier) release(key lane) {
	p.mu.Lock()
	delete(p.busy, key)
	p.mu.Unlock()
	select {
	case p.free <- struct{}{}:
	default:
	}
}

// tell posts a notice, and has the answer written down.
func (p *Notifier) deliver(ctx context.Context, l *fsm.Listener, n *fsm.Notice) {
	defer p.release(laneOf(l, n))
	from := time.Now()
	result := p.post(ctx, l, n)
	if ctx.Err() != nil {
		return // the next leader tells it
	}
	if p.cfg.Posted != nil {
		p.cfg.Posted(l, n, from, time.Now(), result)
	}
	log := p.cfg.Log.With("listener", l.Name, "build", n.Build.ID, "status", n.Build.Status, "http", result.Code)
	switch result.Fate {
	case fsm.FateRefused:
		log.Warn("a notice was refused: it waits until the listener is set anew", "reason", result.Text)
	case fsm.FateFailed:
		log.Warn("a notice was not taken: it is tried again", "tries", n.Tries+1, "reason", result.Text)
	default:
		log.Debug("a notice was taken")
	}
	record := fsm.Command{At: time.Now().UTC(), SettleNotice: &fsm.SettleNotice{To: n.To, Seq: n.Seq, Try: n.Tries, Answer: result}}
	if _, err := p.cfg.Propose(ctx, record); err != nil && ctx.Err() == nil {
		log.Warn("what was answered to a notice could not be written down: it is told again", "error", err)
		pause := time.NewTimer(recordRetryDelay)
		defer pause.Stop()
		select {
		case <-pause.C:
		case <-ctx.Done():
		}
	}
}

// Test posts to a webhook what says only that it is a test.
func (p *Notifier) Test(ctx context.Context, l *fsm.Listener) fsm.Answer {
	return p.post(ctx, l, &fsm.Notice{To: l.Name, At: time.Now().UTC()})
}

func (p *Notifier) post(ctx context.Context, l *fsm.Listener, n *fsm.Notice) fsm.Answer {
	secret, err := p.cfg.Open(l.SealedFor(), l.Sealed)
	if err != nil {
		return fsm.Answer{Fate: fsm.FateRefused, Text: err.Error()}
	}
	req, err := p.request(ctx, l, n, secret)
	if err != nil {
		return fsm.Answer{Fate: fsm.FateRefused, Text: err.Error()}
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

func (p *Notifier) request(ctx context.Context, l *fsm.Listener, n *fsm.Notice, secret string) (*http.Request, error) {
	if l.Kind == fsm.KindWebhook {
		return p.webhookRequest(ctx, l, n, secret)
	}
	return p.statusRequest(ctx, l, n.Build, secret)
}
