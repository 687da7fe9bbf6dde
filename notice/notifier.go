package notice

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/internal/settings"
)

// Config holds the dependencies of a Notifier.
type Config struct {
	// Watch returns the current state and a channel that is closed when it changes.
	Watch func() (*fsm.State, <-chan struct{})
	// Propose writes a command to the replicated log.
	Propose func(ctx context.Context, c fsm.Command) (fsm.Result, error)
	// Open decrypts a secret that was encrypted for the name sealedFor.
	Open func(sealedFor string, sealed []byte) (string, error)
	// URL is the base URL of the web UI, unless a connected forge has a public URL.
	URL string
	// Cluster is the cluster's ID.
	Cluster string
	// Series is the namespace of message numbers; see cluster.Identity.
	Series string
	// Annotations returns the annotations in the log of an attempt, as far as it can be read. Optional.
	Annotations func(ctx context.Context, job fsm.JobID, a fsm.Attempt) []outline.Annotation
	// Cause returns why a job has failed, as plain text for a pull request's comment. It returns "" unless everyone who
	// can read the pull request may read that text. Optional.
	Cause func(ctx context.Context, s *fsm.State, j *fsm.Job) string
	// Posted is called after each request with its start time, end time and result. It must not block. Optional.
	Posted func(target *fsm.NotificationTarget, n *fsm.Notification, from, to time.Time, answer fsm.DeliveryResult)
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
	client *http.Client // for webhooks
	forges *forge.Pool
	// schedules has the states that the forges show for schedules; see schedule_status.go.
	schedules *lru.Cache[scheduleSlot, shownStatus]
	// checks has the unfinished check runs of recent commits; see check_run.go.
	checks *lru.Cache[commitKey, *forge.CommitChecks]

	// send is post, except in tests with virtual time.
	send func(context.Context, *fsm.NotificationTarget, *fsm.Notification) fsm.DeliveryResult

	mu       sync.Mutex
	busy     map[lane]bool
	windows  map[string]*window // by target
	released chan struct{}      // see wake
	paced    map[string]bool    // the quotas whose job statuses had to wait in the last claimDue
	pace     *pace
	rules    map[branchKey]branchRules
}

// New returns a Notifier.
func New(cfg Config) *Notifier {
	transport := &tlstrust.ReloadingTransport{CABundle: func() string {
		if cfg.Watch == nil { // Test works without a state
			return ""
		}
		s, _ := cfg.Watch()
		bundle, _ := settings.For(s, "").Text(settings.CABundle)
		return bundle
	}}
	nt := &Notifier{
		cfg: cfg, busy: make(map[lane]bool), released: make(chan struct{}, 1), forges: forge.NewPool(cfg.Open),
		pace: newPace(), schedules: newScheduleStatuses(), checks: newKnownChecks(), windows: make(map[string]*window),
		rules: make(map[branchKey]branchRules),
		client: &http.Client{
			Transport: transport, Timeout: postTimeout,
			// Following a redirect could leak the secret to another host.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
	nt.send = nt.post
	return nt
}

// Run delivers notifications until ctx is done. The caller cancels ctx when leadership ends.
func (nt *Notifier) Run(ctx context.Context) error {
	nt.schedules.Purge() // another leader may have sent statuses
	nt.checks.Purge()
	var posts sync.WaitGroup
	defer nt.client.CloseIdleConnections()
	defer nt.forges.CloseIdleConnections()
	defer posts.Wait()
	var seen *fsm.State
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		s, changed := nt.cfg.Watch()
		if seen == nil || !s.SameNotifications(seen) {
			var due []*fsm.Notification
			var next time.Duration
			seen, due, next = nt.claimDue()
			timer.Reset(next)
			for _, n := range due {
				target, _ := seen.NotificationTarget(n.To)
				posts.Go(func() { nt.deliver(ctx, target, n) })
			}
			if s, keys := seen, nt.claimBranches(seen); len(keys) > 0 {
				posts.Go(func() { nt.readRules(ctx, s, keys) })
			}
		}
		select {
		case <-changed:
		case <-nt.released:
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
func (nt *Notifier) claimDue() (s *fsm.State, due []*fsm.Notification, next time.Duration) {
	nt.mu.Lock()
	defer nt.mu.Unlock()
	s, _ = nt.cfg.Watch()
	inFlight := make(map[string]int)
	for key := range nt.busy {
		inFlight[key.target]++
	}

	next = time.Hour
	nt.paced = make(map[string]bool)
	isRequired := func(n *fsm.Notification) bool { return nt.isRequired(s, n) }
	for again := true; again; {
		again = false
		candidates, wait := dueWithout(s, nt.busy, nt.paced, isRequired, time.Now())
		next = min(next, wait)

		for _, n := range candidates {
			target, _ := s.NotificationTarget(n.To)
			if !nt.windowOf(n.To).admits(inFlight[n.To]) {
				continue
			}
			if wait := nt.paceDelay(s, target, n); wait > 0 {
				next = min(next, wait)
				nt.paced[quotaOf(target, n)] = true
				again = true // another notification can take its place
				continue
			}

			due = append(due, n)
			nt.busy[laneOf(target, n)] = true
			inFlight[n.To]++
		}
	}
	return s, due, next
}

// release marks a lane as free.
func (nt *Notifier) release(key lane) {
	nt.mu.Lock()
	delete(nt.busy, key)
	nt.mu.Unlock()
	nt.wake()
}

// wake makes Run look for due notifications.
func (nt *Notifier) wake() {
	select {
	case nt.released <- struct{}{}:
	default:
	}
}

// deliver posts a notification and records the result.
func (nt *Notifier) deliver(ctx context.Context, target *fsm.NotificationTarget, n *fsm.Notification) {
	defer nt.release(laneOf(target, n))
	if nt.unchanged(target, n) {
		nt.record(ctx, n, fsm.RecordDelivery{Answer: fsm.DeliveryResult{Fate: fsm.Delivered}, Unchanged: true})
		return
	}
	start := time.Now()
	result := nt.send(ctx, target, n)
	nt.recordScheduleStatus(target, n, result)
	if ctx.Err() != nil {
		return // the next leader sends it
	}
	delayed := nt.observe(target, start, result)
	if nt.cfg.Posted != nil {
		nt.cfg.Posted(target, n, start, time.Now(), result)
	}
	log := nt.cfg.Log.With("listener", target.Name, "build", n.Build.ID, "status", n.Build.Status, "http", result.Code)
	if n.Job != nil {
		log = log.With("job", n.Job.Name)
	}
	switch result.Fate {
	case fsm.Rejected:
		log.Warn("notification rejected; it is retried when the target is reconfigured", "reason", result.Text)
	case fsm.DeliveryFailed:
		log.Warn("notification failed; retrying", "tries", n.Tries+1, "reason", result.Text)
	default:
		log.Debug("notification delivered")
	}
	// An ordinary success would end the delay that the target has requested since.
	nt.record(ctx, n, fsm.RecordDelivery{Answer: result, Unchanged: delayed && result.Fate == fsm.Delivered})
}

// record writes the result of a notification to the replicated state.
func (nt *Notifier) record(ctx context.Context, n *fsm.Notification, d fsm.RecordDelivery) {
	d.To, d.Seq, d.Try = n.To, n.Seq, n.Tries
	if _, err := nt.cfg.Propose(ctx, fsm.Command{At: time.Now().UTC(), SettleNotice: &d}); err != nil && ctx.Err() == nil {
		nt.cfg.Log.Warn("cannot record the notification's result; it will be sent again",
			"listener", n.To, "build", n.Build.ID, "error", err)
		backoff.Sleep(ctx, recordRetryDelay)
	}
}

// Test sends a test message to a webhook.
func (nt *Notifier) Test(ctx context.Context, target *fsm.NotificationTarget) fsm.DeliveryResult {
	return nt.post(ctx, target, &fsm.Notification{To: target.Name, At: time.Now().UTC()})
}

func (nt *Notifier) post(ctx context.Context, target *fsm.NotificationTarget, n *fsm.Notification) fsm.DeliveryResult {
	if n.Comment {
		return explainCommentResult(target, nt.postToForge(ctx, target, n, nt.setComment))
	}
	if target.Kind != fsm.KindWebhook {
		return nt.postToForge(ctx, target, n, nt.setStatus)
	}
	secret, err := nt.cfg.Open(target.SealedFor(), target.Sealed)
	if err != nil {
		return fsm.DeliveryResult{Fate: fsm.Rejected, Text: err.Error()}
	}
	newRequest := nt.webhookRequest
	if target.Format != "" {
		newRequest = nt.chatRequest
	}
	req, err := newRequest(ctx, target, n, secret)
	if err != nil {
		return fsm.DeliveryResult{Fate: fsm.Rejected, Text: err.Error()}
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "narwhal")
	resp, err := nt.client.Do(req)
	if err != nil {
		return classifyError(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if target.Format != "" {
		return classifyChatResponse(target.Format, resp, secret)
	}
	return classifyResponse(target, resp, secret)
}
