package fsm

import (
	"iter"
	"net/url"
	"strings"
	"time"
)

// Listener is somebody outside who is told what becomes of builds: a forge, which shows
// it beside the commit, or a webhook.
type Listener struct {
	Name string       `json:"name"` // ForgeListener or WebhookListener make it
	Kind ListenerKind `json:"kind"`
	URL  string       `json:"url"` // of the forge's API, or what a webhook is posted to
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
	Fails     int       `json:"fails,omitempty"`
	RestUntil time.Time `json:"rest_until,omitzero"`
	Spared    bool      `json:"spared,omitempty"`
	Last      *Answer   `json:"last,omitempty"` // to the newest try
}

// ListenerKind is how a listener is spoken to.
type ListenerKind string

// The kinds. Forgejo is spoken to as Gitea is.
const (
	KindGitHub  ListenerKind = "github"
	KindGitLab  ListenerKind = "gitlab"
	KindGitea   ListenerKind = "gitea"
	KindWebhook ListenerKind = "webhook"
)

// ForgeListener names the forge of all repositories that lie below an address, such as
// "github.com" or "git.example.com/acme".
func ForgeListener(address string) string { return "forge/" + strings.ToLower(address) }

// WebhookListener names a webhook.
func WebhookListener(name string) string { return "webhook/" + name }

// Short is the name as people give it.
func (l *Listener) Short() string {
	_, name, _ := strings.Cut(l.Name, "/")
	return name
}

// SealedFor is the name that Sealed is bound to. The URL is in it, so that a token is
// never sent elsewhere than where it was meant for.
func (l *Listener) SealedFor() string { return l.Name + " " + l.URL }

// Answer is what a listener said to a notice.
type Answer struct {
	At    time.Time `json:"at"` // Apply's
	Build BuildID   `json:"build,omitempty"`
	Fate  Fate      `json:"fate"`
	Code  int       `json:"code,omitempty"` // HTTP's; 0 where there was no answer
	Text  string    `json:"text,omitempty"` // why it was not taken
	// Spare is how long it asked to be left alone.
	Spare time.Duration `json:"spare,omitempty"`
}

// Fate is what became of a notice.
type Fate string

// The fates.
const (
	FateTaken   Fate = "taken"
	FateFailed  Fate = "failed"  // it is tried again
	FateRefused Fate = "refused" // trying again would not help: it waits until the listener is set anew
)

// Notice is what a listener is to be told, and has not taken yet.
type Notice struct {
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
func (n *Notice) Place() string {
	c := &n.Build.Commit
	return string(nameKey(c.Address(), c.SHA, string(c.Event))) + n.Ref
}

// sinceRefStatus is the state version from which notices to GitLab have a Ref.
const sinceRefStatus = 6

const (
	maxListeners = 100
	// maxNotices is how many wait for a listener. Beyond it the oldest are dropped.
	maxNotices = 5_000
	// maxNoticeAge is when a webhook is not told any more. A forge is told until it
	// listens: what it shows would be wrong for ever.
	maxNoticeAge = 24 * time.Hour
	// A listener that fails is tried again after restFirst, and twice as late each time.
	restFirst = time.Second
	// MaxRest is how long a listener is left alone at most, unless it asks for more.
	MaxRest = 2 * time.Minute
	// MaxSpare is how long it may ask for.
	MaxSpare = time.Hour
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
func (s *State) Listeners() iter.Seq[*Listener] { return values(s.listeners) }

// Listener finds a listener.
func (s *State) Listener(name string) (*Listener, bool) { return s.listeners.Get([]byte(name)) }

// Notices yields what waits for a listener, the oldest first.
func (s *State) Notices(to string) iter.Seq[*Notice] {
	return func(yield func(*Notice) bool) {
		it := s.notices.Root().Iterator()
		it.SeekPrefix(nameKey(to, ""))
		for _, n, ok := it.Next(); ok && yield(n); _, n, ok = it.Next() {
		}
	}
}

// SameNotices reports whether nothing that listeners are to be told has changed since
// another state.
func (s *State) SameNotices(as *State) bool {
	return s.notices.Root() == as.notices.Root() && s.listeners.Root() == as.listeners.Root()
}
