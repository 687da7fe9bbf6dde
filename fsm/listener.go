package fsm

import (
	"iter"
	"net/url"
	"strings"
	"time"
)

// Listener is somebody outside who is told what becomes of builds: a forge, which shows
// it beside the commit, or a webhook.
type NotificationTarget struct {
	Name string     `json:"name"` // ForgeListener or WebhookListener make it
	Kind TargetKind `json:"kind"`
	URL  string     `json:"url"` // of the forge's API, or what a webhook is posted to
	// Sealed is the forge's token, or the key that signs what a webhook is told. It opens
	// as SealedFor says.
	Sealed []byte `json:"sealed"`
	// Repos has a webhook told only of repositories that it matches, as MatchRepo does.
	Repos string `json:"repos,omitempty"`
	// On has a webhook told only of builds that came to one of these.
	On []Status  `json:"on,omitempty"`
	By string    `json:"by"`
	At time.Time `json:"at"` // Apply's, and so is all below

	Waiting int    `json:"waiting,omitempty"` // notices that it has not taken
	Dropped uint64 `json:"dropped,omitempty"` // notices that it will never be told, being too many or too old
	// Fails counts what failed since it last answered. Until RestUntil nothing is tried
	// once more; where it asked to be Spared, nothing is tried at all.
	Fails     int             `json:"fails,omitempty"`
	RestUntil time.Time       `json:"rest_until,omitzero"`
	Spared    bool            `json:"spared,omitempty"`
	Last      *DeliveryResult `json:"last,omitempty"` // to the newest try
}

// ListenerKind is how a listener is spoken to.
type TargetKind string

// The kinds. Forgejo is spoken to as Gitea is.
const (
	KindGitHub  TargetKind = "github"
	KindGitLab  TargetKind = "gitlab"
	KindGitea   TargetKind = "gitea"
	KindWebhook TargetKind = "webhook"
)

// ForgeListener names the forge of all repositories that lie below an address, such as
// "github.com" or "git.example.com/acme".
func ForgeTargetName(address string) string { return "forge/" + strings.ToLower(address) }

// WebhookListener names a webhook.
func WebhookTargetName(name string) string { return "webhook/" + name }

// Short is the name as people give it.
func (l *NotificationTarget) Short() string {
	_, name, _ := strings.Cut(l.Name, "/")
	return name
}

// SealedFor is the name that Sealed is bound to. The URL is in it, so that a token is
// never sent elsewhere than where it was meant for.
func (l *NotificationTarget) SealedFor() string { return l.Name + " " + l.URL }

// Answer is what a listener said to a notice.
type DeliveryResult struct {
	At    time.Time      `json:"at"` // Apply's
	Build BuildID        `json:"build,omitempty"`
	Fate  DeliveryStatus `json:"fate"`
	Code  int            `json:"code,omitempty"` // HTTP's; 0 where there was no answer
	Text  string         `json:"text,omitempty"` // why it was not taken
	// Spare is how long it asked to be left alone.
	Spare time.Duration `json:"spare,omitempty"`
}

// Fate is what became of a notice.
type DeliveryStatus string

// The fates.
const (
	Delivered      DeliveryStatus = "taken"
	DeliveryFailed DeliveryStatus = "failed"  // it is tried again
	Rejected       DeliveryStatus = "refused" // trying again would not help: it waits until the listener is set anew
)

// Notice is what a listener is to be told, and has not taken yet.
type Notification struct {
	Seq     uint64    `json:"seq"` // grows; its identity, over all tries
	To      string    `json:"to"`  // the listener's name
	At      time.Time `json:"at"`
	Build   *Build    `json:"build"` // as it stood then
	Tries   int       `json:"tries,omitempty"`
	Refused bool      `json:"refused,omitempty"`
	// Ref is the commit's ref if the forge keeps a separate status for each ref, as GitLab does.
	Ref string `json:"ref,omitempty"`
}

// Place is where a forge shows the notice: it has room for one, the newest.
func (n *Notification) StatusSlot() string {
	c := &n.Build.Commit
	return string(nameKey(c.Address(), c.SHA, string(c.Event))) + n.Ref
}

// sinceRefStatus is the state version from which notices to GitLab have a Ref.
const sinceRefStatus = 6

const (
	maxTargets = 100
	// maxNotices is how many wait for a listener. Beyond it the oldest are dropped.
	maxNotifications = 5_000
	// maxNoticeAge is when a webhook is not told any more. A forge is told until it
	// listens: what it shows would be wrong for ever.
	maxNotificationAge = 24 * time.Hour
	// A listener that fails is tried again after restFirst, and twice as late each time.
	firstNotifyBackoff = time.Second
	// MaxRest is how long a listener is left alone at most, unless it asks for more.
	MaxBackoff = 2 * time.Minute
	// MaxSpare is how long it may ask for.
	MaxRetryAfter = time.Hour
)

// Address is where a commit's repository lies on its git server, such as
// "github.com/acme/api"; empty where it came without one.
func (c Commit) Address() string {
	u, err := url.Parse(c.CloneURL)
	if err != nil || u.Host == "" {
		return ""
	}
	host := u.Host
	if u.Scheme == "ssh" { // another port than that of the forge's pages
		host = u.Hostname()
	}
	return strings.ToLower(host + "/" + strings.TrimSuffix(strings.Trim(u.Path, "/"), ".git"))
}

// Listeners yields all listeners, forges first, by name.
func (s *State) NotificationTargets() iter.Seq[*NotificationTarget] { return values(s.targets) }

// Listener finds a listener.
func (s *State) NotificationTarget(name string) (*NotificationTarget, bool) {
	return s.targets.Get([]byte(name))
}

// Notices yields what waits for a listener, the oldest first.
func (s *State) Notifications(to string) iter.Seq[*Notification] {
	return func(yield func(*Notification) bool) {
		it := s.notifications.Root().Iterator()
		it.SeekPrefix(nameKey(to, ""))
		for _, n, ok := it.Next(); ok && yield(n); _, n, ok = it.Next() {
		}
	}
}

// SameNotices reports whether nothing that listeners are to be told has changed since
// another state.
func (s *State) SameNotifications(other *State) bool {
	return s.notifications.Root() == other.notifications.Root() && s.targets.Root() == other.targets.Root()
}
